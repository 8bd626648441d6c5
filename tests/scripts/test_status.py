"""`cluster.sh status` for a degraded cluster."""

from __future__ import annotations

import asyncio
import json
from pathlib import Path
from typing import Any

import pytest
from aiohttp import web

from hexhub.config import load
from hexhub.http.tls import Certificates
from hexhub.runtime.local.nodes import RunningNode
from scripts import nodes
from tests.hexhub.http import certificates


def _running(folder: Path, name: str) -> RunningNode:
    (folder / name).mkdir()
    return RunningNode(name, 7, "127.0.0.1", 4000, "http://localhost:4000", str(folder / name))


def _member(name: str, *, reachable: bool) -> dict[str, Any]:
    return {"name": name, "role": "follower", "reachable": reachable}


@pytest.fixture
def seen(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> dict[str, Any]:
    """Of a, b and c only a lives, and d was killed that belongs to no cluster of theirs."""
    a, b, c, d = (_running(tmp_path, name) for name in "abcd")
    cluster = {
        "role": "follower",
        "can_download": True,
        "can_publish": False,
        "publish_reason": "no quorum",
        "members": [_member("a", reachable=True), *(_member(n, reachable=False) for n in "bc")],
    }
    Path(c.data_dir).rmdir()
    monkeypatch.setattr(nodes, "nodes", lambda home: [a])
    monkeypatch.setattr(nodes, "list_crashed", lambda home: [b, c, d])
    monkeypatch.setattr(nodes, "_health", lambda node: "healthy")
    monkeypatch.setattr(nodes, "_cluster", lambda node: cluster)
    return cluster


@pytest.mark.usefixtures("seen")
def test_a_killed_member_is_listed_as_stopped(capsys: pytest.CaptureFixture[str]) -> None:
    assert nodes.status(as_json=False) == 1
    output = capsys.readouterr()
    assert output.err == "Clients can download. Clients cannot publish (no quorum).\n"
    rows = [line.split()[:2] for line in output.out.splitlines()]
    assert rows == [["a", "healthy"], ["b", "stopped"]]
    assert nodes.status(as_json=True) == 1
    found = json.loads(capsys.readouterr().out)
    assert [(node["name"], node["health"]) for node in found] == [
        ("a", "healthy"),
        ("b", "stopped"),
    ]


def test_status_reports_missing_peers_and_rejected_connections(
    seen: dict[str, Any], capsys: pytest.CaptureFixture[str]
) -> None:
    seen["members"] = [_member("a", reachable=True)]
    seen["waiting_for"] = "2 more nodes; set CLUSTER_EXPECT=1 to run a single node"
    seen["refused"] = {"10.0.0.2:5000": "the other end holds another secret"}
    assert nodes.status(as_json=False) == 0
    assert [line.strip() for line in capsys.readouterr().out.splitlines()[1:]] == [
        "waits for 2 more nodes; set CLUSTER_EXPECT=1 to run a single node",
        "no link with the node at 10.0.0.2:5000: the other end holds another secret",
    ]


def test_a_removed_node_is_not_reported_as_a_member(seen, monkeypatch, tmp_path):
    seen["removed"] = True
    config, requests = load({}, checkout=tmp_path), []
    monkeypatch.setattr(nodes, "_post", lambda node, path, body: requests.append(body) or 1)
    assert nodes.join(config, "b@127.0.0.1", discard="a", replica=False) == 1
    assert requests == [{"target": "b@127.0.0.1", "discard": "a"}]


def _finding(check, members, cause="", level="bad", *, summary=False):
    texts = {"check": check, "message": "fails", "fix": "repair it", "cause": cause}
    return texts | {"members": members, "level": level, "summary": summary}


def test_start_prints_only_the_nodes_own_problems(monkeypatch, tmp_path, capsys):
    findings = [
        _finding("service", [], "outage:publish", summary=True),
        _finding("node", ["a"], "storage", summary=True),
        _finding("storage", ["a"], "storage"),
        _finding("upstream", ["a"]),
        _finding("cluster", ["a"], "no_quorum", summary=True),
        _finding("member b", ["b"], "unreachable"),
        _finding("backups", ["a"], level="note"),
    ]
    replies = iter([{"renewing": True, "findings": []}, {"renewing": False, "findings": findings}])
    monkeypatch.setattr(nodes.control_socket, "request", lambda *_, **__: (200, next(replies)))
    nodes._print_problems(RunningNode("a", 7, "127.0.0.1", 1, "", str(tmp_path)))
    assert capsys.readouterr().out == (
        "Waiting for a quorum: start the other voters\n"
        "Problem: storage: fails\n  Next step: repair it\n"
        "Problem: upstream: fails\n  Next step: repair it\n"
    )


async def test_a_node_that_serves_tls_is_healthy(tmp_path, aiohttp_raw_server):
    async def respond(request):
        return web.Response()

    context = Certificates(*certificates.write(tmp_path, "hub.test")).context
    server = await aiohttp_raw_server(respond, ssl=context)
    node = RunningNode("a", 7, "127.0.0.1", server.port, "https://hub.test", str(tmp_path))
    assert await asyncio.to_thread(nodes._health, node) == "healthy"


@pytest.mark.parametrize(("host", "is_listed"), [("127.0.0.1", True), ("10.0.0.2", False)])
def test_a_local_member_is_listed_as_stopped_before_its_peers_notice(
    seen, monkeypatch, tmp_path, capsys, host, is_listed
):
    monkeypatch.setattr(nodes, "HOME", tmp_path)
    monkeypatch.setattr(nodes, "list_crashed", lambda home: [])
    seen["members"] = [
        _member("a", reachable=True) | {"address": "127.0.0.1:5000"},
        _member("b", reachable=True) | {"address": f"{host}:5001"},
    ]
    assert nodes.status(as_json=False) == 0
    rows = [line.split()[:2] for line in capsys.readouterr().out.splitlines()]
    assert (["b", "stopped"] in rows) == is_listed
