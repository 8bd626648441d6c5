"""The mirror in a cluster with a member that runs an earlier release."""

import hashlib
import itertools
import threading
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime
from http.server import ThreadingHTTPServer

import pytest

from bench.support import upstream_files
from hexhub.formats.crypto import signing_key
from hexhub.formats.repository import registry as wire
from tests.end_to_end.support.mirror_settings import mirroring
from tests.ports import free_ports
from tests.support.members import MemberNode, start
from tests.support.polling import until
from tests.upgrade import releases
from tests.upgrade.rolling import upgrade
from tests.upgrade.upstream_handler import Handler

pytestmark = pytest.mark.subject("mirror")

LONG_AGO = datetime(2024, 1, 1, tzinfo=UTC)
PINE = "/packages/pine"


class Upstream(ThreadingHTTPServer):
    """Serves one package, whose releases are old enough for the lists to confirm it."""

    def __init__(self):
        super().__init__(("127.0.0.1", 0), Handler)
        self.key = signing_key.generate()
        self.requests = Counter()
        self.versions = ()
        self.release("1.0.0")

    def release(self, version):
        self.versions += (version,)
        dated = tuple(
            wire.RegistryRelease(each, bytes(32), bytes(32), published_at=LONG_AGO)
            for each in self.versions
        )
        payloads = {
            PINE: wire.encode_package(wire.RegistryPackage("pine", "hexpm", dated)),
            "/names": wire.encode_names("hexpm", [wire.NamesEntry("pine", LONG_AGO)]),
            "/versions": wire.encode_versions("hexpm", [wire.VersionsEntry("pine", self.versions)]),
        }
        self.files = {path: wire.seal(payload, self.key) for path, payload in payloads.items()}


@pytest.fixture
def upstream():
    with Upstream() as server:
        threading.Thread(target=server.serve_forever, args=(0.02,)).start()
        yield server
        server.shutdown()


def has_lists(node):
    return b"hexhub_mirror_lists_current 1.0" in node.request("GET", "/metrics").body


@releases.previous
def test_nodes_poll_the_upstream_with_and_without_a_quorum(tmp_path, upstream, release):
    key = tmp_path / "upstream.pem"
    key.write_bytes(signing_key.public_key_pem(upstream.key))
    settings = mirroring(f"http://127.0.0.1:{upstream.server_port}", key)
    root = releases.check_out(release)
    members = start(tmp_path, 3, root=root, **settings)
    try:
        members.wait_until_healthy()
        first, second, old = members
        upgrade(first, members)
        upgrade(second, members)
        settings |= {
            "CLUSTER_ROLE": "replica",
            "CLUSTERING_ENABLED": "true",
            "CLUSTER_NODES": first.environment["CLUSTER_NODES"],
            "CLUSTER_PORT": str(free_ports(1)[0]),
        }
        replica = MemberNode(tmp_path / "replica", "replica", settings)
        members.nodes.append(replica)
        until(lambda: replica.request("GET", "/health/ready").status == 200, "a ready replica")

        def all_serve_the_newest(nodes):
            return all(node.request("GET", PINE).body == upstream.files[PINE] for node in nodes)

        def release_is_fetched_without_a_client(version):
            before = upstream.requests[PINE]
            upstream.release(version)
            until(lambda: upstream.requests[PINE] > before, "a background refresh")

        assert all_serve_the_newest(members)
        until(lambda: all(map(has_lists, (first, second, replica))), "current lists")
        release_is_fetched_without_a_client("1.1.0")
        until(lambda: all_serve_the_newest(members), "the new release on every node")

        second.kill()
        old.kill()
        release_is_fetched_without_a_client("1.2.0")
        until(lambda: all_serve_the_newest((first, replica)), "the release without a quorum", 180)
    finally:
        members.stop()


@releases.previous
def test_uncached_files_are_fetched_at_most_twice_and_copied_to_every_member(
    tmp_path, upstream, release
):
    names = [f"tree{number}" for number in range(60)]
    upstream.files = upstream_files.build(names, (), upstream.key)
    paths = [
        path
        for name in names
        for path in (f"/packages/{name}", f"/tarballs/{name}-{upstream_files.VERSION}.tar")
    ]
    key = tmp_path / "upstream.pem"
    key.write_bytes(signing_key.public_key_pem(upstream.key))
    settings = mirroring(f"http://127.0.0.1:{upstream.server_port}", key)
    members = start(tmp_path, 3, root=releases.check_out(release), **settings)
    try:
        members.wait_until_healthy()
        first, second, old = members
        upgrade(first, members)
        upgrade(second, members)

        def is_served(node, path):
            return node.request("GET", path).body == upstream.files[path]

        with ThreadPoolExecutor(4) as pool:
            assert all(pool.map(is_served, itertools.cycle((first, second, old)), paths))
        # The two releases select different members, so read-ahead can repeat a download.
        assert {upstream.requests[path] for path in paths if "tarballs" in path} <= {1, 2}

        def stored_objects(node):
            return {each.name for each in (tmp_path / node.name).glob("**/storage/??/*")}

        checksums = {hashlib.sha256(upstream.files[path]).hexdigest() for path in paths}
        until(lambda: all(checksums <= stored_objects(each) for each in members), "every copy")
    finally:
        members.stop()
