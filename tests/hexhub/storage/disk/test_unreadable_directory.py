"""A directory that cannot be listed does not count as empty."""

from contextlib import AsyncExitStack

from hexhub.storage.copying.migrate import migrate
from hexhub.storage.disk.local import LocalStorage
from hexhub.storage.spool import Spool
from tests.hexhub.storage.object_io import inaccessible, put


async def test_a_migration_reports_a_directory_that_it_cannot_list(tmp_path):
    source, target = LocalStorage(tmp_path / "source"), LocalStorage(tmp_path / "target")
    spool = Spool(tmp_path / "spool")
    async with AsyncExitStack() as stack:
        stack.push_async_callback(source.close)
        stack.push_async_callback(target.close)
        prefix = (await put(source, spool, b"an object")).hex()[:2]
        with inaccessible(folder := tmp_path / "source" / prefix):
            assert not await source.is_empty()
            report = await migrate(source, target, spool, lambda _: None)
        assert str(folder) in report.failed[prefix]
