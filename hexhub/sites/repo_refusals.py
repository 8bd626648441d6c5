"""Encodes a refusal for each client, so that it replaces a cached copy if necessary.

After any error status, mix uses its cached registry entry, and rebar3 its cached tarball. Both would
install the release and succeed. Every other client receives the error.
"""

from __future__ import annotations

import asyncio
import io
import tarfile
from functools import cache

from aiohttp.web import Response, StreamResponse

from hexhub.errors import HubError, SsoRequired
from hexhub.formats.repository import registry as wire, resource_path
from hexhub.http import client_workarounds, responses
from hexhub.http.call import Call
from hexhub.services.repositories import signing
from hexhub.sites import repo_mirror
from hexhub.sites.shared.content import archives
from hexhub.sites.shared.content.refusals import Refusal

HEADERS = {"Content-Type": repo_mirror.OCTETS, "Cache-Control": "no-store"}
TARBALL_HEADERS = HEADERS | {"ETag": '"blocked"'}


async def encode(
    call: Call, wanted: resource_path.Resource, refusal: Refusal, error: HubError
) -> StreamResponse:
    """Return the error, or a file that the client cannot install."""
    if not (refusal.forbids_cached_copy and _accepts_replacement(call, wanted)):
        return responses.error_text(call, error)
    if wanted.version:  # rebar3 overwrites its copy, and fails to unpack it
        return Response(body=_invalid_tarball(b"BLOCKED BY THE HUB"), headers=TARBALL_HEADERS)
    entry = wire.encode_package(wire.RegistryPackage(wanted.name, archives.repository(call)))
    signed = await asyncio.to_thread(signing.sign, entry, call.hub.keys.registry.private)
    return Response(body=signed.body, headers=HEADERS | {"ETag": signed.etag})


def encode_sso_refusal(call: Call, error: SsoRequired) -> Response:
    """Return the error, or for rebar3 a tarball that names it. No package is looked up."""
    call.refusal = "sso_required"
    call.metrics.refusals.labels(call.refusal).inc()
    is_tarball = call.route.pattern.endswith("/tarballs/{file}")
    if not (is_tarball and client_workarounds.is_rebar3(call.user_agent)):
        return responses.error_text(call, error)
    return Response(body=_invalid_tarball(b"SIGN IN TO THE HUB WITH SSO"), headers=TARBALL_HEADERS)


def announce(call: Call, response: StreamResponse, denials: str) -> None:
    """Add a line to mix's output, which would otherwise show only an unknown version, or nothing."""
    suffix = ", but mix can still install a cached copy" if _is_relayed(call) else ""
    responses.prepend_message(call, denials + suffix)
    # A shared cache would pass the header to the versions of Hex that crash on it.
    response.headers["Cache-Control"] = f"private, {repo_mirror.REVALIDATE}"


def _accepts_replacement(call: Call, wanted: resource_path.Resource) -> bool:
    """`If-None-Match` does not identify a client with a copy, because caching proxies remove it."""
    if wanted.version:
        return client_workarounds.is_rebar3(call.user_agent)
    return client_workarounds.is_hex(call.user_agent) and not _is_relayed(call)


def _is_relayed(call: Call) -> bool:
    """Whether the client expects the upstream's signature."""
    has_mirror = call.hub.upstreams.mirror(archives.repository(call)) is not None
    return has_mirror and not call.route.pattern.startswith("/repo/")


@cache
def _invalid_tarball(text: bytes) -> bytes:
    """rebar3 prints no response header, but it prints an unknown format version of up to 32 bytes."""
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w", format=tarfile.USTAR_FORMAT) as archive:
        for name in ("VERSION", "CHECKSUM", "metadata.config", "contents.tar.gz"):
            member = tarfile.TarInfo(name)
            member.size = len(text)
            archive.addfile(member, io.BytesIO(text))
    return buffer.getvalue()
