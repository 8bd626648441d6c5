"""A restore into the bucket of a running hub leaves no lasting change there."""

from datetime import timedelta
from functools import partial

from hexhub.backup.restored_objects import store_object
from hexhub.backup.restoring.restore import FileBackup
from hexhub.storage.backends import layers_of
from hexhub.storage.s3 import storage as s3
from tests.hexhub.cli.commands import operated
from tests.hexhub.storage.clusters import bucket_settings
from tests.hexhub.storage.maintenance import publish, run_task


async def test_intact_objects_are_skipped_and_removed_ones_are_erased_again(
    tmp_path, s3_server, monkeypatch
):
    async def versions():
        found = await bucket.connection.client.list_object_versions(
            Bucket=bucket.bucket_name, Prefix=bucket._object_prefix
        )
        return {
            each["VersionId"]
            for each in found["Versions"]
            if len(each["Key"].rpartition("/")[2]) == 64
        }

    monkeypatch.setattr(s3, "REUPLOAD_AFTER", timedelta(0))
    async with operated(tmp_path, **await bucket_settings(s3_server)) as node:
        hub, archive = node.hub.hub, tmp_path / "hub.tar.gz"
        bucket = layers_of(hub.storage).bucket
        await bucket.connection.client.put_bucket_versioning(
            Bucket=bucket.bucket_name, VersioningConfiguration={"Status": "Enabled"}
        )
        for name in ("acorn", "leaked"):
            await publish(node.hub, name)
        assert (await node("backup", "create", str(archive), "--without-secrets")).code == 0
        assert (await node("package", "remove", "hexpm/leaked", "--reason=Leak")).code == 0
        await run_task(node.hub, "removed_objects")
        before = await versions()
        await FileBackup(archive).unpack(
            tmp_path, partial(store_object, hub.storage), lambda size: None
        )
        assert (len(before), len(await versions())) == (1, 2)
        assert await hub.files.collector.sweep(-60) == 1
        assert await versions() == before
