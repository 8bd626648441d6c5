"""Model Context Protocol (MCP) versions, errors and request validation.

Since version 2026-07-28 there is no handshake: every request states its version in a header and in
`params._meta`. Earlier versions begin with `initialize`.
"""

from __future__ import annotations

import base64
import binascii
import re
from collections.abc import Mapping
from typing import Any

HANDSHAKE = ("2024-11-05", "2025-03-26", "2025-06-18", "2025-11-25")
STATELESS = ("2026-07-28",)
PREFIX = "io.modelcontextprotocol/"
VERSION_KEY, CAPABILITIES_KEY = f"{PREFIX}protocolVersion", f"{PREFIX}clientCapabilities"
CLIENT_KEY, SERVER_KEY = f"{PREFIX}clientInfo", f"{PREFIX}serverInfo"
NAME_PARAMETERS = {"tools/call": "name", "prompts/get": "name", "resources/read": "uri"}
"""The parameter that the `Mcp-Name` header must match, by method."""

INVALID_REQUEST, UNKNOWN_METHOD, INVALID_PARAMS = -32600, -32601, -32602
HEADER_MISMATCH, UNSUPPORTED_VERSION = -32020, -32022
STATUSES = {
    INVALID_REQUEST: 400,
    INVALID_PARAMS: 400,
    HEADER_MISMATCH: 400,
    UNSUPPORTED_VERSION: 400,
    UNKNOWN_METHOD: 404,
}
"""HTTP statuses in the stateless protocol. Earlier versions return errors with status 200."""

_ENCODED = re.compile(r"=\?base64\?(.*)\?=")


class ProtocolError(Exception):
    """A JSON-RPC error with its code and optional data."""

    def __init__(self, code: int, message: str, data: object = None) -> None:
        super().__init__(message)
        self.code, self.data = code, data


def is_stateless(message: Mapping[str, Any], headers: Mapping[str, str]) -> bool:
    """Whether a request uses a stateless protocol version. Raises ProtocolError if it is invalid.

    Header names must be lowercase. Without headers, as over stdio, only the message is checked.
    """
    params = message.get("params")
    meta = params.get("_meta") if isinstance(params, dict) else None
    version = meta.get(VERSION_KEY) if isinstance(meta, dict) else None
    by_header = headers.get("mcp-protocol-version")
    if version is None and (by_header is None or by_header in HANDSHAKE):
        return False
    if by_header is not None and by_header not in (*HANDSHAKE, *STATELESS):
        raise _unsupported(by_header)
    if "id" not in message:
        return True
    if not isinstance(meta, dict) or version is None or CAPABILITIES_KEY not in meta:
        raise ProtocolError(
            INVALID_PARAMS, f"params._meta needs {VERSION_KEY} and {CAPABILITIES_KEY}"
        )
    if headers:
        _check_headers(message, version, headers)
    if version not in STATELESS:
        raise _unsupported(str(version))
    return True


def _check_headers(message: Mapping[str, Any], version: object, headers: Mapping[str, str]) -> None:
    """Check that the headers, which proxies use for routing, match the message."""
    method = message.get("method")
    if headers.get("mcp-protocol-version") != version:
        raise ProtocolError(HEADER_MISMATCH, "MCP-Protocol-Version differs from the message")
    if headers.get("mcp-method") != method:
        raise ProtocolError(HEADER_MISMATCH, "Mcp-Method differs from the message")
    named = message["params"].get(NAME_PARAMETERS.get(str(method), ""))
    if named is not None and _decode_header(headers.get("mcp-name")) != named:
        raise ProtocolError(HEADER_MISMATCH, "Mcp-Name differs from the message")


def encode_header(value: str) -> str:
    """Encode a header value, using Base64 unless it is plain printable ASCII."""
    plain = value.isascii() and value.isprintable() and value == value.strip()
    if plain and not _ENCODED.fullmatch(value):
        return value
    return f"=?base64?{base64.b64encode(value.encode()).decode()}?="


def _decode_header(value: str | None) -> str | None:
    found = _ENCODED.fullmatch(value or "")
    if found is None:
        return value
    try:
        return base64.b64decode(found[1], validate=True).decode()
    except (binascii.Error, UnicodeDecodeError):
        return None


def _unsupported(version: str) -> ProtocolError:
    data = {"supported": list(STATELESS), "requested": version[:40]}
    return ProtocolError(UNSUPPORTED_VERSION, "unsupported protocol version", data)


def negotiate_version(wanted: object) -> str:
    """Choose the version for an `initialize` response: the requested one, or the latest."""
    return wanted if isinstance(wanted, str) and wanted in HANDSHAKE else HANDSHAKE[-1]


def client_name(message: Mapping[str, Any]) -> str:
    """Return the name in a request's client info, in any protocol version, or ""."""
    params = message.get("params")
    if not isinstance(params, dict):
        return ""
    meta = params.get("_meta")
    info = meta.get(CLIENT_KEY) if isinstance(meta, dict) else None
    info = info or params.get("clientInfo")
    name = info.get("name") if isinstance(info, dict) else None
    return name if isinstance(name, str) else ""
