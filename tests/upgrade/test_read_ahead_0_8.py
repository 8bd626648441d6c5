"""Read-ahead during a rolling upgrade from 0.8.0, which does not know its files."""

import json
import threading
from collections import Counter
from http.server import ThreadingHTTPServer

import pytest

from tests.end_to_end.support.mirror_settings import mirroring
from tests.support.hex_upstream import HexUpstream
from tests.support.members import start
from tests.support.polling import until
from tests.support.source_registry import PEM
from tests.upgrade import releases
from tests.upgrade.rolling import upgrade
from tests.upgrade.upstream_handler import Handler

pytestmark = pytest.mark.subject("mirror")

PINE = "/packages/pine"


@pytest.fixture
def upstream():
    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        server.requests = Counter()
        threading.Thread(target=server.serve_forever, args=(0.02,)).start()
        yield server
        server.shutdown()


def test_read_ahead_waits_for_every_member_and_then_catches_up(tmp_path, upstream):
    def reads_ahead(node):
        return json.loads(node.command("mirror", "stats", "--json"))["read_ahead"]["enabled"]

    registry = HexUpstream("hexpm", vendor=False)
    registry.publish("soil", "1.0.0")
    registry.publish("pine", "1.0.0", needs=["soil"])
    upstream.files = registry.files
    (key := tmp_path / "upstream.pem").write_bytes(PEM)
    settings = mirroring(f"http://127.0.0.1:{upstream.server_port}", key)
    members = start(tmp_path, 3, root=releases.check_out(releases.V0_8_0), **settings)
    try:
        members.wait_until_healthy()
        first, second, old = members
        assert old.request("GET", PINE).status == 200
        upgrade(first, members)
        upgrade(second, members)
        assert (reads_ahead(first), reads_ahead(second)) == (False, False)
        assert upstream.requests["/packages/soil"] == 0

        upgrade(old, members)
        until(lambda: upstream.requests["/tarballs/soil-1.0.0.tar"], "the walk")
        until(lambda: "soil" in first.command("mirror", "list", "--unrequested"), "its rows")
        assert "soil" not in first.command("mirror", "list")
    finally:
        members.stop()
