"""Refuses a blocked or removed package in a way that replaces the client's cached copy.

After any error status, mix uses its cached registry entry, and rebar3 its cached tarball. Both would
install the release and succeed. Every other client receives the error.
"""

from __future__ import annotations

import io
import tarfile
from functools import cache
from itertools import chain

from aiohttp.web import Response, StreamResponse

from hexhub.errors import NotFound, RefusedByRule
from hexhub.formats.repository import registry as wire, resource_path
from hexhub.http import client_workarounds, responses
from hexhub.http.call import Call
from hexhub.repositories import signing
from hexhub.schema import EXPIRY_REASON, PUBLIC, Removed
from hexhub.sites import repo_mirror
from hexhub.sites.shared.content import archives

HEADERS = {"Content-Type": repo_mirror.OCTETS, "Cache-Control": "no-store"}


async def replace_cached_copy(call: Call, error: NotFound | RefusedByRule) -> StreamResponse | None:
    """Return the response for an authorized caller, or None if the error is sufficient."""
    if (wanted := _cached_resource(call)) is None:
        return None
    if isinstance(error, NotFound):
        if not await _was_removed(call, wanted):
            return None
        call.message = responses.quoted_message(f"{wanted.name} was removed from the repository")
    call.cache_terms = None
    if wanted.version:  # rebar3 overwrites its copy, and fails to unpack it
        return Response(body=_invalid_tarball(), headers=HEADERS | {"ETag": '"blocked"'})
    entry = wire.encode_package(wire.RegistryPackage(wanted.name, archives.repository(call)))
    signed = signing.sign(entry, call.hub.keys.registry.private)
    return Response(body=signed.body, headers=HEADERS | {"ETag": signed.etag})


@cache
def _invalid_tarball() -> bytes:
    """rebar3 prints no response header, but it prints an unknown format version."""
    text, buffer = b"BLOCKED BY THE HUB", io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w", format=tarfile.USTAR_FORMAT) as archive:
        for name in ("VERSION", "CHECKSUM", "metadata.config", "contents.tar.gz"):
            member = tarfile.TarInfo(name)
            member.size = len(text)
            archive.addfile(member, io.BytesIO(text))
    return buffer.getvalue()


def _cached_resource(call: Call) -> resource_path.Resource | None:
    pattern, agent = call.route.pattern, call.user_agent
    if pattern.endswith("/packages/{name}") and client_workarounds.is_hex(agent):
        # Not every version of Hex makes this request conditional.
        is_relayed = call.hub.upstreams.mirror(archives.repository(call)) is not None
        if pattern.startswith("/repo/") or not is_relayed:
            return resource_path.parse(f"packages/{call.path['name']}")
    is_cached = client_workarounds.is_rebar3(agent) and "If-None-Match" in call.request.headers
    if pattern.endswith("/tarballs/{file}") and is_cached:
        return resource_path.parse(f"tarballs/{call.path['file']}")
    return None


async def _was_removed(call: Call, wanted: resource_path.Resource) -> bool:
    repository = archives.repository(call)
    if repository != PUBLIC or archives.may_read_hosted(call):
        with call.hub.store.view() as view:
            rows = chain(
                view.scan(Removed, repository, wanted.name, ""),
                view.scan(Removed, repository, wanted.name, *filter(None, [wanted.version])),
            )
            if any(row.reason != EXPIRY_REASON for row in rows):
                return True
    if (mirror := call.hub.upstreams.mirror(repository)) is None:
        return False
    removed = (await mirror.releases.cached_package(wanted.name)).removed
    return wanted.version in removed if wanted.version else bool(removed)
