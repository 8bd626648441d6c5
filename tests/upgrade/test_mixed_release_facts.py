"""A withdrawn advisory and a removal apply on both members, whichever of them fetched the entry."""

import threading
from contextlib import ExitStack
from http.server import ThreadingHTTPServer

import pytest

from hexhub.formats.repository.registry_values import Severity
from tests.end_to_end.support.mirror_settings import mirroring
from tests.support.hex_upstream import HexUpstream
from tests.support.members import start
from tests.support.polling import until
from tests.support.source_registry import PEM
from tests.upgrade import releases
from tests.upgrade.gate_findings import finding_kinds
from tests.upgrade.rolling import upgrade
from tests.upgrade.upstream_handler import Handler

pytestmark = pytest.mark.subject("mirror")

BEFORE = [f"before_{number}" for number in range(2)]
DURING = [f"during_{number}" for number in range(8)]
REMOVED = [f"removed_{number}" for number in range(8)]


@releases.previous
def test_both_releases_enforce_each_others_facts(tmp_path, release):
    upstream = HexUpstream("hexpm", vendor=False, has_rsa=True)
    for name in (*BEFORE, *DURING, *REMOVED):
        upstream.publish(name, "0.9.0")
        upstream.publish(name, "1.0.0")
    for name in (*BEFORE, *DURING):
        upstream.set_advisories(name, "1.0.0", Severity.HIGH)
    with ExitStack() as stack:
        server = stack.enter_context(ThreadingHTTPServer(("127.0.0.1", 0), Handler))
        server.files, server.requests = upstream.files, upstream.requests
        threading.Thread(target=server.serve_forever, args=(0.02,)).start()
        stack.callback(server.shutdown)
        (tmp_path / "upstream.pem").write_bytes(PEM)
        settings = mirroring(f"http://127.0.0.1:{server.server_port}", tmp_path / "upstream.pem")
        root = releases.check_out(release)
        members = start(tmp_path, 2, root=root, CLUSTER_EXPECT="2", **settings)
        stack.callback(members.stop)
        members.wait_until_healthy()
        new, old = members

        def fetch(names):
            def is_current(node, path):
                node.operator("POST", "/mirror/refresh", path=path[1:])
                return node.request("GET", path).body == upstream.files[path]

            paths = [f"/packages/{name}" for name in names]
            until(lambda: all(is_current(n, p) for n in members for p in paths), "current entries")

        def withdraw(names):
            for name in names:
                upstream.set_advisories(name, "1.0.0")
            upstream.publish(f"after_{names[0]}", "1.0.0")  # a list that only shrinks is rejected
            fetch(names)

        def findings():
            return [{name: finding_kinds(node, name) for name in expected} for node in members]

        expected = {name: ["advisory"] for name in (*BEFORE, *DURING)}
        expected |= {name: ["removed"] for name in REMOVED}
        fetch(expected)
        withdraw(BEFORE)
        upgrade(new, members)
        for name in REMOVED:
            upstream.remove(name, "1.0.0")
        withdraw(DURING)
        fetch(REMOVED)
        assert findings() == [expected, expected]

        # The earlier release replicates a prefetch mark, and its eviction does not delete it.
        tarball = f"tarballs/{BEFORE[1]}-0.9.0.tar"
        new.command("mirror", "add", f"{BEFORE[1]}@0.9.0")
        old.command("mirror", "evict", "--quota", "0")

        upgrade(old, members)
        assert tarball in old.command("mirror", "export", str(tmp_path / "export.tar"))
        for names in (BEFORE, DURING, REMOVED):
            old.command("mirror", "evict", names[0])
        assert findings() == [expected, expected]
