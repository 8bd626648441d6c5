"""Connects the storage ownership rules to this node's cluster and data directory."""

from __future__ import annotations

from contextlib import suppress
from itertools import islice

from cluster import Node, markers
from hexhub.backup.copied_tables import is_copy
from hexhub.clock import Clock
from hexhub.config import Config
from hexhub.derived.node_state import NodeState
from hexhub.domain.core import objects
from hexhub.node.wiring.storage_attachment import StorageAttachment, describe_location
from hexhub.runtime.local.mounts import mount_point
from hexhub.storage import Storage
from hexhub.storage.backends import backend_of
from hexhub.storage.ownership.rule import Rule
from hexhub.storage.ownership.storage_ownership import Ownership

SAMPLE_SIZE = 10
PREDECESSOR = "predecessor"
VOLUME = "storage-volume"


class _Tenant:
    def __init__(self, node: Node, state: NodeState) -> None:
        self._node = node
        self._state = state
        if self.predecessor() == node.status().cluster:  # a file-level copy joined its original
            self.set_predecessor(None)

    def is_copy(self) -> bool:
        return is_copy(self._node)

    def own_objects(self) -> list[bytes]:
        if is_copy(self._node):
            return []
        with self._node.store.view() as view:
            return list(islice(objects.referenced_checksums(view), SAMPLE_SIZE))

    def is_read_only(self) -> bool:
        return self._state.is_copy

    def predecessor(self) -> str | None:
        return markers.read(self._node.settings.directory, PREDECESSOR)

    def set_predecessor(self, cluster: str | None) -> None:
        if cluster is None:
            markers.clear(self._node.settings.directory, PREDECESSOR)
        else:
            markers.write(self._node.settings.directory, PREDECESSOR, cluster)


def enforce(
    config: Config, state: NodeState, storage: Storage, clock: Clock, *, is_primary: bool = True
) -> Ownership:
    """Install the ownership policy that guards writes and deletions in `storage`, and return it.

    The second storage of a migration is not primary: it lacks the objects until they are copied.
    """
    node = state.node
    backend = backend_of(storage)
    rule = Rule(node, "storage", clock)
    attachment = (
        StorageAttachment(node, storage, describe_location(config), is_offline=config.offline)
        if is_primary
        else None
    )
    private = _was_always_private(config, node)
    ownership = Ownership(backend, rule, _Tenant(node, state), attachment, private=private)
    backend.guard.policy = ownership
    return ownership


def _was_always_private(config: Config, node: Node) -> bool:
    """A separate volume inside DATA_DIR looks private while it is not mounted."""
    directory, path = node.settings.directory, str(config.storage_path)
    was_volume = markers.read(directory, VOLUME) == path
    if is_private(config):
        return not was_volume
    if config.storage_type == "local" and not was_volume:
        with suppress(OSError):  # a full disk must not prevent a start
            markers.write(directory, VOLUME, path)
    return False


def is_private(config: Config) -> bool:
    """Whether the objects are stored inside DATA_DIR and on the same volume."""
    folder, data_dir = config.storage_path.resolve(), config.data_dir.resolve()
    return (
        config.storage_type == "local"
        and folder.is_relative_to(data_dir)
        and mount_point(folder) == mount_point(data_dir)
    )
