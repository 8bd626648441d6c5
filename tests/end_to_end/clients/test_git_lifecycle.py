"""Pinned Git commits survive a storage outage, a restore, an import and a rolling upgrade."""

import threading
import time
from contextlib import ExitStack, suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest

from tests.end_to_end.support import balancers
from tests.end_to_end.support.minio import Minio
from tests.end_to_end.support.restores import restore
from tests.hexhub.sites.git_remotes import NEW, OLD, PROJECT, REFS, REMOTE, commit, manifest
from tests.support import members
from tests.support.git import git
from tests.support.node import RunningNode, request
from tests.upgrade import releases
from tests.upgrade.rolling import upgrade

pytestmark = pytest.mark.subject("upgrade", "clients")

SETTINGS = {"HEXHUB_README_PICTURES": "false"}


def create_account(node):
    node.create_user("mara")
    node.create_organization("acme", admin="mara")
    return node.create_key("mara", "api", "repositories")


def clone(node, key, home):
    """Return the commit IDs of the tags in a new clone."""
    home.mkdir()
    (home / ".netrc").write_text(f"machine 127.0.0.1 login git+key password {key}\n")
    git(home, "clone", node.url + REMOTE)
    return git(home / "core", "rev-parse", "--tags").split()


def test_commits_survive_an_outage_a_restore_and_an_import(tmp_path):
    with ExitStack() as stack:

        def start(name, **settings):
            (tmp_path / name).mkdir(exist_ok=True)
            node = RunningNode(tmp_path / name, SETTINGS | settings)
            stack.callback(node.stop)
            return node

        bucket = Minio(tmp_path / "minio")
        bucket.start()
        stack.callback(bucket.stop)
        source = start("source", **bucket.settings)
        key = create_account(source)
        source.must_publish(OLD, key, "acme")
        assert clone(source, key, tmp_path / "cold") == [commit(OLD)]
        source.must_publish(NEW, key, "acme")
        backup, phrase = tmp_path / "backup", tmp_path / "phrase"
        phrase.write_text("correct horse battery")
        source.command("backup", "create", str(backup), "--passphrase-file", str(phrase))
        expected = [commit(OLD), commit(NEW)]
        assert clone(source, key, tmp_path / "warm") == expected
        bucket.stop()
        assert clone(source, key, tmp_path / "outage") == expected

        restore(backup, phrase, tmp_path / "restored/data")
        restored = start("restored")
        assert clone(restored, key, tmp_path / "after-restore") == expected

        imported = start("imported")
        other_key = create_account(imported)
        (tmp_path / "key").write_text(key)
        imported.command(
            *("import", "hub", restored.url, "--fingerprint", restored.fingerprint()),
            *("--key-file", str(tmp_path / "key"), "--user", "mara"),
            *("--organization", "acme", "--repository", "acme"),
        )
        assert clone(imported, other_key, tmp_path / "after-import") == expected


@releases.previous
def test_an_older_member_publishes_revokes_and_reads_pins(tmp_path, release):
    root = releases.check_out(release)
    cluster = members.start(tmp_path, 2, root=root, CLUSTER_EXPECT="2", **SETTINGS)
    try:
        cluster.wait_until_healthy()
        new, old = cluster
        key = create_account(old)
        upgrade(new, cluster)
        old.must_publish(OLD, key, "acme")
        assert clone(old, key, tmp_path / "older") == [commit(OLD)]
        assert clone(new, key, tmp_path / "clone") == [commit(OLD)]

        for writer in (old, new):  # each member has its own URL
            lock = manifest(writer.environment["HEXHUB_URL"], commit(OLD), "1.0.0")
            assert writer.request("PUT", f"{PROJECT}/lock", key=key, body=lock).status < 300
            for reader in cluster:
                assert reader.request("GET", PROJECT, key=key).status == 200
                assert reader.request("GET", f"{PROJECT}/sbom", key=key).status == 200
            sbom = new.request("GET", f"{PROJECT}/sbom", key=key).json()
            assert sum("pkg:hex/" in each["purl"] for each in sbom["components"]) == 1

        old.command("key", "revoke", "test", "--user", "mara")
        assert new.request("GET", REFS, key=key).status == 401
    finally:
        cluster.stop()


@pytest.mark.parametrize(
    "program",
    ["haproxy", *(pytest.param(each, marks=pytest.mark.long) for each in ("nginx", "caddy"))],
)
def test_a_proxy_waits_for_a_slow_first_fetch(node, tmp_path, program):
    class SlowNode(BaseHTTPRequestHandler):
        def do_GET(self):
            if self.path == REFS:
                time.sleep(11)  # longer than the timeout for the reads of Hex clients
            with suppress(OSError):
                self.send_response_only(200)
                self.end_headers()

    with ThreadingHTTPServer(("127.0.0.1", 0), SlowNode) as server, ExitStack() as stack:
        threading.Thread(target=server.serve_forever).start()
        stack.callback(server.shutdown)
        generated = node.command("gen-config", program, "--node", f"127.0.0.1:{server.server_port}")
        with balancers.running(program, generated, tmp_path / program) as balancer:
            assert request(balancer.port, "GET", REFS).status == 200
