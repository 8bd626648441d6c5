"""`hexhub service rotate-secret`: rotate the root secret and restart the systemd service.

No progress is recorded, because an interruption can hide whether the rotation was committed. Both
secrets are saved first, every later step can be repeated, and a node that cannot be queried is
started with each secret to find the one that decrypts its data.
"""

from __future__ import annotations

import fcntl
import os
import re
import secrets
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, replace
from itertools import count
from pathlib import Path
from typing import Any

import click

from cluster.files import rename_durably
from hexhub.cli.common.exit_codes import ExitCode
from hexhub.cli.common.local_node import load_launch, warn
from hexhub.cli.diagnostics.health import PATHS, RETRY_S, wait_for_health
from hexhub.cli.framework import input_files
from hexhub.cli.framework.groups import example
from hexhub.cli.framework.node import STREAM_TIMEOUT_S, Failed, Options, as_json, show
from hexhub.cli.framework.targets import Target
from hexhub.cli.server.root_secret_file import RootSecretFile, find_root_secret
from hexhub.cli.server.secret import describe_unreadable
from hexhub.cli.server.service_install import START_TIMEOUT_S, require_root, run_program, service
from hexhub.config import DEFAULT, service_paths, systemd
from hexhub.monitoring.findings.backups import NEEDS_PASSPHRASE
from hexhub.runtime.local import private_files

PENDING, PREVIOUS, NEW = "pending-secret", "previous-secret", "new-secret"
SECRET = re.compile(r"[A-Za-z0-9+/=_-]{32,}")
"""Text that needs no quoting in an environment file, and no escapes in TOML."""
GENERATE = "`head -c 32 /dev/urandom | base64`"


@service.command(
    "rotate-secret",
    target=Target(local_reason="restarts the service on this machine", connects=False),
)
@example("--yes")
@example("--to-file /root/root-secret")
@click.option(
    "--to-file",
    type=click.Path(path_type=Path, exists=True, dir_okay=False),
    help="A file with the new secret, as a cluster requires.  [default: generate one]",
)
@click.option("--yes", is_flag=True, help="Do not ask for confirmation.")
@as_json
@click.pass_obj
def rotate_secret(options: Options, to_file: Path | None, yes: bool, as_json: bool) -> None:
    """Rotate the root secret and restart the systemd service.

    Saves the new and the previous secret in /etc/hexhub, re-encrypts the stored values, and updates
    the service's secret. API keys stay valid, and every user is signed out. After an interruption,
    repeat the command. In a cluster, run it on each member in turn, with the same --to-file.
    Requires root.
    """
    require_root(options, "rotating the service's secret")
    found = systemd.read_service()
    if found.problem or not service_paths.UNIT.exists():
        advice = "the service is not installed: use `hexhub secret rotate` for another node"
        raise Failed(found.problem or advice, ExitCode.NOT_FOUND)
    config = load_launch(found.launch)
    node = Options(str(config.data_dir), None, hub="")
    folder = service_paths.SETTINGS
    with _exclusive_access():
        file, configured = find_root_secret(found.launch, config)
        new = _read_new_secret(to_file) or _generate_secret(node)
        if not yes:
            question = "The service restarts, and every user is signed out. Continue?"
            click.confirm(question, abort=True, err=True)
        if not config.secret_is_generated and config.sources["secret_is_generated"] == DEFAULT:
            _mark_secret_as_generated()
            file, configured = find_root_secret(found.launch, config)  # it may be the same file
        file.write(configured)  # fails while nothing depends on it, as on a read-only mount
        _save_secrets(configured, new)
        previous = folder / PREVIOUS
        earlier = input_files.read_text(previous).strip() if previous.exists() else configured
        rotation = _Rotation(node, file, earlier, new)
        unreadable = rotation.apply()
        # Without COOKIE, this member cannot reach the ones that still have the previous secret.
        is_clustered = _is_clustered(node)
        is_waiting = is_clustered and config.cookie is None and not _has_quorum(node)
        if not is_waiting:
            rotation.wait_until_ready()
        _archive(folder / NEW)
        rename_durably(folder / PENDING, folder / NEW)
    saved = [str(path) for name in (NEW, PREVIOUS) for path in sorted(folder.glob(f"{name}*"))]
    value = {
        "file": str(file.path),
        "saved": saved,
        "ready": not is_waiting,
        "unreadable": unreadable,
    }
    state = "is ready once a majority of the voters has it" if is_waiting else "is ready"
    text = f"Rotated the root secret in {file.path}. The service {state}."
    if is_clustered:
        text += "\nRun this command on every remaining member now."
    text += f"\nMove these files to a safe place outside the hub: {', '.join(saved)}"
    show(value, as_json, text + describe_unreadable(value))
    is_declared_supplied = (
        config.sources["secret_is_generated"] != DEFAULT and not config.secret_is_generated
    )
    if config.backup_dir and not config.backup_passphrase and not is_declared_supplied:
        warn(f"{NEEDS_PASSPHRASE.message}: {NEEDS_PASSPHRASE.fix}")


@contextmanager
def _exclusive_access() -> Iterator[None]:
    """Exclude a second rotation, and convert file errors to Failed."""
    try:
        with service_paths.UNIT.open("rb") as unit:
            fcntl.flock(unit, fcntl.LOCK_EX | fcntl.LOCK_NB)
            yield
    except BlockingIOError:
        raise Failed(
            "another rotation is running on this machine: wait for it", ExitCode.INVALID
        ) from None
    except OSError as error:
        problem = f"cannot write {error.filename or 'a secret file'} ({error.strerror})"
        raise Failed(f"{problem}: correct this, and repeat the command") from None


def _read_new_secret(given: Path | None) -> str | None:
    """Return the secret of `--to-file` or of an unfinished rotation. Raises Failed."""
    pending, found = service_paths.SETTINGS / PENDING, set()
    for path in filter(None, (given, pending if pending.exists() else None)):
        if not SECRET.fullmatch(secret := input_files.read_text(path).strip()):
            problem = f"{path} must be one line of at least 32 Base64 characters"
            raise Failed(
                f"nothing was changed: {problem}. Generate it with {GENERATE}", ExitCode.USAGE
            )
        found.add(secret)
    if len(found) > 1:
        raise Failed(
            f"a rotation to another secret is unfinished: omit --to-file to finish it, or move "
            f"{pending} to a safe place if the hub refused that secret",
            ExitCode.INVALID,
        )
    return next(iter(found), None)


def _generate_secret(node: Options) -> str:
    """Raises Failed unless this node can begin a rotation on its own."""
    status = _query(node, "/secret/status")
    if status is None:
        advice = "run `systemctl start hexhub`, and repeat this command"
        raise Failed(
            f"nothing was changed, because the service does not respond: {advice}",
            ExitCode.UNAVAILABLE,
        )
    if status["stale"]:
        raise Failed(
            "the root secret was already rotated: pass the new one with --to-file", ExitCode.INVALID
        )
    if _is_clustered(node):
        raise Failed(
            f"nothing was changed, because all members need the same secret: generate it with "
            f"{GENERATE}, copy it to every member, and run this command with --to-file on each in "
            "turn. See docs/operations/secret-rotation.md",
            ExitCode.INVALID,
        )
    return secrets.token_hex(32)


def _mark_secret_as_generated() -> None:
    """No stored copy of the settings has the new secret, so the backups must now contain it."""
    path = service_paths.environment_file().resolve()
    exists = path.exists()
    lines = path.read_bytes().decode().removesuffix("\n") + "\n" if exists else ""
    private_files.replace(path, f"{lines}HEXHUB_SECRET_IS_GENERATED=true\n", retain_mode=exists)


def _save_secrets(configured: str, new: str) -> None:
    folder = service_paths.SETTINGS
    folder.mkdir(mode=0o755, exist_ok=True)
    previous = folder / PREVIOUS
    is_saved = previous.exists() and input_files.read_text(previous).strip() == configured
    if configured != new and not is_saved:
        _archive(previous)
        private_files.replace(previous, configured + "\n")
    private_files.replace(folder / PENDING, new + "\n")


def _archive(path: Path) -> None:
    """Rename a secret from an earlier rotation, which a backup may still need."""
    if path.exists():
        names = (path.with_name(f"{path.name}.~{number}~") for number in count(1))
        rename_durably(path, next(name for name in names if not os.path.lexists(name)))


@dataclass(frozen=True)
class _Rotation:
    node: Options
    file: RootSecretFile
    previous: str
    new: str

    def apply(self) -> list[dict[str, str]]:
        """Leave the service running with the new secret. Returns the undecryptable values."""
        if not _has_quorum(self.node):
            if self._restart_with(self.new):  # an earlier run or another member has rotated
                self.wait_until_ready()
                return self._reencrypt()
            self._require_restart_with(self.previous)
        unreadable = self._reencrypt()
        self._require_restart_with(self.new)
        return unreadable

    def _reencrypt(self) -> list[dict[str, str]]:
        value = self._post("/secret/rotate", self.new)
        self.file.write(self.new)
        if value.get("signed_out") is False:
            raise Failed("some users are still signed in: repeat this command")
        # A node that restarted between two batches no longer has the previous secret.
        if value["unreadable"] and not self.node.request("GET", "/secret/status")["stale"]:
            value = self._post("/secret/repair", self.previous)
        return list(value["unreadable"])

    def _post(self, path: str, secret: str) -> Any:
        try:
            return self.node.request(
                "POST", path, body={"secret": secret}, timeout_s=STREAM_TIMEOUT_S
            )
        except Failed as error:
            advice = "Repeat this command; in a cluster, with the secret that the other members use"
            raise Failed(
                f"the rotation is unfinished: {error}. {advice}", error.exit_code
            ) from None

    def _restart_with(self, secret: str) -> bool:
        """Return whether the node starts with this secret. It exits if it cannot decrypt its data."""
        self.file.write(secret)
        run_program("systemctl", "restart", "hexhub")
        started, deadline = _main_process(), time.monotonic() + START_TIMEOUT_S
        while _query(self.node, "/secret/status") is None:
            if started == "0" or _main_process() != started:
                return False
            if time.monotonic() > deadline:
                raise _unfinished("is still starting")
            time.sleep(RETRY_S)
        return True

    def _require_restart_with(self, secret: str) -> None:
        if not self._restart_with(secret):
            raise _unfinished("does not start")

    def wait_until_ready(self) -> None:
        """Raises Failed. A drained node is never ready, but the maintenance is expected."""
        if _query(self.node, "/secret/status") and _cluster_status(self.node).get("drained"):
            return
        # A copy of the options finds the new process, which may listen on another port.
        if wait_for_health(replace(self.node), PATHS["ready"], START_TIMEOUT_S)[0] != 200:
            raise _unfinished("is not ready (in a cluster, continue on the other members first)")


def _unfinished(problem: str) -> Failed:
    advice = "see `journalctl -u hexhub`, and repeat this command"
    return Failed(
        f"the rotation is unfinished, because the service {problem}: {advice}", ExitCode.UNAVAILABLE
    )


def _main_process() -> str:
    """The service's process ID, or "0". Its state would miss an exit, because systemd restarts it."""
    return run_program("systemctl", "show", "hexhub", "--property=MainPID", "--value").strip()


def _query(node: Options, path: str) -> Any:
    """Return the response to a GET, or None if the node is stopped or starting."""
    try:
        return node.request("GET", path)
    except Failed as error:
        if error.exit_code != ExitCode.UNAVAILABLE:
            raise
        return None


def _cluster_status(node: Options) -> Any:
    with node.open("GET", "/cluster", check=False) as response:  # 503 without a quorum
        return response.json()


def _has_quorum(node: Options) -> bool:
    return _query(node, "/secret/status") is not None and _cluster_status(node)["quorum"]


def _is_clustered(node: Options) -> bool:
    return len(_cluster_status(node)["members"]) > 1
