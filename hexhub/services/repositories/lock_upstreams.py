"""Infers which releases of a rebar.lock, which names no repositories, come from a named upstream."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace
from typing import TYPE_CHECKING

from hexhub.domain.catalog import packages
from hexhub.domain.rules.known_package import State
from hexhub.errors import HubError
from hexhub.formats.dependencies.lockfile import LockedRelease
from hexhub.mirror.releases.release_status import REFRESH_AFTER
from hexhub.schema import PUBLIC, Package

if TYPE_CHECKING:
    from cluster import Store
    from hexhub.mirror.mirror import Mirror
    from hexhub.mirror.named_upstreams import OpenUpstream


async def infer(
    store: Store,
    releases: Sequence[LockedRelease],
    upstreams: Sequence[OpenUpstream],
    public: Mirror | None,
) -> list[LockedRelease]:
    """Return the releases, with those of the `upstreams` moved out of the public repository.

    Only upstreams that are known to have a package are queried for it.
    """
    await asyncio.gather(*(_refresh_names(each.mirror) for each in upstreams))
    candidates: dict[LockedRelease, list[Mirror]] = {}
    for locked in releases:
        await asyncio.sleep(0)
        if locked.repository == PUBLIC and (
            mirrors := [each.mirror for each in upstreams if await each.has_package(locked.name)]
        ):
            candidates[locked] = mirrors
    names = await asyncio.gather(*(_select(store, public, *each) for each in candidates.items()))
    found = dict(zip(candidates, names, strict=True))
    return [replace(each, repository=found[each]) if each in found else each for each in releases]


async def _refresh_names(mirror: Mirror) -> None:
    """The list of an idle upstream is not polled, so it can lack a package for any time."""
    with suppress(HubError, TimeoutError):
        async with asyncio.timeout(mirror.upstream.settings.wait_s):
            since = mirror.now() - REFRESH_AFTER
            await mirror.cache.look_up("names", mirror.verified.listing, since)


async def _select(
    store: Store, public: Mirror | None, locked: LockedRelease, mirrors: list[Mirror]
) -> str:
    """Match by checksum, then by name unless the public repository may have the release.

    The public repository wins a tie, so that a vendor's copy cannot hide its advisories. Matching
    by name lets the check report a wrong checksum, a removed release or the vendor's outage.
    """
    name, version = locked.name, locked.version
    with store.view() as view:
        may_be_public = view.get(Package, PUBLIC, name) is not None
        hosted = packages.get_release(view, PUBLIC, name, version)
    if hosted is not None and _matches(locked, hosted.outer_checksum):
        return PUBLIC
    if public is not None:
        status = await public.releases.lookup(name, version, locked.checksum)
        if status.release is not None and _matches(locked, status.release.outer_checksum):
            return PUBLIC
        if status.state is State.UNDETERMINED and status.known.entry is None:
            may_be_public = may_be_public or not await public.names.is_unlisted(name)
        else:
            may_be_public = may_be_public or status.state is not State.ABSENT
    if not may_be_public and len(mirrors) == 1:
        return mirrors[0].upstream.name
    possible = []
    for mirror in mirrors:
        status = await mirror.releases.lookup(name, version, locked.checksum)
        if status.release is not None and _matches(locked, status.release.outer_checksum):
            return mirror.upstream.name
        if status.state is not State.ABSENT:
            possible.append(mirror)
    return PUBLIC if may_be_public else (possible or mirrors)[0].upstream.name


def _matches(locked: LockedRelease, checksum: bytes | None) -> bool:
    return checksum is not None and locked.checksum in (None, checksum.hex())
