"""Incremental backups never contain damaged tables, and `verify` checks what `restore` does."""

import msgspec
import pytest

from cluster import Damaged
from cluster.storage import file_check
from hexhub.backup.incremental import manifest
from tests.hexhub.backup.incremental_site import site as site
from tests.hexhub.storage.conftest import s3_server as s3_server


async def test_a_run_with_damaged_tables_fails_and_prunes_nothing(site, monkeypatch):
    await site.back_up()
    before = await site.names()
    monkeypatch.setattr(file_check, "check", lambda *_, **__: file_check.Result("a page is torn"))
    with pytest.raises(Damaged, match="a page is torn"):
        await site.back_up()
    assert await site.names() == before


async def test_verify_rejects_tables_that_cannot_be_restored(site):
    await site.back_up()
    [name] = await site.names()
    broken = msgspec.structs.replace(await site.bucket.read_manifest(name), metadata=b"\x01")
    await site.bucket.write_manifest(name, manifest.encode(broken))
    for command in ("verify", "restore"):
        result = await site.offline(command)
        assert (result.code, "tables cannot be read" in result.err) == (7, True)
