"""Freshness headers and HEXHUB_UPSTREAM_VERIFY in a cluster with an older member."""

from tests.support import chained_upstream
from tests.support.chained_upstream import HEADER, KEY_LISTS, Phase
from tests.support.members import start
from tests.support.polling import until
from tests.upgrade import releases
from tests.upgrade.rolling import upgrade

CACHED = [f"cached{number}" for number in range(9)]
UNCACHED = [f"uncached{number}" for number in range(9)]


@releases.previous
def test_headers_are_relayed_and_tls_admits_files(tmp_path, release):
    with chained_upstream.serving_on_thread() as upstream:
        for name in (*CACHED, *UNCACHED, "later"):
            upstream.publish(name, "1.0.0")
        root = releases.check_out(release)
        members = start(tmp_path, 3, root=root, **upstream.environment(tmp_path))
        try:
            members.wait_until_healthy()
            first, second, old = members
            for name in CACHED:
                assert old.request("GET", f"/tarballs/{name}-1.0.0.tar").status == 200
            for node in (first, second):
                node.environment["HEXHUB_UPSTREAM_VERIFY"] = "tls"
                upgrade(node, members)
                for path in ("/names", *(f"/packages/{name}" for name in CACHED + UNCACHED)):
                    assert node.request("GET", path).headers[HEADER] in upstream.issued[path]
                    assert old.request("GET", path).body == upstream.files[path]
                for path in KEY_LISTS:
                    assert node.request("GET", path).body == upstream.files[path]

            upstream.enter(Phase.NO_RSA)
            old.environment["HEXHUB_UPSTREAM_VERIFY"] = "tls"
            upgrade(old, members)
            paths = [f"/tarballs/{name}-1.0.0.tar" for name in (*CACHED, "later")]
            until(
                lambda: (
                    {node.request("GET", path).status for node in members for path in paths}
                    == {200}
                ),
                "all tarballs on all members",
            )
        finally:
            members.stop()
