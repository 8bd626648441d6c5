"""A node without tables serves only its liveness and status."""

from __future__ import annotations

import asyncio
import json
from pathlib import Path
from typing import Any

import pytest
from aiohttp import ClientSession
from aiohttp.test_utils import make_mocked_request
from aiohttp.web import Server, ServerRunner, TCPSite

from cluster import Node, NodeSettings
from hexhub.node import serving
from hexhub.node.app import wait_until_formed
from hexhub.node.not_ready import NotReadyHandler
from hexhub.schema import schema
from tests.support.polling import eventually


async def _request(
    folder: Path, method: str, path: str, about: NodeSettings | None = None, insider: bool = False
) -> tuple[int, Any, Any]:
    node = await Node.open(about or NodeSettings(name="n", directory=folder), schema)
    await eventually(lambda: about is None or node.status().waits_for)
    runner = ServerRunner(Server(NotReadyHandler(node, insider=insider)))
    await runner.setup()
    try:
        await TCPSite(runner, "127.0.0.1", 0).start()
        url = f"http://127.0.0.1:{runner.addresses[0][1]}{path}"
        async with ClientSession() as session, session.request(method, url) as response:
            body = await response.json() if await response.read() else None
            return response.status, response.headers.get("Retry-After"), body
    finally:
        await runner.cleanup()
        await node.close()


@pytest.mark.parametrize("path", ["/status", "/health/live", "//health/live/"])
async def test_an_unready_node_passes_the_liveness_check(tmp_path: Path, path: str) -> None:
    assert (await _request(tmp_path, "GET", path))[0] == 200


@pytest.mark.parametrize(
    ("method", "path"),
    [
        ("GET", "/health/ready"),
        ("GET", "/health/read"),
        ("GET", "/names"),
        ("POST", "/api/publish"),
        ("GET", "/%ff"),
    ],
)
async def test_an_unready_node_returns_503_with_retry_after(
    tmp_path: Path, method: str, path: str
) -> None:
    status, retry_after, body = await _request(tmp_path, method, path)
    assert (status, retry_after) == (503, "2")
    assert "not part of a cluster yet" in body["message"]


@pytest.mark.parametrize("path", ["/cluster", "/api/cluster/status"])
async def test_the_status_has_no_quorum_until_the_hub_accepts_commands(tmp_path, path):
    node = await Node.open(NodeSettings(name="n", directory=tmp_path), schema)
    try:
        await wait_until_formed(node)
        assert node.status().quorum
        response = await NotReadyHandler(node, insider=True)(make_mocked_request("GET", path))
    finally:
        await node.close()
    assert (response.status, json.loads(response.body)["quorum"]) == (503, False)


async def test_a_forming_node_reports_how_many_peers_it_awaits(
    tmp_path: Path,
) -> None:
    about = NodeSettings(
        name="n",
        directory=tmp_path,
        secret=b"a secret that others do not have",
        bind=("127.0.0.1", 0),
        clustering=True,
        expect=3,
    )
    status, _, body = await _request(tmp_path, "GET", "/names", about)
    assert status == 503
    assert body["message"].endswith(
        "; waiting for 2 more nodes; set HEXHUB_CLUSTER_EXPECT=1 to run a single node"
    )


@pytest.mark.parametrize("path", ["/names", "/cluster"])
async def test_a_shared_name_is_reported_without_advice_to_run_alone(tmp_path, path):
    node = await Node.open(NodeSettings(name="n", directory=tmp_path), schema)
    try:
        node.waits_for, node.duplicate_name = "the nodes at 192.0.2.1:5000", "n"
        handler = NotReadyHandler(node, insider=path == "/cluster")
        body = (await handler(make_mocked_request("GET", path))).body.decode()
    finally:
        await node.close()
    assert "set a different NODE_NAME" in body
    assert "CLUSTER_EXPECT" not in body
    assert ("192.0.2.1" in body) == (path == "/cluster")


async def test_an_unready_node_reports_its_public_cluster_status(tmp_path: Path) -> None:
    status, _, body = await _request(tmp_path, "GET", "/api/cluster/status")
    assert status == 503
    assert body["node"] == "n"
    assert "disk_free" not in body


async def test_a_manual_join_reports_that_the_node_joins_automatically(tmp_path: Path) -> None:
    status, _, body = await _request(tmp_path, "POST", "/cluster/join", insider=True)
    assert status == 503
    assert body["message"].startswith("this node joins its cluster automatically")


async def test_a_connection_accepted_just_before_readiness_gets_a_response(monkeypatch):
    monkeypatch.setattr(serving, "GOODBYE_S", 60)
    server = Server(NotReadyHandler(None, insider=False))
    runner = ServerRunner(server)
    await runner.setup()
    site = TCPSite(runner, "127.0.0.1", 0)
    await site.start()
    reader, writer = await asyncio.open_connection(*runner.addresses[0])

    async def stop():
        await serving._stop_listening(server, site)
        await runner.cleanup()

    await eventually(lambda: server.connections)
    stopping = asyncio.create_task(stop())
    await asyncio.sleep(0.05)
    writer.write(b"GET /health/live HTTP/1.1\r\nHost: hub\r\n\r\n")
    response = await reader.read()
    writer.close()
    await stopping
    assert response.startswith(b"HTTP/1.1 200")


@pytest.mark.parametrize("insider", [True, False])
async def test_only_an_operator_sees_why_a_join_fails(tmp_path, insider):
    node = await Node.open(NodeSettings(name="n", directory=tmp_path), schema)
    try:
        node.waits_for = "the cluster at 192.0.2.1:5000: a member named n already exists"
        handler = NotReadyHandler(node, insider=insider)
        body = (await handler(make_mocked_request("GET", "/findings"))).body.decode()
    finally:
        await node.close()
    assert ("already exists" in body) == insider
