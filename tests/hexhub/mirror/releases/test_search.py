"""The API and MCP share one upstream search, with its privacy check and outage handling."""

from __future__ import annotations

import pytest

from tests.hexhub.mirrors import mirroring
from tests.hexhub.packages import package


async def by_mcp(person, query):
    call = {"name": "search_packages", "arguments": {"query": query}}
    body = {"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": call}
    result = (await person.post("/mcp", body)).value["result"]
    assert not result.get("isError"), result
    return result["content"][0]["text"]


async def publish_private(pair):
    await pair.hub.organization("acme", pair.mara)
    assert (await pair.mara.publish(package("merger_plan"), repository="acme")).status == 201


async def test_mcp_search_sends_only_public_queries(pair):
    await publish_private(pair)
    for name in ("yaml", "pine"):
        await pair.publish(name, "1.0.0")
    for query in ("merger_plan", "acme/merger_plan", "merger"):
        await by_mcp(pair.mara, query)
    assert pair.between.requests["/api/packages"] == 0
    found = await by_mcp(pair.mara, "yaml")
    assert ("- yaml (hex.pm)" in found, "pine" in found) == (True, False)


@pytest.mark.extended
@pytest.mark.parametrize("offline", ["true", "false"])
async def test_mcp_search_returns_local_matches_without_the_upstream(
    tmp_path, upstream_keys, offline
):
    async with mirroring(tmp_path, upstream_keys, offline=offline) as pair:
        await publish_private(pair)
        pair.between.fault = "503"
        assert "- acme/merger_plan 1.0.0" in await by_mcp(pair.mara, "merger_plan")
        found = await by_mcp(pair.mara, "tests")
        assert "- acme/merger_plan 1.0.0" in found
        assert "Upstream results are unavailable" in found
