"""Three mirror nodes share upstream requests, and tolerate the loss of any node."""

from __future__ import annotations

import re
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest

from tests.end_to_end.support.mirror_settings import mirroring
from tests.end_to_end.support.rebar3 import Rebar3Project, Repository, require_rebar3
from tests.support import members
from tests.support.locks import mix_lock
from tests.support.members import Members
from tests.support.node import RunningNode
from tests.support.packages import rebar3_project, tarball
from tests.support.polling import until

pytestmark = [pytest.mark.rebar3, pytest.mark.subject("mirror")]

NAMES = ["soil", "moss", "fern", "pine"]


@pytest.fixture(scope="module")
def upstream(tmp_path_factory: pytest.TempPathFactory) -> Iterator[RunningNode]:
    require_rebar3()
    running = RunningNode(tmp_path_factory.mktemp("upstream"), {})
    try:
        running.create_user("author")
        key = running.create_key("author", "api")
        for name in NAMES:
            running.must_publish(tarball(name, "1.0.0", rebar3_project(name, "1.0.0")), key)
        yield running
    finally:
        running.stop()


@pytest.fixture(scope="module")
def nodes(upstream: RunningNode, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Members]:
    folder = tmp_path_factory.mktemp("nodes")
    key = folder / "upstream.pem"
    key.write_text(upstream.public_key())
    settings: dict[str, Any] = dict(mirroring(upstream.url, Path(key)))
    started = members.start(folder, 3, **settings)
    try:
        started.wait_until_healthy()
        yield started
    finally:
        started.stop()


def _request_counts(upstream: RunningNode) -> dict[str, int]:
    """How often each route of the upstream was answered."""
    text = upstream.request("GET", "/metrics").body.decode()
    found: dict[str, int] = {}
    pattern = r'hexhub_http_requests_total\{.*route="([^"]+)".*\} ([0-9.e+]+)'
    for route, count in re.findall(pattern, text):
        found[route] = found.get(route, 0) + int(float(count))
    return found


def test_concurrent_cache_misses_on_all_nodes_cause_one_upstream_request(
    upstream: RunningNode, nodes: Members
) -> None:
    before = _request_counts(upstream)
    paths = [f"/tarballs/{name}-1.0.0.tar" for name in NAMES]
    asks = [(node, path) for path in paths for node in nodes for _ in range(4)]
    with ThreadPoolExecutor(len(asks)) as pool:
        answers = list(pool.map(lambda ask: ask[0].request("GET", ask[1]), asks))
    assert {response.status for response in answers} == {200}
    after = _request_counts(upstream)
    for route in ("/packages/{name}", "/tarballs/{file}"):
        assert after.get(route, 0) - before.get(route, 0) == len(NAMES)


def test_an_upstream_removal_fails_the_gate_on_every_node(
    upstream: RunningNode, nodes: Members
) -> None:
    key = upstream.create_key("author", "api", name="removal")
    for version in ("1.0.0", "1.0.1"):
        upstream.must_publish(tarball("ivy", version, rebar3_project("ivy", version)), key)

    def gate(node: RunningNode, version: str) -> int:
        return node.request("POST", "/api/check?fail=high", body=mix_lock({"ivy": version})).status

    assert {gate(node, "1.0.1") for node in nodes} == {200}
    upstream.command("package", "remove", "hexpm/ivy", "1.0.1", "--reason", "malware", "--yes")
    first = nodes.nodes[0]
    # A lock file with an unlisted version makes the node revalidate the entry.
    until(lambda: gate(first, "9.0.0") and gate(first, "1.0.1") == 422, "the removal")
    until(lambda: {gate(node, "1.0.1") for node in nodes} == {422}, "its replication")


def test_a_rule_set_on_one_node_applies_on_all(nodes: Members) -> None:
    path = "/tarballs/soil-1.0.0.tar"
    assert {node.request("GET", path).status for node in nodes} == {200}
    nodes.nodes[0].command("rules", "deny", "soil")
    found = [node.request("GET", each) for node in nodes for each in (path, "/repo" + path)]
    assert {response.status for response in found} == {403}
    nodes.nodes[1].command("rules", "remove", "deny soil")
    assert {node.request("GET", path).status for node in nodes} == {200}


def test_cached_packages_survive_the_loss_of_the_upstream_and_the_fetching_node(
    upstream: RunningNode, nodes: Members, tmp_path: Path
) -> None:
    key = upstream.public_key()
    bodies = {
        path: nodes.nodes[0].request("GET", path).body
        for path in (f"/tarballs/{name}-1.0.0.tar" for name in NAMES)
    }
    upstream.kill()
    until(lambda: all(node.state().get("pending_objects") == 0 for node in nodes), "all objects")
    for gone in list(nodes):
        gone.kill()
        for node in nodes.others(gone):
            for path, body in bodies.items():
                response = node.request("GET", path)
                assert (response.status, response.body) == (200, body)
            project = Rebar3Project(
                tmp_path / f"{gone.port}-{node.port}",
                '[{soil, "~> 1.0"}]',
                [Repository("hexpm", node.url, key)],
            )
            output = project.run("get-deps")
            assert (output.code, project.fetched()) == (0, {"soil"}), output.text
        gone.start()
        nodes.wait_until_healthy()
