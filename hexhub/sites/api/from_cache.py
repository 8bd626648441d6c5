"""Builds API responses from the mirror's cache, for when the upstream's API cannot respond.

They list the releases of `/repo`, and omit what only the upstream knows. Building one sends no
request, and counts as no use.
"""

from __future__ import annotations

import asyncio
from contextlib import suppress
from dataclasses import dataclass
from datetime import datetime

import msgspec

from hexhub.actions.catalog import cached_metadata, cached_search
from hexhub.domain.catalog import snippets
from hexhub.domain.rules.known_package import KnownPackage
from hexhub.errors import HubError, Malformed, NotFound
from hexhub.formats.packages.tar_stream import read_tar
from hexhub.formats.packages.version import is_stable, sort_key
from hexhub.formats.repository import resource_path
from hexhub.formats.repository.registry import RegistryRelease
from hexhub.formats.terms.erlang_text import parse_config
from hexhub.hub import Hub
from hexhub.mirror.cache.totals import CachedPackage
from hexhub.mirror.mirror import Mirror
from hexhub.mirror.releases.upstream_rows import to_release_row
from hexhub.runtime.task_runner import for_each
from hexhub.schema import PUBLIC, CachedFile
from hexhub.services.search import Query
from hexhub.sites.api import render
from hexhub.sites.api.render import Object

CONCURRENCY = 16
DESCRIPTIONS_WAIT_S = 0.7
REGISTRY_FIELDS = ("retirement", "retirements", "requirements", "latest_stable_version")
"""Fields whose empty value is a fact of the registry."""


@dataclass(frozen=True, slots=True)
class _Listed:
    """Releases from the newest to the oldest, and the cached tarball that describes the package."""

    releases: list[RegistryRelease]
    tarball: CachedFile


class _Stored(msgspec.Struct):
    """The facts of the registry in the upstream's response about a package or a release."""

    version: str = ""
    retirement: object = None
    releases: list[_Stored] = []
    retirements: dict[str, object] = {}


async def _known(mirror: Mirror, name: str) -> KnownPackage:
    with suppress(HubError):
        if resource_path.parse(resource_path.entry_path(name)):
            return await mirror.releases.cached_package(name)
    return KnownPackage(name)


async def is_current(
    mirror: Mirror, name: str, version: str | None, stored: object, at: datetime
) -> bool:
    """Whether a response from `at` is newer than the cached entry, and has all of its facts."""
    known = await _known(mirror, name)
    if known.entry is None and not known.removed:
        return True
    try:
        found = msgspec.convert(stored, _Stored)
    except msgspec.ValidationError:
        return False
    retired = {each.version: each.version in found.retirements for each in found.releases}
    retired = {version: bool(found.retirement)} if version else retired
    ours = (each for each in known.releases.values() if version in (None, each.version))
    return (
        (known.as_of is None or (known.as_of < at and not mirror.upstream.settings.offline))
        and retired.keys().isdisjoint(known.removed)
        and all(e.version in retired and retired[e.version] >= bool(e.retired) for e in ours)
    )


async def update(
    hub: Hub, mirror: Mirror, name: str, version: str | None, stored: Object
) -> Object:
    """Apply the cached entry to a stored response. Raises NotFound after a removal."""
    known = await _known(mirror, name)
    if version in known.removed or (version and known.entry and version not in known.releases):
        raise NotFound
    if not known.releases:
        if known.removed and not _lists_others(stored, known):
            raise NotFound
        return stored
    if version is not None:
        retirement = to_release_row(name, known.releases[version], None, hub.now()).retirement
        return merge(stored, {"retirement": retirement and render.retirement(retirement)})
    releases = sorted(known.releases.values(), key=lambda e: sort_key(e.version), reverse=True)
    value = _package(hub, name, releases)
    return merge(stored, value | {"configs": _configs(name, name, value)})


def merge(stored: Object, built: Object) -> Object:
    """Apply a built response to a stored one, which retains the fields that only the upstream knows.

    The built one decides which releases exist and are retired. A value that it lacks for a release
    or in `meta`, as when a tarball is unreadable, never replaces a stored one.
    """
    merged = _fill_in(stored, built)
    merged |= {key: built[key] for key in REGISTRY_FIELDS if key in built}
    if "meta" in built:
        merged["meta"] = _fill_in(stored.get("meta"), built["meta"])
    if isinstance(new := built.get("releases"), list) and isinstance(
        old := stored.get("releases"), list
    ):
        by_version = {str(each.get("version")): each for each in old if isinstance(each, dict)}
        merged["releases"] = [_fill_in(by_version.get(each["version"]), each) for each in new]
    return merged


def _fill_in(stored: object, built: object) -> Object:
    """Combine two objects. An empty built value is only a default."""
    old, new = (each if isinstance(each, dict) else {} for each in (stored, built))
    return new | old | {key: value for key, value in new.items() if value}


def _lists_others(stored: Object, known: KnownPackage) -> bool:
    """Whether a response has a release that was not removed, as when only the entry was evicted."""
    with suppress(msgspec.ValidationError):
        found = msgspec.convert(stored, _Stored)
        return any(e.version and e.version not in known.removed for e in (found, *found.releases))
    return False


async def update_search(hub: Hub, mirror: Mirror, stored: list[Object]) -> list[Object]:
    """Apply the cached entries to an earlier search page, and omit removed packages."""
    found = []
    for each in stored:
        with suppress(NotFound):
            found.append(await update(hub, mirror, str(each["name"]), None, each))
    return found


def _configs(name: str, app: str, package: Object) -> object:
    latest = str(package["latest_stable_version"] or package["latest_version"])
    return snippets.configs(PUBLIC, name, app, latest)


async def _list(mirror: Mirror, name: str, version: str | None = None) -> _Listed | None:
    """Return the releases that `/repo` lists, or only one. None if none of them is cached."""
    known = await mirror.releases.cached_package(name)
    blocked = (await mirror.verdicts.of_package(known, download=False)).blocked
    offered, rows = await mirror.offline.installable(name), mirror.cached.servable_tarballs(name)
    listed = known.releases.keys() - blocked.keys()
    listed &= listed if offered is None else offered
    versions = sorted(listed if version is None else listed & {version}, key=sort_key, reverse=True)
    if not (cached := [each for each in versions if each in rows]):
        return None
    newest = next(filter(is_stable, cached), cached[0])
    return _Listed([known.releases[each] for each in versions], rows[newest])


async def find(hub: Hub, mirror: Mirror, name: str, version: str | None) -> Object | None:
    """Return a package or one of its releases; None if the cache lacks it or cannot be read."""
    with suppress(HubError):
        if (listed := await _list(mirror, name, version)) is None:
            return None
        if version is not None:
            return await release(hub, mirror, name, listed.releases[0], listed.tarball)
        metadata: dict[str, object] = {}
        with suppress(HubError):
            metadata = await _read_metadata(mirror, listed.tarball)
        links = metadata.get("links")
        value = _package(hub, name, listed.releases)
        return value | {
            "configs": _configs(name, _text(metadata, "app") or name, value),
            "meta": {
                "description": _text(metadata, "description") or "",
                "licenses": _texts(metadata, "licenses"),
                "links": {
                    k: url for k, url in links.items() if isinstance(k, str) and _is_web_url(url)
                }
                if isinstance(links, dict)
                else {},
            },
        }
    return None


async def release(
    hub: Hub, mirror: Mirror, name: str, listed: RegistryRelease, row: CachedFile
) -> Object:
    """Render a release with the metadata of its tarball. Raises Unavailable."""
    metadata, shown = (
        await _read_metadata(mirror, row),
        to_release_row(name, listed, None, hub.now()),
    )
    app = _text(metadata, "app") or name
    return {
        "version": listed.version,
        "checksum": row.checksum.hex(),
        "inserted_at": listed.published_at,
        "retirement": shown.retirement and render.retirement(shown.retirement),
        "requirements": {
            each.package: {
                "app": each.app,
                "requirement": each.requirement,
                "optional": each.optional,
            }
            for each in shown.requirements
        },
        "configs": snippets.configs(PUBLIC, name, app, listed.version),
        "meta": {
            "app": app,
            "build_tools": _texts(metadata, "build_tools"),
            "elixir": _text(metadata, "elixir"),
        },
    }


async def search(hub: Hub, mirror: Mirror, text: str, start: int, count: int) -> list[Object]:
    """Return a range of the packages whose names match, best first."""
    names = (await cached_search.match_names(hub, Query.parse(text)))[start : start + count]
    found: dict[str, _Listed] = {}

    async def add(name: str) -> None:
        with suppress(HubError):
            if listed := await _list(mirror, name):
                found[name] = listed

    await for_each(names, add, CONCURRENCY)
    rows = ((name, each.tarball) for name, each in found.items())
    tarballs = [
        CachedPackage(name, "", row.fetched_at, row.checksum, row.size) for name, row in rows
    ]
    known = await cached_metadata.load(hub, tarballs, DESCRIPTIONS_WAIT_S)

    def entry(name: str) -> Object:
        read = known.get(name, cached_metadata.CachedMetadata())
        meta = {"description": read.description, "licenses": list(read.licenses), "links": {}}
        return _package(hub, name, found[name].releases) | {"meta": meta}

    return [entry(name) for name in names if name in found]


def _package(hub: Hub, name: str, releases: list[RegistryRelease]) -> Object:
    versions = [each.version for each in releases]
    retired = (to_release_row(name, each, None, hub.now()) for each in releases if each.retired)
    return {
        "name": name,
        "repository": PUBLIC,
        "url": render.package_url(hub, PUBLIC, name),
        "html_url": render.package_html_url(hub, PUBLIC, name),
        "latest_version": versions[0],
        "latest_stable_version": next(filter(is_stable, versions), None),
        "releases": [{"version": one.version, "inserted_at": one.published_at} for one in releases],
        "retirements": {
            each.version: render.retirement(each.retirement) for each in retired if each.retirement
        },
        "downloads": {},
    }


async def _read_metadata(mirror: Mirror, row: CachedFile) -> dict[str, object]:
    return await asyncio.to_thread(_parse_metadata, await mirror.verified.read(row))


def _parse_metadata(tarball: bytes) -> dict[str, object]:
    """Clients accept more than publishing does, so an invalid string only loses its own field."""
    with suppress(Malformed):
        for header, data in read_tar([tarball]):
            if header.name == "metadata.config":
                return parse_config(b"".join(data))
    return {}


def _text(metadata: dict[str, object], key: str) -> str | None:
    return value if isinstance(value := metadata.get(key), str) else None


def _texts(metadata: dict[str, object], key: str) -> list[str]:
    values = value if isinstance(value := metadata.get(key), list) else [value]
    return [each for each in values if isinstance(each, str)]


def _is_web_url(url: object) -> bool:
    return isinstance(url, str) and url.startswith(("https://", "http://"))
