"""OAuth clients: registration, lookup, and validation of grants, scopes and redirect URIs."""

from __future__ import annotations

import hmac
import re
from collections.abc import Iterable, Mapping
from datetime import datetime
from urllib.parse import urlsplit

import msgspec

from cluster import Transaction, View
from hexhub.domain.accounts import scopes, sessions
from hexhub.domain.core import audit, validation
from hexhub.domain.core.audit import Origin
from hexhub.errors import NotFound, OauthRefused
from hexhub.schema import OauthClient, Session

DEVICE = "urn:ietf:params:oauth:grant-type:device_code"
REFRESH = "refresh_token"
KEY = "client_credentials"
CODE = "authorization_code"
GRANTS = (DEVICE, REFRESH, KEY, CODE)
# The grants of CI jobs, which are not registered clients.
TOKEN_EXCHANGE = "urn:ietf:params:oauth:grant-type:token-exchange"
JWT_BEARER = "urn:ietf:params:oauth:grant-type:jwt-bearer"

SCOPES = ("api", "api:read", "api:write", "repositories", scopes.ASSISTANT)

UUID = re.compile(r"[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}")

HEX_CLIENT_ID = "78ea6566-89fd-481e-a1d6-7d9d78eacca8"

SEEDED: Mapping[str, OauthClient] = {
    client.client_id: client
    for client in (
        OauthClient(
            client_id=HEX_CLIENT_ID,
            name="Hex CLI",
            grants=(DEVICE, REFRESH, KEY, CODE),
            scopes=("api", "api:read", "api:write", "repositories"),
        ),
        OauthClient(
            client_id="877731e8-cb88-45e1-9b84-9214de7da421",
            name="Gleam",
            grants=(DEVICE, REFRESH),
            scopes=("api:read", "api:write"),
        ),
        OauthClient(
            client_id="b9721cf5-be2f-4a65-bfa5-141698b4b9cf",
            name="rebar3",
            grants=(DEVICE, REFRESH, KEY),
            scopes=("api", "api:read", "api:write", "repositories"),
        ),
    )
}
"""Built-in clients, whose IDs are compiled into the build tools. A stored row takes precedence."""

CLI = OauthClient(
    client_id=scopes.CLI_CLIENT_ID,
    name="HexHub CLI",
    grants=(DEVICE, REFRESH),
    scopes=scopes.ADMIN_SCOPES,
)
"""The client of `hexhub login`. A stored row cannot replace it."""

SETUP = OauthClient(
    client_id="c41f6a52-7d08-4e3b-b6a9-2f95d0e8a713",
    name="HexHub setup",
    grants=(DEVICE,),
    scopes=("api:read", "repositories"),
)
"""The client of `hexhub-setup`, which receives an API key. A stored row cannot replace it."""

LOCAL_MCP = OauthClient(
    client_id="5d0c7f0e-3b6a-4c59-9a41-8e2f6b1d7c34",
    name="Local MCP client",
    grants=(CODE, REFRESH),
    scopes=(scopes.ASSISTANT,),
)
"""Shared by all dynamically registered clients. Its codes are sent only to loopback URIs."""
MCP_OAUTH_PATH = "/mcp/oauth"
"""The MCP endpoint that rejects anonymous requests. Clients start OAuth only after a 401."""

# Not `urlsplit`: it disagrees with browsers about the host in `http://a.example\@localhost`.
_LOOPBACK = re.compile(
    r"(https?://(?:localhost|127\.0\.0\.1|\[::1\]))(?::[0-9]{1,5})?([/?][^#]{0,2000})?"
)


def from_metadata_url(
    address: str, name: str = "", redirect_uris: Iterable[str] = ()
) -> OauthClient:
    """Build a client whose ID is the URL of its client ID metadata document."""
    return OauthClient(
        client_id=address,
        name=name or address,
        grants=(CODE, REFRESH),
        redirect_uris=tuple(redirect_uris),
        scopes=(scopes.ASSISTANT,),
    )


def get_client(view: View, client_id: object) -> OauthClient | None:
    """Return a client by ID, or None. A client identified by URL gets only the MCP scope."""
    if isinstance(client_id, str) and client_id.startswith("https://") and len(client_id) <= 500:
        return from_metadata_url(client_id)
    if not isinstance(client_id, str) or not UUID.fullmatch(client_id.lower()):
        return None
    client_id = client_id.lower()
    for client in (LOCAL_MCP, CLI, SETUP):
        if client_id == client.client_id:
            return client
    return view.get(OauthClient, client_id) or SEEDED.get(client_id)


def find(view: View, client_id: object) -> OauthClient:
    """The client of this id. Raises OauthRefused."""
    if not isinstance(client_id, str) or not client_id:
        raise OauthRefused("invalid_client", "Missing client_id")
    client = get_client(view, client_id)
    if client is None:
        raise OauthRefused("invalid_client", "Invalid client")
    return client


def require_grant(client: OauthClient, grant: str) -> None:
    """Raise OauthRefused unless this client may use a grant."""
    if grant not in client.grants:
        raise OauthRefused("unauthorized_client", "Client not authorized for this grant type")


def require_scopes(client: OauthClient, scopes: Iterable[str]) -> None:
    """Raise OauthRefused unless this client may ask for these scopes."""
    if not all(_covers(client.scopes, scope) for scope in scopes):
        raise OauthRefused("invalid_scope", "Invalid scope")


def _covers(allowed: Iterable[str], scope: str) -> bool:
    """Whether a scope is allowed, directly or as part of `repositories` or `api`."""
    if scope in allowed:
        return True
    if scope.startswith("repository:") and len(scope) > len("repository:"):
        return "repositories" in allowed
    return scope in ("api:read", "api:write") and "api" in allowed


def require_secret(client: OauthClient, given_hash: str | None) -> None:
    """Raise OauthRefused when a confidential client does not send its secret."""
    if client.secret_hash is None:
        return
    if given_hash is None or not hmac.compare_digest(client.secret_hash, given_hash):
        raise OauthRefused("invalid_client", "Invalid client credentials")


def has_redirect(client: OauthClient, uri: object) -> bool:
    """Whether this is a valid redirect URI of the client.

    It must equal one of the client's. A `*` in those matches one label of the host, with https
    only.
    """
    if not isinstance(uri, str) or not uri.isascii() or not uri.isprintable() or " " in uri:
        return False
    if client.client_id == LOCAL_MCP.client_id:
        return _LOOPBACK.fullmatch(uri) is not None
    return any(
        _matches(own, uri) if "*" in own else same_redirect(own, uri)
        for own in client.redirect_uris
    )


def same_redirect(registered: str, requested: str) -> bool:
    """Compare redirect URIs, ignoring the port on loopback hosts (RFC 8252, section 7.3)."""
    first, second = _LOOPBACK.fullmatch(registered), _LOOPBACK.fullmatch(requested)
    return first.groups() == second.groups() if first and second else registered == requested


def _matches(pattern: str, uri: str) -> bool:
    try:
        wanted, given = urlsplit(pattern), urlsplit(uri)
        host = given.hostname or ""
    except ValueError:
        return False
    own = wanted.hostname or ""
    if wanted.scheme != "https" or own.count("*") != 1 or "*" not in own.split("."):
        return False
    expected = re.escape(wanted.netloc).replace(r"\*", r"[a-z0-9\-]+")
    return (
        given.scheme == "https"
        and re.fullmatch(expected, given.netloc) is not None
        and "*" not in host
        and given._replace(netloc="") == wanted._replace(netloc="")
    )


def list_all(view: View) -> list[OauthClient]:
    """Return the built-in clients, then the registered clients by name."""
    registered = {client.client_id: client for client in view.scan(OauthClient)}
    own = [registered.pop(client_id, client) for client_id, client in SEEDED.items()]
    return own + sorted(registered.values(), key=lambda client: client.name)


def check(client: OauthClient) -> None:
    """Raise Invalid for an unsafe client (fields `redirect_uris`, `scopes`)."""
    unknown = [scope for scope in client.scopes if scope not in SCOPES]
    validation.check(
        {
            "scopes": f"must be one or more of {' '.join(SCOPES)}"
            if unknown or not client.scopes
            else None,
            "redirect_uris": None
            if client.redirect_uris and all(map(_may_be_redirect, client.redirect_uris))
            else "must be https, or http on localhost, without a fragment",
        }
    )


def _may_be_redirect(uri: str) -> bool:
    try:
        parts = urlsplit(uri)
        host = parts.hostname
    except ValueError:
        return False
    plain = uri.isascii() and uri.isprintable() and " " not in uri and not parts.fragment
    if parts.scheme == "http":
        return plain and host in ("localhost", "127.0.0.1", "::1")
    return plain and parts.scheme == "https" and bool(host) and parts.username is None


def put(tx: Transaction, origin: Origin, client: OauthClient, now: datetime) -> None:
    """Create or replace a client."""
    tx.put(msgspec.structs.replace(client, created_by=origin.creator, created_at=now))
    audit.record(tx, origin, "client.put", _params(client), now)


def sessions_of(view: View, client_id: str) -> list[Session]:
    """Return the sessions of a registered client. Raises NotFound. This reads every session."""
    client = view.get(OauthClient, client_id.lower())
    if client is None:
        raise NotFound
    return [session for session in view.scan(Session) if session.client == client.client_id]


def terminate_sessions(tx: Transaction, found: list[Session]) -> None:
    """Delete one batch of a client's sessions."""
    for session in found:
        sessions.terminate(tx, session)


def remove(
    tx: Transaction, origin: Origin, client_id: str, now: datetime, *, terminated: int = 0
) -> int:
    """Delete a client and its remaining sessions. Raises NotFound.

    Returns the number of revoked sessions, including those `terminated` in earlier batches.
    """
    client, found = tx.get(OauthClient, client_id.lower()), sessions_of(tx, client_id)
    assert client is not None
    terminate_sessions(tx, found)
    tx.delete(client)
    count = terminated + len(found)
    audit.record(tx, origin, "client.remove", _params(client) | {"sessions": count}, now)
    return count


def _params(client: OauthClient) -> audit.Params:
    return {
        "client_id": client.client_id,
        "name": client.name,
        "redirect_uris": list(client.redirect_uris),
        "scopes": list(client.scopes),
    }
