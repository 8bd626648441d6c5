"""Applications that are known by an address: the document there says how they are called.

Anybody may write such an address, so it is asked as a stranger's: public addresses only, little data.
"""

from __future__ import annotations

from pathlib import Path
from typing import Any

import msgspec
from aiohttp import ClientError

from hexhub import __version__, outbound
from hexhub.domain import clients
from hexhub.errors import BadRequest
from hexhub.formats.control_characters import has_controls
from hexhub.http.call import Call
from hexhub.schema import OauthClient

SIZE_MAX = 16 * 1024
ASK_S = 5.0


async def find(call: Call, address: str, redirect_uri: str) -> OauthClient:
    """The application, if the document names this redirect URI. Raises BadRequest."""
    if not call.hub.access_settings.client_documents:
        raise BadRequest("This hub asks no other servers: an administrator can add the application")
    document = await _document(address, call.hub.access_settings.ca_file)
    uris = document.get("redirect_uris")
    listed = [each for each in uris if isinstance(each, str)] if isinstance(uris, list) else []
    if document.get("client_id") != address or not any(
        clients.same_redirect(each, redirect_uri) for each in listed
    ):
        raise BadRequest("The document at the application's address is about something else")
    name = document.get("client_name")
    named = name if isinstance(name, str) and name.strip() and not has_controls(name) else ""
    return clients.by_address(address, named[:100], [redirect_uri])


async def _document(address: str, ca_file: Path | None = None) -> dict[str, Any]:
    client = outbound.Client(
        user_agent=f"HexHub/{__version__} (applications)",
        time_s=ASK_S,
        allowed=outbound.is_public,
        ports=(443,),
        proxy_https_only=True,
        ca_file=ca_file,
    )
    try:
        status, body = await client.get(address, SIZE_MAX)
        value = msgspec.json.decode(body) if status == 200 else None
    except (
        *(ClientError, OSError, ValueError, msgspec.DecodeError),
        *(outbound.NotAllowed, outbound.TooLarge),
    ):
        value = None
    finally:
        await client.close()
    if not isinstance(value, dict):
        raise BadRequest("The application's address does not describe it")
    return value
