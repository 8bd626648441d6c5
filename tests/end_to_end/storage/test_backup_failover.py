"""Scheduled backups to MinIO across a frozen leader and the rotation of both secrets."""

import json
import signal
import threading
from contextlib import ExitStack

import pytest

from tests.end_to_end.support.minio import BUCKET, PASSWORD, USER, Minio
from tests.end_to_end.support.stalling_proxy import StallingProxy
from tests.end_to_end.support.traffic import package, sha256
from tests.support import members
from tests.support.polling import PATIENCE_S, until

pytestmark = [pytest.mark.subject("storage"), pytest.mark.timeout(900)]

URL, PASSPHRASE = f"s3://{BUCKET}/backups", "correct horse battery"


def test_every_backup_stays_intact(tmp_path):
    stalling, passphrase, secret = package("stalls"), tmp_path / "passphrase", tmp_path / "secret"
    passphrase.write_text(PASSPHRASE)
    secret.write_text("n" * 64)
    with ExitStack() as stack:
        vault = Minio(tmp_path / "vault")
        vault.start()
        stack.callback(vault.stop)
        proxy = stack.enter_context(StallingProxy(vault.port, sha256(stalling).hex().encode()))
        threading.Thread(target=proxy.serve_forever, daemon=True).start()
        stack.callback(proxy.shutdown)
        cluster = members.start(
            tmp_path,
            3,
            HEXHUB_README_PICTURES="false",
            HEXHUB_BACKUP_DIR=URL,
            HEXHUB_BACKUP_EVERY="1m",
            HEXHUB_BACKUP_PASSPHRASE=PASSPHRASE,
            HEXHUB_BACKUP_S3_ENDPOINT=f"http://127.0.0.1:{proxy.server_address[1]}",
            HEXHUB_BACKUP_S3_ACCESS_KEY_ID=USER,
            HEXHUB_BACKUP_S3_SECRET_ACCESS_KEY=PASSWORD,
        )
        for each in cluster:
            stack.callback(each.kill)
        cluster.wait_until_healthy()
        node = cluster.others(cluster.leader)[0]

        def listed():
            return node.operator("GET", "/backups")["backups"]

        def verify(backup):
            options = ("--at", backup["created_at"], "--passphrase-file", str(passphrase), "--json")
            return json.loads(node.command("backup", "verify", URL, *options))

        until(listed, "the first backup")
        node.create_user("mara")
        node.must_publish(stalling, node.create_key("mara", "api"))
        assert proxy.stalled.wait(PATIENCE_S)
        leader = cluster.leader  # a busy machine may have caused an election
        node = cluster.others(leader)[0]
        leader.process.send_signal(signal.SIGSTOP)
        proxy.marker, before = b"nothing stalls", listed()
        until(lambda: listed() != before, "the next leader takes over", 300)
        leader.process.send_signal(signal.SIGCONT)
        cluster.wait_until_healthy()
        assert verify(listed()[0])["objects"] == 1

        old = node.fingerprint()
        node.command("secret", "rotate", "--to-file", str(secret), "--yes")
        assert node.try_command("signing-key", "rotate", "--yes").code != 0
        assert cluster.stop() == [0, 0, 0]
        for each in cluster:
            each.environment["SECRET_KEY_BASE"] = secret.read_text()
            each.start()
        cluster.wait_until_healthy()
        node.command("signing-key", "rotate", "--yes")
        until(lambda: node.try_command("backup", "run").code == 0, "a free lease", 300)
        fingerprints = [verify(backup)["fingerprint"] for backup in listed()]
        assert fingerprints[0] == node.fingerprint() != old == fingerprints[-1]
