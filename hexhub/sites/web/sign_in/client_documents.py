"""OAuth client ID metadata documents, for applications whose client ID is a URL.

The URL is untrusted, so only public IP addresses are contacted and the response size is limited.
"""

from __future__ import annotations

from pathlib import Path
from typing import Any

import msgspec
from aiohttp import ClientError

from hexhub import __version__
from hexhub.domain.auth import oauth_clients
from hexhub.errors import BadRequest
from hexhub.formats.text.control_characters import has_controls
from hexhub.http.call import Call
from hexhub.runtime.outbound import http_client
from hexhub.schema import OauthClient

SIZE_MAX = 16 * 1024
ASK_S = 5.0


async def find(call: Call, address: str, redirect_uri: str) -> OauthClient:
    """Fetch the client's metadata and check that it lists the redirect URI. Raises BadRequest."""
    if not call.hub.access_settings.client_documents:
        raise BadRequest(
            "Client metadata documents are disabled. Ask an administrator to add the application."
        )
    document = await _document(address, call.hub.access_settings.ca_file)
    uris = document.get("redirect_uris")
    listed = [each for each in uris if isinstance(each, str)] if isinstance(uris, list) else []
    if document.get("client_id") != address or not any(
        oauth_clients.same_redirect(each, redirect_uri) for each in listed
    ):
        raise BadRequest(
            "The client metadata document does not match the client ID or redirect URI."
        )
    name = document.get("client_name")
    named = name if isinstance(name, str) and name.strip() and not has_controls(name) else ""
    return oauth_clients.from_metadata_url(address, named[:100], [redirect_uri])


async def _document(address: str, ca_file: Path | None = None) -> dict[str, Any]:
    client = http_client.Client(
        user_agent=f"HexHub/{__version__} (applications)",
        time_s=ASK_S,
        allowed=http_client.is_public,
        ports=(443,),
        proxy_https_only=True,
        ca_file=ca_file,
    )
    try:
        status, body = await client.get(address, SIZE_MAX)
        value = msgspec.json.decode(body) if status == 200 else None
    except (
        *(ClientError, OSError, ValueError, msgspec.DecodeError),
        *(http_client.NotAllowed, http_client.TooLarge),
    ):
        value = None
    finally:
        await client.close()
    if not isinstance(value, dict):
        raise BadRequest("The client ID URL did not return a valid client metadata document.")
    return value
