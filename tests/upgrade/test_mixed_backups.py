"""Incremental backups and key rotation across an upgrade, a snapshot install and a failover."""

import asyncio
import itertools
import json
import random
import signal
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path

import lmdb
import msgspec
import pytest

from cluster.consensus.snapshots import META, Meta
from cluster.transport.raft_connections import SILENT_SECONDS
from hexhub import config
from hexhub.backup import ignore_progress
from hexhub.backup.incremental.bucket_backend import connect
from hexhub.backup.incremental.download import IncrementalBackup
from hexhub.backup.restored_objects import store_object
from hexhub.formats.crypto import signing_key
from hexhub.formats.repository import envelope
from hexhub.node.wiring import components
from tests.end_to_end.support.minio import BUCKET, PASSWORD, USER, Minio
from tests.end_to_end.support.stalling_proxy import StallingProxy
from tests.end_to_end.support.traffic import sha256
from tests.hexhub.packages import package
from tests.support import members, node as nodes
from tests.support.members import MemberNode
from tests.support.polling import PATIENCE_S, until
from tests.upgrade import releases
from tests.upgrade.rolling import upgrade, wait_for_migration
from tests.upgrade.write import PASSPHRASE, enable_controls, fill

pytestmark = pytest.mark.subject("storage")

URL = f"s3://{BUCKET}/backups"


def read_rows(folder):
    path = Path(folder, msgspec.msgpack.decode(Path(folder, META).read_bytes(), type=Meta).file)
    with lmdb.open(str(path), subdir=False, readonly=True, lock=False, max_dbs=8) as env:
        rows = env.open_db(b"rows", create=False)
        with env.begin() as txn:
            return dict(txn.cursor(rows).iternext())


def back_up_and_compare(node, folder):
    """Check that a new backup has the node's raw rows and index entries, and return them."""
    before = read_rows(node.operator("POST", "/cluster/snapshot")["folder"])
    name = node.operator("POST", "/backups")["name"]
    settings = config.load(node.environment | {"DATA_DIR": str(folder)}, checkout=folder)

    async def unpack():
        storage = await components.open_storage(settings)
        async with connect(components.backup_bucket_of(settings, settings.backup_dir)) as bucket:
            backup = IncrementalBackup(bucket, await bucket.read_manifest(name))
            assert (
                await backup.unpack(folder, partial(store_object, storage), ignore_progress)
            ).missing == ()
        await storage.close()

    after = read_rows(node.operator("POST", "/cluster/snapshot")["folder"])
    folder.mkdir()
    asyncio.run(unpack())
    saved = read_rows(folder / "tables")
    # The run and background tasks write between the snapshots. The run's own audit record may
    # enter and leave the `waiting` index in that time.
    assert before.items() & after.items() <= saved.items()
    extra = saved.keys() - before.keys() - after.keys()
    assert [key.partition(b"\0")[0] for key in extra] in ([], [b"audit.waiting"])
    return saved


@contextmanager
def random_writes(node, key, seed):
    stop, choices = threading.Event(), random.Random(seed)

    def write():
        names = []
        for number in itertools.takewhile(lambda n: n < 20 or not stop.is_set(), range(300)):
            if names and choices.random() < 0.4:
                name = names.pop(choices.randrange(len(names)))
                node.operator("POST", f"/repos/hexpm/packages/{name}/remove", reason="test")
            else:
                names.append(f"{seed}_{number}")
                node.must_publish(package(names[-1]), key)

    with ThreadPoolExecutor() as pool:
        writing = pool.submit(write)
        try:
            yield
        finally:
            stop.set()
        writing.result()


def assert_signed(node, pem, name="reviewed"):
    key = signing_key.load_public_key(pem.encode())
    for path in ["/names", "/versions", f"/packages/{name}"] * 6:  # to enter the response cache
        assert envelope.unseal(node.request("GET", path).body, key, size_max=1 << 20)


@releases.previous
def test_backups_restore_after_an_upgrade_and_a_key_rotation(tmp_path, release):
    root, stalling = releases.check_out(release), package("stalls")
    with ExitStack() as stack:
        vault = Minio(tmp_path / "vault")
        vault.start()
        stack.callback(vault.stop)
        proxy = stack.enter_context(StallingProxy(vault.port, sha256(stalling).hex().encode()))
        threading.Thread(target=proxy.serve_forever, daemon=True).start()
        stack.callback(proxy.shutdown)
        settings = {
            "WORKERS": "2",
            "HEXHUB_README_PICTURES": "false",
            "RATE_LIMITS": "false",
            "HEXHUB_BACKUP_DIR": URL,
            "HEXHUB_BACKUP_PASSPHRASE": PASSPHRASE,
        }
        s3 = {
            "HEXHUB_BACKUP_S3_ENDPOINT": f"http://127.0.0.1:{proxy.server_address[1]}",
            "HEXHUB_BACKUP_S3_ACCESS_KEY_ID": USER,
            "HEXHUB_BACKUP_S3_SECRET_ACCESS_KEY": PASSWORD,
        }

        def start_replica(name, voter):
            replica = MemberNode(
                tmp_path / name,
                name,
                settings
                | s3
                | {"CLUSTER_ROLE": "replica", "CLUSTERING_ENABLED": "true"}
                | {each: voter.environment[each] for each in ("CLUSTER_NODES", "SECRET_KEY_BASE")},
            )
            stack.callback(replica.kill)
            until(lambda: replica.request("GET", "/health/ready").status == 200, "a ready replica")
            # A node that is frozen while its readers start exceeds their startup timeout.
            until(lambda: '"listening"' in replica.log_text(), "its reader processes")
            return replica

        initial = settings | s3
        cluster = members.start(tmp_path, 3, root=root, **initial)
        for each in cluster:
            stack.callback(each.kill)
            each.environment |= s3
        cluster.wait_until_healthy()
        last = cluster.leader
        node, other = cluster.others(last)
        for each in (node, other):
            upgrade(each, cluster)
        fill(node)
        key, old_pem = node.create_key("mara", "api"), node.public_key()
        old_pem = json.loads(node.command("signing-key", "rotate", "--yes", "--json"))["pem"]
        until(lambda: last.public_key() == old_pem, "the older member has the new key")
        assert_signed(last, old_pem, "decimal")
        back_up_and_compare(last, tmp_path / "older")
        with random_writes(last, key, "mixed"):
            for _ in range(3):
                assert node.operator("POST", "/backups")["complete"]
        back_up_and_compare(node, tmp_path / "mixed")

        upgrade(last, cluster)
        wait_for_migration(cluster)
        enable_controls(node)
        suspended = node.create_key("nils", "api")
        node.command("user", "suspend", "nils")
        rows = b"".join(back_up_and_compare(node, tmp_path / "migrated").values())
        for secret in (key, members.SECRET, PASSPHRASE, PASSWORD, nodes.PASSWORD, "PRIVATE KEY"):
            assert secret.encode() not in rows
        before_rotation = node.operator("GET", "/backups")["backups"][0]["created_at"]

        # The exporting node and a replica miss the rotation, and then install a snapshot.
        if cluster.leader is not other:
            other.command("cluster", "transfer", other.name)
        frozen = (node, start_replica("replica1", other))
        for each in frozen:
            assert_signed(each, old_pem)
            each.process.send_signal(signal.SIGSTOP)
        until(lambda: other.healthy_among(2), "the frozen nodes are unreachable")
        time.sleep(SILENT_SECONDS)  # until the leader disconnects, their sockets buffer its entries
        rotated = json.loads(other.command("signing-key", "rotate", "--yes", "--json"))
        assert set(rotated["unreachable"]) == {each.name for each in frozen}
        for seed in ("cut", "off"):
            with random_writes(other, key, seed):
                pass
            for each in (other, last):
                each.operator("POST", "/cluster/snapshot")
        for each in frozen:
            current = Path(each.environment["DATA_DIR"], "cluster/state/CURRENT")
            replaced = current.read_text()
            each.process.send_signal(signal.SIGCONT)
            until(lambda file=current, old=replaced: file.read_text() != old, "a snapshot")
            until(lambda each=each: each.public_key() == rotated["pem"], "the new key")
            assert_signed(each, rotated["pem"])
        until(lambda: all(each.healthy_among(4) for each in frozen), "the nodes have caught up")
        for each in frozen:
            back_up_and_compare(each, tmp_path / f"installed-{each.name}")

        # The leader dies during a run, and the schedule continues on the next one.
        leader = cluster.leader
        survivors = members.Members(cluster.others(leader))
        leader.must_publish(stalling, key)
        with ThreadPoolExecutor() as pool:
            running = pool.submit(leader.try_command, "backup", "run")
            assert proxy.stalled.wait(PATIENCE_S)
            leader.kill()
            assert running.result().code != 0
        proxy.marker = b"nothing stalls"
        for each in survivors:
            assert each.stop() == 0
            each.environment["HEXHUB_BACKUP_EVERY"] = "1m"
            each.start()
        node = survivors.leader
        listed = node.operator("GET", "/backups")["backups"]
        until(lambda: node.operator("GET", "/backups")["backups"] != listed, "a takeover", 300)
        for backup in node.operator("GET", "/backups")["backups"]:
            node.command("backup", "verify", URL, "--at", backup["created_at"])

        for each in (*cluster, *frozen):
            each.kill()
        (tmp_path / "passphrase").write_text(PASSPHRASE)
        restore = ("backup", "restore", URL, "--passphrase-file", str(tmp_path / "passphrase"))
        for pem, *at in ((old_pem, "--at", before_rotation), (rotated["pem"],)):
            node.kill()
            node.environment["DATA_DIR"] = str(tmp_path / f"restored{len(at)}")
            node.environment |= {"SECRET_KEY_BASE": "n" * 64, "HEXHUB_BACKUP_EVERY": "24"}
            node.command(*restore, *at)
            node.start()
            until(lambda: node.healthy_among(1), "the restored node is ready")
            assert_signed(node, pem)
        replica = start_replica("replica2", node)
        assert replica.request("GET", "/tarballs/stalls-1.0.0.tar").body == stalling
        assert replica.request("GET", "/api/users/me", key=suspended).status == 401
        staged = "/tarballs/reviewed-1.1.0.tar"
        assert replica.request("GET", staged).status == 404
        replica.command("package", "approve", "hexpm/reviewed", "1.1.0")
        assert replica.request("GET", staged).body == package("reviewed", "1.1.0")
        assert_signed(replica, rotated["pem"])
        assert node.try_command("backup", "run").code == 5
        replica.command("backup", "claim", "--yes")
        back_up_and_compare(node, tmp_path / "resumed")
