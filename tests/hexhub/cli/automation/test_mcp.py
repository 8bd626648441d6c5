"""`hexhub mcp` between a client that starts a command and the hub."""

from __future__ import annotations

import asyncio
import json
import os
import subprocess
import sys
from pathlib import Path

import pytest

from tests.hexhub import hubs
from tests.support.packages import tarball


@pytest.mark.release
async def test_a_client_that_starts_a_command_is_connected(tmp_path: Path) -> None:
    from mcp import Client, StdioServerParameters  # takes seconds, in each process that collects

    async with hubs.running(tmp_path) as hub:
        mara = await hub.user("mara")
        await hub.organization("acme", mara)
        await mara.publish(tarball("core", "1.0.0", {"a": b"1"}), repository="acme")
        key = await hub.key("mara", "mcp")
        command = StdioServerParameters(
            command=sys.executable,
            args=["-m", "hexhub", "mcp", "--hub", hub.url],
            env={"PATH": os.environ["PATH"], "HEX_API_KEY": str(key.authorization)},
        )
        for mode in ("auto", "legacy"):
            async with Client(command, mode=mode) as client:
                result = await client.call_tool("package", {"package": "acme/core"})
                assert "Use 1.0.0" in result.content[0].text


async def test_invalid_utf8_is_a_parse_error_and_the_session_continues(tmp_path: Path) -> None:
    lines = b'{"id":"\xff"}\n{"jsonrpc":"2.0","id":2,"method":"ping"}\n'
    async with hubs.running(tmp_path) as hub:
        await hub.user("mara")
        key = await hub.key("mara", "mcp")
        output = await asyncio.to_thread(
            subprocess.check_output,
            [sys.executable, "-m", "hexhub", "mcp", "--hub", hub.url],
            input=lines,
            env={"PATH": os.environ["PATH"], "HEX_API_KEY": str(key.authorization)},
        )
    rejected, accepted = map(json.loads, output.splitlines())
    assert rejected["error"]["code"] == -32700
    assert accepted == {"jsonrpc": "2.0", "id": 2, "result": {}}
