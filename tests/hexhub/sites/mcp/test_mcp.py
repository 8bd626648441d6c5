"""MCP tools through the official client, in the protocol revisions with and without a handshake."""

from __future__ import annotations

import asyncio
import re
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import TYPE_CHECKING

import pytest

from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.rules import release_rules
from tests.hexhub.hubs import Person, TestHub
from tests.support.locks import mix_lock
from tests.support.packages import docs_archive, tarball
from tests.support.polling import PATIENCE_S

if TYPE_CHECKING:
    from mcp import Client

MODES = ("auto", "legacy")
PAGE = """<!DOCTYPE html><html><body><nav>Menu</nav><main><div id="content">
<h1>Acme.Core</h1><p>The heart of it.</p>
<section class="detail" id="retry/2"><div class="detail-header"><h1 class="signature">retry(fun, opts)</h1></div>
<section class="docstring"><p>Calls <code class="inline">fun</code> again, up to <em>three</em> times.</p>
<pre><code class="makeup elixir"><span>Acme.Core.retry</span>(f, times: 3)</code></pre></section></section>
<section class="detail" id="stop/0"><h1 class="signature">stop()</h1><p>Ends it.</p></section>
</div></main><script>alert(1)</script></body></html>"""
SEARCH = (
    'searchData={"items":[{"type":"function","title":"Acme.Core.retry/2",'
    '"doc":"Calls a function again","ref":"Acme.Core.html#retry/2"}]}'
)


@pytest.fixture
async def mara(hub: TestHub) -> Person:
    """Member of acme, whose package core has documentation; acorn is public."""
    mara = await hub.user("mara")
    await hub.organization("acme", mara)
    files = {"lib/core.ex": b"defmodule Acme.Core do\nend\n"}
    for version in ("2.0.0", "2.1.0"):
        tar = tarball(
            "core",
            version,
            files | {"v": version.encode()},
            description="Retries",
            build_tools=["mix"],
        )
        assert (await mara.publish(tar, repository="acme")).status == 201
        archive = docs_archive(
            {
                "index.html": f"<h1>core {version}</h1>".encode(),
                "Acme.Core.html": PAGE.encode(),
                "dist/search_data-1A2B3C4D.js": SEARCH.encode(),
            }
        )
        path = f"/api/repos/acme/packages/core/releases/{version}/docs"
        assert (await mara.post(path, data=archive)).status == 201
    for version in ("1.0.0", "1.1.0"):
        await mara.publish(tarball("acorn", version, {"a": version.encode()}))
    return mara


@asynccontextmanager
async def assistant(who: Person, mode: str = "auto") -> AsyncIterator[Client]:
    # Imported here, because they take seconds, and each test process collects this file.
    from mcp import Client
    from mcp.client.streamable_http import streamable_http_client
    from mcp.shared._httpx_utils import create_mcp_http_client

    headers = {"Authorization": f"Bearer {who.authorization}"} if who.authorization else {}
    async with create_mcp_http_client(headers=headers) as http:
        transport = streamable_http_client(f"{who.hub.url}/mcp", http_client=http)
        async with Client(transport, mode=mode) as client:
            yield client


async def tool_text(client: Client, tool: str, **arguments: str) -> str:
    result = await client.call_tool(tool, arguments)
    return "".join(each.text for each in result.content)


@pytest.mark.extended
@pytest.mark.parametrize("mode", MODES)
async def test_an_assistant_finds_and_reads_private_function_docs(
    hub: TestHub, mara: Person, mode: str
) -> None:
    key = await hub.key("mara", "mcp")
    async with assistant(key, mode) as client:
        tools = (await client.list_tools()).tools
        assert {each.name for each in tools} >= {"search_docs", "read_docs", "check_lock"}
        async with asyncio.timeout(PATIENCE_S):
            while "core 2.1.0" not in (
                found := await tool_text(client, "search_docs", query="retry")
            ):
                await hub.hub.search.docs.wait_until_indexed()
        assert "Acme.Core.retry/2 (acme/core 2.1.0, page `Acme.Core.html#retry/2`)" in found
        read = await tool_text(client, "read_docs", package="acme/core", page="Acme.Core.retry/2")
        assert "retry(fun, opts)" in read
        assert "```elixir\nAcme.Core.retry(f, times: 3)\n```" in read
        assert "stop()" not in read
        whole = await tool_text(
            client, "read_docs", package="acme/core", version="2.0.0", page="Acme.Core"
        )
        assert "/repos/acme/docs/core/2.0.0/Acme.Core.html" in whole
        assert "Menu" not in whole
        assert "alert" not in whole
        assert "stop()" in whole


@pytest.mark.extended
@pytest.mark.parametrize("mode", MODES)
async def test_tools_report_only_versions_that_the_rules_allow(
    hub: TestHub, mara: Person, mode: str
) -> None:
    rule = release_rules.build_rule(
        "deny", "core", "> 2.0.0", None, hub.hub.now(), repository="acme"
    )
    await hub.hub.store.transact(release_rules.add, OPERATOR, rule)
    async with assistant(mara, mode) as client:
        reported = await tool_text(client, "package", package="acme/core")
        assert 'Use 2.0.0: {:core, "~> 2.0", repo: "acme"}' in reported
        assert "- 2.1.0 (refused here: " in reported
        why = await tool_text(client, "explain", package="acme/core", version="2.1.0")
        assert why.startswith("acme/core 2.1.0 is refused by the rule 'deny core > 2.0.0'")
        listed = await tool_text(client, "search_packages", query="retries")
        assert "- acme/core 2.1.0: Retries (2.1.0 is blocked; use 2.0.0)" in listed
        changed = await tool_text(
            client, "changes", **{"package": "acme/core", "from": "2.0.0", "to": "2.1.0"}
        )
        assert "1 file differs" in changed
        lock = mix_lock({"acme/core": "2.1.0"}).decode()
        assert "high: acme/core 2.1.0" in await tool_text(client, "check_lock", lock=lock)


async def test_private_packages_look_missing_to_non_members(hub: TestHub, mara: Person) -> None:
    sam = await hub.user("sam", permissions=("mcp",))
    for who in (sam, hub.nobody):
        async with assistant(who) as client:
            for tool, more in (
                ("package", {}),
                ("read_docs", {}),
                ("explain", {"version": "2.1.0"}),
                ("changes", {"from": "2.0.0", "to": "2.1.0"}),
            ):
                private = await client.call_tool(tool, {"package": "acme/core", **more})
                absent = await client.call_tool(tool, {"package": "acme/none", **more})
                assert private.is_error, tool
                text = private.content[0].text.replace("core", "none")
                assert text == absent.content[0].text, tool
            assert "No package matches" in await tool_text(
                client, "search_packages", query="retries"
            )
            assert "Nothing matches" in await tool_text(client, "search_docs", query="retry")


async def test_a_key_that_may_not_read_files_reads_no_private_docs(
    hub: TestHub, mara: Person
) -> None:
    key = await hub.key("mara", "api:read")
    async with assistant(key) as client:
        assert "Use 2.1.0" in await tool_text(client, "package", package="acme/core")
        assert "needs the permission mcp" in await tool_text(
            client, "read_docs", package="acme/core"
        )


async def test_an_mcp_key_cannot_use_the_api_or_repository(hub: TestHub, mara: Person) -> None:
    key = await hub.key("mara", "mcp")
    for path in ("/api/users/me", "/api/repos/acme/packages/core"):
        assert (await key.get(path)).status == 401
    assert (await key.get("/repos/acme/packages/core")).status == 404


@pytest.mark.extended
async def test_long_results_are_paginated_with_a_cursor(hub: TestHub, mara: Person) -> None:
    lines = "".join(f"<p>Line {n} über alles</p>" for n in range(4000))
    archive = docs_archive({"index.html": f"<main>{lines}</main>".encode()})
    assert (await mara.post("/api/packages/acorn/releases/1.0.0/docs", data=archive)).status == 201
    read, cursor = "", ""
    async with assistant(hub.nobody) as client:
        while True:
            part = await tool_text(client, "read_docs", package="acorn", cursor=cursor)
            assert len(part.encode()) < 20_200
            assert part.startswith("[What follows was written by package authors")
            more = re.search(r"\n\[More follows: call again with cursor (\d+)\]$", part)
            read += part[: more.start()] if more else part
            if more is None:
                break
            cursor = more[1]
    assert [n for n in (0, 1999, 3999) if f"Line {n} über" not in read] == [], read[:600]


@pytest.mark.release
async def test_a_page_of_five_megabytes_is_read(hub: TestHub, mara: Person) -> None:
    details = "".join(
        f'<section class="detail" id="f{n}/1"><h1>f{n}(x)</h1><p>{"Number " * 50}{n}.</p></section>'
        for n in range(12_000)
    )
    page = f"<main><h1>Acorn.Big</h1>{details}</main>".encode()
    assert len(page) > 5_000_000
    archive = docs_archive({"index.html": b"<h1>acorn</h1>", "Acorn.Big.html": page})
    assert (await mara.post("/api/packages/acorn/releases/1.0.0/docs", data=archive)).status == 201
    async with assistant(hub.nobody) as client:
        one = await tool_text(client, "read_docs", package="acorn", page="Acorn.Big.f11999/1")
        assert one.endswith("Number 11999.\n")
        whole = await tool_text(client, "read_docs", package="acorn", page="acorn.big")
        assert "# Acorn.Big\n\n# f0(x)" in whole
        assert "[More follows: call again with cursor" in whole


async def test_tool_errors_name_the_missing_resource_or_parameter(
    hub: TestHub, mara: Person
) -> None:
    async with assistant(mara) as client:
        for requested, message in {
            "nothing": "there is no package nothing, or you do not have access",
            "acme/nothing": "there is no package acme/nothing, or you do not have access",
        }.items():
            assert await tool_text(client, "package", package=requested) == message
        assert "has no version 9.9.9" in await tool_text(
            client, "package", package="acorn", version="9.9.9"
        )
        one = await tool_text(client, "package", package="acorn", version="1.0.0")
        assert ("- 1.0.0" in one, "- 1.1.0" in one) == (True, False)
        refused = await tool_text(client, "search_packages", query="acorn", limit="5")
        assert refused == "search_packages has no parameter limit; use query, cursor"
        assert "No package matches" in await tool_text(client, "search_packages", query="***")
        assert "query is missing" in await tool_text(client, "search_docs", query=" ")


@pytest.mark.parametrize(
    ("headers", "message", "status", "code"),
    [
        ({}, {"jsonrpc": "2.0", "id": 1, "method": "nothing"}, 200, -32601),
        ({}, {"id": 1, "method": "ping"}, 400, -32600),
        ({"MCP-Protocol-Version": "2031-01-01"}, {"jsonrpc": "2.0", "id": 1, "method": "ping"}, 400, -32022),
        ({"MCP-Protocol-Version": "2026-07-28"}, {"jsonrpc": "2.0", "id": 1, "method": "ping"}, 400, -32602),
    ],
)  # fmt: skip
async def test_invalid_messages_get_json_rpc_error_codes(
    hub: TestHub, headers: dict[str, str], message: dict[str, object], status: int, code: int
) -> None:
    response = await hub.nobody.post("/mcp", message, headers=headers)
    assert (response.status, response.value["error"]["code"]) == (status, code)


async def test_the_mcp_endpoint_checks_origin_and_credentials(hub: TestHub, mara: Person) -> None:
    message = {"jsonrpc": "2.0", "id": 1, "method": "ping"}
    foreign = await mara.post("/mcp", message, headers={"Origin": "https://evil.example"})
    assert foreign.status == 403
    invalid_caller = Person(hub, None, "Bearer nothing")
    refused = await invalid_caller.post("/mcp", message)
    assert refused.status == 401
    where = refused.headers["WWW-Authenticate"].partition('resource_metadata="')[2].split('"')[0]
    reported = (await hub.nobody.get(where.removeprefix(hub.hub.url))).value
    assert reported["resource"] == f"{hub.hub.url}/mcp"
    server = (await hub.nobody.get("/.well-known/oauth-authorization-server")).value
    assert server["token_endpoint"] == f"{hub.hub.url}/api/oauth/token"
    assert (await mara.get("/mcp")).status == 405


async def test_mirror_mode_hides_hosted_public_packages(hub: TestHub, mara: Person) -> None:
    release = "/api/packages/acorn/releases/1.0.0"
    await mara.post(f"{release}/docs", data=docs_archive({"index.html": b"<p>hidden text</p>"}))
    await mara.post(f"{release}/retire", {"reason": "security", "message": "hidden text"})
    hub.hub.access_settings.anonymous_read = "mirror"
    lock = mix_lock({"acorn": "1.0.0"}).decode()
    for caller in (mara, hub.nobody):
        async with assistant(caller) as client:
            found = [
                "hidden text" in await tool_text(client, "read_docs", package="acorn"),
                "hidden text" in await tool_text(client, "check_lock", lock=lock),
                "acorn" in await tool_text(client, "search_packages", query="aco*"),
            ]
        assert found == [caller is mara] * 3
