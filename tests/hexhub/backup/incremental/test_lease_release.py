"""A member whose disk fills during a backup does not keep the lease."""

from unittest.mock import AsyncMock, Mock

from cluster import NodeSettings
from cluster.settings import DiskSpaceCheck
from hexhub.backup.incremental import exclusion
from hexhub.domain.operations import backups


async def test_the_lease_is_released_below_the_disk_reserve(hub, monkeypatch, tmp_path):
    store, full = hub.hub.store, NodeSettings(name="n", directory=tmp_path, disk_reserve=1 << 60)
    ownership = Mock(begin_backup=AsyncMock(return_value=Mock(cluster="ours")))
    with monkeypatch.context() as patch:
        async with exclusion.hold(Mock(), hub.hub.backup_source(), ownership) as lease:
            patch.setattr(store, "_room", DiskSpaceCheck(full))
    previous = await store.transact(backups.acquire_lease, "new", "ours", "hub2", hub.hub.now())
    assert previous == lease.token
