"""A rolling upgrade from a release that relayed the key chain without verifying it."""

import json
from itertools import product

import pytest

from tests.support import chained_upstream
from tests.support.chained_upstream import Phase
from tests.support.members import start
from tests.support.node import ROOT, RunningNode
from tests.support.polling import until
from tests.support.verifying_client import VerifyingClient
from tests.upgrade import releases
from tests.upgrade.rolling import upgrade, wait_for_migration

CACHED = [f"cached{number}" for number in range(9)]
ENTRIES = [f"/packages/{name}" for name in CACHED]
TARBALLS = [f"/tarballs/{name}-1.0.0.tar" for name in CACHED]


def environment(upstream, folder):
    """Return the settings of the previous release, and those that replace hex.pm's root keys."""
    settings = upstream.environment(folder)
    name = "HEXHUB_UPSTREAM_ROOT_KEYS_FILE"
    return settings, {name: settings.pop(name)}


@releases.previous
@pytest.mark.parametrize(
    ("phase", "is_down"), [(Phase.BOTH, False), (Phase.BOTH, True), (Phase.NO_RSA, False)]
)
def test_no_request_fails_and_every_file_is_confirmed(tmp_path, release, phase, is_down):
    with chained_upstream.serving_on_thread(phase=phase) as upstream:
        for name in (*CACHED, "later0", "later1", "later2"):
            upstream.publish(name, "1.0.0")
        settings, roots = environment(upstream, tmp_path)
        settings |= {"HEXHUB_UPSTREAM_VERIFY": "tls"} if phase is Phase.NO_RSA else {}
        members = start(tmp_path, 3, root=releases.check_out(release), **settings)

        def build(*more):
            for node in members:
                client = VerifyingClient(node.request, upstream.roots, upstream.now)
                for path in ("/names", *ENTRIES, *more):
                    assert client.fetch(path).header in upstream.issued[path]
                assert client.retried == []
            for node, path in product(members, (*ENTRIES, *TARBALLS, *more)):
                assert node.request("GET", f"/repo{path}").status == 200

        try:
            members.wait_until_healthy()
            build()
            downloads = [upstream.requests[path] for path in TARBALLS]
            if is_down:
                upstream.enter(Phase.OUTAGE)
            for number, node in enumerate(members):
                node.environment |= roots
                upgrade(node, members)
                build(*[] if is_down else [f"/packages/later{number}"])
            wait_for_migration(members)
            build()

            def is_confirmed(node):
                return node.operator("GET", "/mirror/trust")[0]["unconfirmed_files"] == 0

            until(lambda: all(map(is_confirmed, members)), "no file is unconfirmed")
            assert [upstream.requests[path] for path in TARBALLS] == downloads
            assert not any("Traceback" in node.log_text() for node in members)
        finally:
            members.stop()


@releases.previous
def test_the_dry_run_names_the_setting_for_a_proxy_without_the_lists(tmp_path, release):
    with chained_upstream.serving_on_thread(phase=Phase.RSA_ONLY) as upstream:
        upstream.publish("pine", "1.0.0")
        settings, roots = environment(upstream, tmp_path)
        node = RunningNode(tmp_path, settings, releases.check_out(release))
        assert node.stop() == 0
        node.root, node.environment = ROOT, node.environment | roots
        detected = node.command("serve", "--dry-run").partition("actions for")[0]
        (finding,) = json.loads(node.command("serve", "--dry-run", "--json"))["findings"]
    assert "key_list_unavailable" in detected
    assert "HEXHUB_UPSTREAM_VERIFY=rsa" in detected
    assert f"{finding['message']}: {finding['fix']}" in detected
