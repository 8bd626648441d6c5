"""Every member lists the downloads of all others: cache hits, readers and a replica included."""

import json
from contextlib import ExitStack

import pytest

from tests.end_to_end.cluster.replica_cluster import Cluster, exchange, package
from tests.hexhub.packages import docs
from tests.support.polling import until

pytestmark = pytest.mark.subject("cluster")

PATHS = [
    *(f"/repos/acme/tarballs/{name}-1.0.0.tar" for name in ("inner", "outer")),
    *(f"/tarballs/{name}-1.0.0.tar" for name in ("acorn", "oak")),
]
KEYS_PER_NODE = 8


def listed(node):
    rows = node.operator("GET", "/downloads")["downloads"]
    return sorted((row["credential_name"], row["package"]) for row in rows)


def download_all(node, key):
    """A key's second file of each repository is a cache hit, in whichever process accepts it."""
    for path in PATHS:
        assert node.request("GET", path, key=key).status == 200


def logged_keys(node):
    lines = node.log_text().rpartition("\n")[0].splitlines()
    return sorted(
        json.loads(line).get("key", "") for line in lines if '-1.0.0.tar", "status"' in line
    )


def test_every_member_lists_every_download(tmp_path):
    with ExitStack() as stack:
        cluster = Cluster(stack, tmp_path, 3, {"WORKERS": "2", "LOG_FORMAT": "json"})
        cluster.publish(cluster.voter, "outer")
        for name in ("acorn", "oak"):
            cluster.voter.must_publish(package(name), cluster.key)
        nodes = [*cluster.voters, cluster.start_replica()]
        names = []

        def create_key(node, name):
            names.append(name)
            return node.create_key("mara", "repositories", name=name)

        def wait_until_listed():
            packages = ("acorn", "inner", "oak", "outer")
            expected = sorted((name, each) for name in names for each in packages)
            until(lambda: all(listed(node) == expected for node in nodes), "all list the downloads")

        for node in nodes:
            for number in range(KEYS_PER_NODE):
                download_all(node, create_key(node, f"{node.name}-{number}"))
        wait_until_listed()
        expected = sorted(names * len(PATHS))
        until(
            lambda: sorted(key for node in nodes for key in logged_keys(node)) == expected,
            "each request's log line names its key",
        )

        survivor, *others = cluster.voters
        key = create_key(survivor, "outage")
        for node in others:
            node.kill()
        download_all(survivor, key)
        for node in others:
            node.start()
        until(lambda: all(node.healthy_among(4) for node in cluster.voters), "all members are back")
        wait_until_listed()

        download_all(nodes[-1], create_key(nodes[-1], "shutdown"))
        assert nodes.pop().stop() == 0
        wait_until_listed()


def test_the_request_log_names_the_key_of_requests_that_the_history_omits(tmp_path):
    with ExitStack() as stack:
        cluster = Cluster(stack, tmp_path, 1, {"LOG_FORMAT": "json"})
        node, upload = cluster.voter, "/api/repos/acme/packages/inner/releases/1.0.0/docs"
        assert node.request("POST", upload, key=cluster.key, body=docs()).status == 201
        key = node.create_key("mara", "fetch:acme/inner", name="leaked")
        statuses = {
            "/repos/acme/docs/inner/1.0.0/index.html": 200,
            "/sources/-/platforms/linux-x64/nifs/acme:inner/1.0.0": 200,
            "/repos/acme/tarballs/outer-1.0.0.tar": 404,
        }
        for credential in (key, exchange(node, key)):
            for path, status in statuses.items():
                assert node.request("GET", path, key=credential).status == status, path

        def logged():
            lines = node.log_text().rpartition("\n")[0].splitlines()
            rows = (json.loads(line) for line in lines if '"event": "request"' in line)
            paths = (*statuses, "/api/oauth/token")
            return [(row["actor"], row.get("key")) for row in rows if row["path"] in paths]

        until(lambda: len(logged()) == 7, "every request is logged")
        assert set(logged()) == {("mara", "leaked")}
