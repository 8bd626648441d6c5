"""`hexhub mcp`: a stdio proxy for a hub's Model Context Protocol endpoint."""

from __future__ import annotations

import asyncio
import sys
from typing import Any

import click
import msgspec
from aiohttp import ClientError

from hexhub.cli.common.http_client import create_client
from hexhub.cli.framework.groups import Command, example
from hexhub.cli.framework.node import Options
from hexhub.cli.framework.package_access import PackageAccess, select_access
from hexhub.cli.framework.targets import URL
from hexhub.formats.decoding import DECODE_ERRORS
from hexhub.formats.network import mcp as protocol
from hexhub.runtime.outbound.http_client import Client, NotAllowed, TooLarge, read

RESPONSE_SIZE_MAX = 4 * 1024 * 1024
REQUEST_TIMEOUT_S = 60.0
FAILED = -32603


@click.command("mcp", cls=Command, target=URL)
@example("--hub https://hub.example.com")
@click.option("--hub", metavar="URL", help="The hub's URL.  [env: HEX_API_URL, HEXHUB_HUB]")
@click.pass_obj
def mcp(options: Options, hub: str | None) -> None:
    """Run an MCP server over stdio for a coding assistant.

    Forwards Model Context Protocol messages to the hub. Set HEX_API_KEY to a key with the `mcp`
    permission.
    """
    access = select_access(options, hub, hex_url=True)
    asyncio.run(_serve(access))


async def _serve(access: PackageAccess) -> None:
    client = create_client("mcp", time_s=REQUEST_TIMEOUT_S, ca_file=access.ca_file)
    try:
        while line := await asyncio.to_thread(sys.stdin.buffer.readline):
            if line.strip() and (answer := await _forward_message(client, access, line)):
                sys.stdout.write(answer + "\n")
                sys.stdout.flush()
    finally:
        await client.close()


async def _forward_message(client: Client, access: PackageAccess, line: bytes) -> str:
    """Forward a message and return the response as one line, or "" for a notification."""
    try:
        message = msgspec.json.decode(line, type=dict[str, Any])
    except DECODE_ERRORS:
        return _error(None, -32700, "not JSON")
    headers = {"Content-Type": "application/json", **_headers(message)}
    if secret := access.key:
        headers["Authorization"] = f"Bearer {secret}"
    try:
        async with client.open("POST", f"{access.url}/mcp", data=line, headers=headers) as answer:
            body = (await read(answer, RESPONSE_SIZE_MAX)).decode()
            status = answer.status
    except (ClientError, OSError, ValueError, NotAllowed, TooLarge) as error:
        text = f"cannot reach {access.url}: {str(error) or type(error).__name__}"
        return _error(message.get("id"), FAILED, text)
    if "id" not in message:
        return ""
    if '"jsonrpc"' not in body:  # refused before the message was read
        return _error(
            message["id"], FAILED, f"{access.url} returned {status}: {_error_message(body)}"
        )
    return body.replace("\n", " ")


def _headers(message: dict[str, Any]) -> dict[str, str]:
    """Build the HTTP headers that the stateless protocol revision requires."""
    params = message.get("params")
    meta = params.get("_meta") if isinstance(params, dict) else None
    version = meta.get(protocol.VERSION_KEY) if isinstance(meta, dict) else None
    if not isinstance(version, str) or not isinstance(params, dict):
        return {}
    method = str(message.get("method"))
    headers = {"MCP-Protocol-Version": version, "Mcp-Method": method}
    named = params.get(protocol.NAME_PARAMETERS.get(method, ""))
    return headers | ({"Mcp-Name": protocol.encode_header(named)} if isinstance(named, str) else {})


def _error_message(body: str) -> str:
    try:
        return str(msgspec.json.decode(body, type=dict[str, Any]).get("message", ""))
    except DECODE_ERRORS:
        return body[:200]


def _error(id: object, code: int, text: str) -> str:
    error = {"code": code, "message": text}
    return msgspec.json.encode({"jsonrpc": "2.0", "id": id, "error": error}).decode()


COMMANDS = (mcp,)
