"""Classifies the service's data directory, whether or not the service is running."""

from __future__ import annotations

import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Literal

from cluster import ClusterError, markers, members_on_disk
from cluster.files import rename_durably
from cluster.offline import view_unchanged
from hexhub.cli.common.exit_codes import ExitCode
from hexhub.cli.diagnostics.cluster_state import read_state
from hexhub.cli.framework.node import Failed, Options
from hexhub.config import Config
from hexhub.derived.node_state import EVIDENCE
from hexhub.domain.core import encryption, settings
from hexhub.runtime.local.ownership import restore_ownership
from hexhub.schema import empty_node, schema


@dataclass(frozen=True)
class ExistingData:
    """`waiting` is an empty node that has yet to join, and `blank` a hub without an account."""

    kind: Literal["none", "waiting", "blank", "single", "member", "former"]
    name: str = ""
    sample: bytes = b""
    """A value that its root secret decrypts."""

    def has_other_secret(self, config: Config) -> bool:
        """Whether the node could not start with the configured root secret."""
        return _is_other_secret(config, self.sample)


def _is_other_secret(config: Config, sample: bytes | None) -> bool:
    secret = config.secret_key_base
    if not (secret and sample):
        return False
    return encryption.decrypt(secret.reveal().encode(), settings.HASHING_KEY, sample) is None


def classify(node: Options) -> ExistingData:
    """Raises Failed if the data cannot be read."""
    directory = node.local.data_dir / "cluster"
    if not directory.exists():
        return ExistingData("none")
    if markers.read(directory, markers.FORMER_MEMBER) is not None:
        return ExistingData("former")
    with _reading(directory):
        name, has_peers, is_blank = _query(node) if node.local.running else _read(directory)
        sample = _read_sample(node, directory) if has_peers or not is_blank else b""
    if has_peers:
        return ExistingData("member", name, sample)
    if not is_blank:
        return ExistingData("single", name, sample)
    return ExistingData("waiting" if markers.read(directory, EVIDENCE) else "blank", name)


def _query(node: Options) -> tuple[str, bool, bool]:
    state = read_state(node)
    has_peers = any(each["name"] != state["node"] for each in state["members"])
    return state["node"], has_peers, not (has_peers or node.request("GET", "/users"))


def _read(directory: Path) -> tuple[str, bool, bool]:
    try:
        members = members_on_disk(directory)
        name = markers.read(directory, markers.NAME) or members[0]  # a restore writes no marker
        with view_unchanged(directory, schema) as view:
            return name, members != (name,), empty_node.may_join_unconfirmed(view)
    finally:
        restore_ownership(directory)  # of a new lock file


def _read_sample(node: Options, directory: Path) -> bytes:
    if node.local.running:
        return bytes.fromhex(node.request("GET", "/secret/sample")["encrypted"])
    with view_unchanged(directory, schema) as view:
        return settings.get(view, settings.HASHING_KEY) or b""


@contextmanager
def _reading(directory: Path) -> Iterator[None]:
    try:
        yield
    except (ClusterError, OSError, Failed) as error:
        raise Failed(
            f"cannot check the data in {directory} ({error}): run `systemctl stop hexhub`, and "
            f"repeat this command. To replace damaged data, first move {directory.parent} aside",
            ExitCode.UNAVAILABLE,
        ) from None


def set_aside_if_outdated(config: Config) -> Path | None:
    """Move the empty tables of a stopped, waiting node that had another root secret.

    The node could not start with them. Returns their new location.
    """
    directory = config.data_dir / "cluster"
    with _reading(directory), view_unchanged(directory, schema) as view:
        is_unused, key = (
            empty_node.may_join_automatically(view),
            settings.get(view, settings.HASHING_KEY),
        )
    if not (is_unused and _is_other_secret(config, key)):
        return None
    target = Path(tempfile.mkdtemp(prefix="unjoined-", dir=config.data_dir))
    rename_durably(directory, target)
    return target
