"""Connects the storage ownership rules to this node's cluster and data directory."""

from __future__ import annotations

from itertools import islice

from cluster import Node, markers
from hexhub.backup.copied_tables import is_copy
from hexhub.clock import Clock
from hexhub.config import Config
from hexhub.domain.core import objects
from hexhub.local.mounts import mount_point
from hexhub.storage import Storage
from hexhub.storage.backends import backend_of
from hexhub.storage.ownership import Ownership, Rule

SAMPLE_SIZE = 10
PREDECESSOR = "predecessor"


class _Tenant:
    def __init__(self, node: Node) -> None:
        self._node = node
        if self.predecessor() == node.status().cluster:  # a file-level copy joined its original
            self.set_predecessor(None)

    def is_copy(self) -> bool:
        return is_copy(self._node)

    def own_objects(self) -> list[bytes]:
        if is_copy(self._node):
            return []
        with self._node.store.view() as view:
            return list(islice(objects.referenced_checksums(view), SAMPLE_SIZE))

    def predecessor(self) -> str | None:
        return markers.read(self._node.settings.directory, PREDECESSOR)

    def set_predecessor(self, cluster: str | None) -> None:
        if cluster is None:
            markers.clear(self._node.settings.directory, PREDECESSOR)
        else:
            markers.write(self._node.settings.directory, PREDECESSOR, cluster)


def enforce(config: Config, node: Node, storage: Storage, clock: Clock) -> Ownership:
    """Install the ownership policy that guards writes and deletions in `storage`, and return it."""
    backend = backend_of(storage)
    rule = Rule(node, "storage", clock)
    ownership = Ownership(backend, rule, _Tenant(node), private=is_private(config))
    backend.guard.policy = ownership
    return ownership


def is_private(config: Config) -> bool:
    """Whether the objects are stored inside DATA_DIR and on the same volume."""
    folder, data_dir = config.storage_path.resolve(), config.data_dir.resolve()
    return (
        config.storage_type == "local"
        and folder.is_relative_to(data_dir)
        and mount_point(folder) == mount_point(data_dir)
    )
