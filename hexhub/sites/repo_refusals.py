"""Refuses a blocked or removed package in a way that replaces the client's cached copy.

After any error status, mix uses its cached registry entry, and rebar3 its cached tarball. Both would
install the release and succeed. Every other client receives the error.
"""

from __future__ import annotations

import asyncio
import io
import tarfile
from functools import cache
from itertools import chain

from aiohttp.web import Response, StreamResponse

from hexhub.errors import HubError, NotFound, RefusedByRule
from hexhub.formats.repository import registry as wire, resource_path
from hexhub.http import client_workarounds, responses
from hexhub.http.call import Call
from hexhub.repositories import signing
from hexhub.schema import EXPIRY_REASON, PUBLIC, Removed
from hexhub.sites import repo_mirror
from hexhub.sites.shared.content import archives

HEADERS = {"Content-Type": repo_mirror.OCTETS, "Cache-Control": "no-store"}


async def replace_cached_copy(call: Call, error: HubError) -> StreamResponse | None:
    """Return the response for an authorized caller, or None if the error is sufficient."""
    if (wanted := _cached_resource(call)) is None:
        return None
    if not isinstance(error, RefusedByRule):
        if (
            reason := await _find_reason(call, wanted, is_absent=isinstance(error, NotFound))
        ) is None:
            return None
        call.message = responses.quoted_message(f"{wanted.name} {reason}")
    call.cache_terms = None
    if wanted.version:  # rebar3 overwrites its copy, and fails to unpack it
        return Response(body=_invalid_tarball(), headers=HEADERS | {"ETag": '"blocked"'})
    entry = wire.encode_package(wire.RegistryPackage(wanted.name, archives.repository(call)))
    signed = await asyncio.to_thread(signing.sign, entry, call.hub.keys.registry.private)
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
    """`If-None-Match` does not identify a client with a copy, because caching proxies remove it."""
    pattern, agent = call.route.pattern, call.user_agent
    if pattern.endswith("/packages/{name}") and client_workarounds.is_hex(agent):
        is_relayed = call.hub.upstreams.mirror(archives.repository(call)) is not None
        if pattern.startswith("/repo/") or not is_relayed:
            return resource_path.parse(f"packages/{call.path['name']}")
    if pattern.endswith("/tarballs/{file}") and client_workarounds.is_rebar3(agent):
        return resource_path.parse(f"tarballs/{call.path['file']}")
    return None


async def _find_reason(
    call: Call, wanted: resource_path.Resource, *, is_absent: bool
) -> str | None:
    """A failed lookup precedes the rules. Without a reason, a client's copy may be the last one."""
    repository, name = archives.repository(call), wanted.name
    is_hosted = repository == PUBLIC and archives.is_hosted(call, name)
    if not is_hosted and _is_denied(call, wanted, is_absent=is_absent):
        if is_absent or wanted.version:
            return "is blocked by a deny rule"
        return "cannot be looked up now, and a deny rule may block its cached versions"
    if not is_absent:
        return None
    if await _was_removed(call, wanted):
        return "was removed from the repository"
    mirror = call.hub.upstreams.mirror(repository)
    if (
        mirror is not None
        and mirror.cached.get(f"packages/{name}")
        and mirror.names.withheld_among([name])
    ):
        return "is withheld, because its name is reserved or private"
    return None


def _is_denied(call: Call, wanted: resource_path.Resource, *, is_absent: bool) -> bool:
    rules = call.hub.registry.filtered.rules.for_repository(archives.repository(call))
    if wanted.version:
        rule = rules.decisive(wanted.name, wanted.version)
        return rule is not None and rule.kind == "deny"
    # The client's entry may list a denied version, and the hub has none to filter.
    denying = rules.denying_any_version(wanted.name)
    # In allowlist mode, an unknown name must remain a 404.
    return any(not is_absent or each.pattern.strip("*") for each in denying)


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
