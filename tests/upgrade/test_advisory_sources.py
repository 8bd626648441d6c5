"""Advisories and package exports of 0.6.0, which recorded no sources and no facts."""

import json
import threading
from collections import Counter
from contextlib import ExitStack
from http.server import ThreadingHTTPServer

from tests.hexhub.packages import package
from tests.support.advisories import record
from tests.support.locks import mix_lock
from tests.support.members import start
from tests.support.node import ROOT, RunningNode
from tests.support.polling import until
from tests.upgrade import releases
from tests.upgrade.rolling import upgrade, upgrade_stopped
from tests.upgrade.upstream_handler import Handler

OTHERS = [record(f"OTHER-{number}", f"library_{number}") for number in range(20_000)]


def create_acme(node):
    node.create_user("mara")
    node.create_organization("acme", "mara")
    return node.create_key("mara", "api", "repositories")


def findings(node, key, name):
    report = node.request("POST", "/api/check", key=key, body=mix_lock({name: "1.0.0"})).json()
    reasons = (one for each in report["findings"] for one in each["reasons"])
    return {one["id"]: one["severity"] for one in reasons if one["kind"] == "advisory"}


def test_a_forks_advisory_survives_the_upgrade_and_the_next_feed(tmp_path):
    with ExitStack() as stack:
        members = start(tmp_path, 2, root=releases.check_out(releases.V0_6_0), CLUSTER_EXPECT="2")
        stack.callback(members.stop)
        members.wait_until_healthy()
        new, old = members
        key = create_acme(old)
        old.must_publish(package("oak"), key)
        old.must_publish(package("oak_fork"), key, "acme")
        for at in range(0, len(OTHERS), 500):
            old.operator("POST", "/advisories", advisories=OTHERS[at : at + 500])
        old.operator("POST", "/advisories", advisories=[record("GHSA-1", "oak", "acme/oak_fork")])

        upgrade_stopped(members)
        assert len(old.operator("GET", "/advisories")) == len(OTHERS) + 1
        new.operator(
            "POST", "/advisories", advisories=[record("NEW-1", "acme/oak_fork", rating="low")]
        )
        expected = {"GHSA-1": "critical", "NEW-1": "low"}
        until(lambda: findings(old, key, "acme/oak_fork") == expected, "both advisories")

        feed = stack.enter_context(ThreadingHTTPServer(("127.0.0.1", 0), Handler))
        records = [*OTHERS, record("GHSA-1", "oak", day=2, rating="low")]
        feed.files, feed.requests = {"/feed": json.dumps(records).encode()}, Counter()
        threading.Thread(target=feed.serve_forever, args=(0.02,)).start()
        stack.callback(feed.shutdown)
        for node in members:
            node.environment["HEXHUB_ADVISORIES_URL"] = f"http://127.0.0.1:{feed.server_port}/feed"
            upgrade(node, members)
        for node in members:
            until(lambda node=node: findings(node, key, "oak") == {"GHSA-1": "low"}, "the feed")
            assert findings(node, key, "acme/oak_fork") == expected


def test_package_exports_cross_between_0_6_and_this_release(tmp_path):
    with ExitStack() as stack:
        nodes = []
        for name, root in (("old", releases.check_out(releases.V0_6_0)), ("new", ROOT)):
            (tmp_path / name).mkdir()
            node = RunningNode(tmp_path / name, {}, root)
            stack.callback(node.stop)
            key = create_acme(node)
            node.must_publish(package(f"from_{name}"), key, "acme")
            node.operator("POST", "/advisories", advisories=[record(name, f"acme/from_{name}")])
            node.command("package", "export", f"{tmp_path}/{name}/export")
            nodes.append((node, key))
        for (node, key), name in zip(nodes, ("new", "old"), strict=True):
            folder = f"{tmp_path}/{name}/export/repos/acme"
            output = node.command("import", "static", folder, "--repository=acme", "--user=mara")
            assert findings(node, key, f"acme/from_{name}") == {name: "critical"}
        assert "were not compared" in output

        old = nodes[0][0]
        assert old.stop() == 0
        old.root = ROOT
        old.restart()
        old.command("package", "remove", "acme/from_old", "--reason=Malware", "--yes")
        old.command("package", "export", f"{tmp_path}/old/export")
        done = node.try_command("import", "static", folder, "--repository=acme", "--user=mara")
        assert (done.code, "package remove acme/from_old" in done.stdout) == (10, True), done
