"""Storage that serves reads and rejects writes fails its probe."""

import errno
import os
import secrets

import pytest
from botocore.exceptions import ClientError

from hexhub.errors import StorageFull
from hexhub.health.reports import STORAGE
from hexhub.health.verdict import Failure, Verdict
from hexhub.node.background import health_probes
from hexhub.storage.backends import backend_of
from hexhub.storage.spool import one_chunk
from tests.hexhub import hubs
from tests.hexhub.storage.clusters import bucket_settings


async def test_an_idle_voter_tests_a_write_while_a_member_fails(tmp_path, s3_server, monkeypatch):
    async def reject(**_):
        raise ClientError({"Error": {"Code": "QuotaExceeded"}}, "PutObject")

    async with hubs.running(tmp_path, **await bucket_settings(s3_server)) as running:
        hub = running.hub
        probe = health_probes.configured(hub)[STORAGE]
        with monkeypatch.context() as quota:
            quota.setattr(backend_of(hub.storage).connection.client, "put_object", reject)
            assert await probe() == ""
            failure = Failure(member="hub2", work=STORAGE, problem="full", is_isolated=False)
            hub.health.verdict = Verdict((failure,))
            assert await probe() != ""
            assert (await running.nobody.get("/health/ready")).status == 200
            quota.setattr(type(hub.node), "replica", True)
            assert await probe() == ""
        assert await probe() == ""


@pytest.mark.parametrize("directory", ["storage", "spool"])
async def test_a_failed_local_write_counts_until_one_succeeds(tmp_path, monkeypatch, directory):
    def over_quota(create):
        def failing(path, *args, **options):
            if f"/data/{directory}/" in str(path):
                raise OSError(errno.EDQUOT, "Disk quota exceeded")
            return create(path, *args, **options)

        return failing

    async with hubs.running(tmp_path) as running:
        hub = running.hub
        probe = health_probes.configured(hub)[STORAGE]
        with monkeypatch.context() as quota:
            quota.setattr(os, "open", over_quota(os.open))
            quota.setattr(os, "mkdir", over_quota(os.mkdir))
            assert not health_probes.is_storage_in_doubt(hub)
            with pytest.raises(StorageFull):
                async with hub.files.spool.take(one_chunk(secrets.token_bytes(9)), 9) as spooled:
                    await hub.storage.put(spooled)
            assert health_probes.is_storage_in_doubt(hub)
            assert await probe() == "the storage cannot be written"
            assert (await running.nobody.get("/health/ready")).status == 503
        assert await probe() == ""
        assert not health_probes.is_storage_in_doubt(hub)
        assert not list(tmp_path.rglob(".write-probe-*"))


async def test_the_probe_has_the_members_name_and_is_no_marker(tmp_path, s3_server):
    async with hubs.running(tmp_path, **await bucket_settings(s3_server)) as running:
        bucket = backend_of(running.hub.storage)
        name = f"write-probe-{running.hub.node.settings.name}"
        assert await bucket.probe_write() == ""
        assert await bucket.read_marker(name)
        assert name not in await bucket.list_markers()
