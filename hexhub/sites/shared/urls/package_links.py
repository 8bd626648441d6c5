"""Rewrites links to hex.pm and hexdocs.pm that refer to packages on this hub.

Following such a link would disclose a private name, or open an unrelated package of the same name.

All readers of a page share one cached response. The result therefore depends only on the page's own
repository and the public one, which all of those readers can see. A key for named packages sees less
of that repository, and never shares a cached response.
"""

from __future__ import annotations

import asyncio
import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from functools import partial
from typing import TypeVar
from urllib.parse import quote

import msgspec

from hexhub.derived import change_counters
from hexhub.domain.accounts import viewers
from hexhub.domain.accounts.viewers import Viewer
from hexhub.domain.rules.package_sources import PackageSource
from hexhub.http.call import Call
from hexhub.schema import PUBLIC, Package, Release
from hexhub.sites.shared.urls import docs_urls
from hexhub.sites.shared.urls.docs_urls import DocsTarget

T = TypeVar("T")

ON_LOOP_MAX = 128 * 1024
"""Larger files are processed on a thread."""
TRACKED_NAMES_MAX = 32
"""A page that links to more packages is invalidated by any change to their repositories."""
LOOKUP_BATCH = 200

_URL = (
    rb"https?://(?:(?P<subdomain>[\w-]{1,255}+)\.)?"
    rb"(?P<site>hexdocs\.pm|hexorgs\.pm|hex\.pm/packages|hex\.pm/preview)"
    rb"""(?P<path>/[^"'?#\s()<>]*+)?(?=["'?#)>\s])"""
)
HTML = re.compile(rb"""(?P<prefix>href=["'])""" + _URL)
MARKDOWN = re.compile(rb"(?P<prefix>\]\(|\]: |<)" + _URL)
_NAME = re.compile(r"[A-Za-z0-9_]{1,255}")


@dataclass(frozen=True, slots=True)
class _Target:
    package_url: str
    docs_url: str


def package(call: Call, place: DocsTarget) -> str:
    """Return the URL of the package's page."""
    path = place.name if place.repository == PUBLIC else f"{place.repository}/{place.name}"
    return f"{call.hub.url}/packages/{quote(path, safe=docs_urls.SAFE)}"


async def offload(call: Call, size: int, work: Callable[[], T]) -> T:
    """Run `work`, on a thread if its input is large."""
    if size <= ON_LOOP_MAX:
        return work()
    return await asyncio.get_running_loop().run_in_executor(call.hub.files.unpacking, work)


async def rewrite(
    call: Call, viewer: Viewer, release: Release, page: bytes, syntax: re.Pattern[bytes]
) -> tuple[bytes, str]:
    """Point a page's hex.pm and hexdocs.pm links at this hub, for packages hosted here.

    Returns the rewritten page, and a description of the link targets for its ETag.
    Adds the linked packages to the call's cache terms.
    """

    def linked_names() -> list[str]:
        links = syntax.finditer(page)
        return sorted({name for link in links for name, _ in _readings(link, release.repository)})

    targets = await _resolve(call, viewer, release, await offload(call, len(page), linked_names))
    if targets:
        replace = partial(_replace, release.repository, targets)
        page = await offload(call, len(page), partial(syntax.sub, replace, page))
    return page, " ".join(f"{name}={target.docs_url}" for name, target in targets.items())


async def rewrite_markdown(call: Call, viewer: Viewer, release: Release, text: str) -> str:
    """Return Markdown whose hex.pm and hexdocs.pm links to hosted packages point at this hub."""
    page, _ = await rewrite(call, viewer, release, text.encode(), MARKDOWN)
    return page.decode()


def _readings(link: re.Match[bytes], repository: str) -> list[tuple[str, str]]:
    """Return the possible (package name, remaining path) pairs of a link, most specific first."""
    subdomain = (link["subdomain"] or b"").decode().replace("-", "_")
    path = (link["path"] or b"").decode("latin-1").removeprefix("/")
    if link["site"] == b"hexorgs.pm":
        paths = [path] if subdomain == repository else []
    elif link["site"] != b"hexdocs.pm":
        paths = [path.removeprefix(f"{repository}/"), path]
    elif subdomain in ("", "www"):
        paths = [path]
    elif subdomain == repository:  # hex.pm's URL for an organization's documentation
        paths = [path, f"{subdomain}/{path}"]
    else:
        paths = [f"{subdomain}/{path}"]
    parts = (each.partition("/") for each in paths)
    return [(name, rest) for name, _, rest in parts if _NAME.fullmatch(name)]


def _replace(repository: str, targets: Mapping[str, _Target], link: re.Match[bytes]) -> bytes:
    for name, rest in _readings(link, repository):
        if (target := targets.get(name)) is None:
            continue
        if link["site"] in (b"hexdocs.pm", b"hexorgs.pm"):
            base = target.docs_url
        else:
            base = target.package_url + ("/" if rest else "")
            if rest and link["site"] == b"hex.pm/preview":
                version, _, file = rest.partition("/show")
                rest = f"{version.rstrip('/')}/files{file}"
        return b"".join((link["prefix"], base.encode(), rest.encode("latin-1")))
    return link[0]


async def _resolve(
    call: Call, viewer: Viewer, release: Release, names: list[str]
) -> dict[str, _Target]:
    """Map the linked names to the packages on this hub that the viewer may see."""
    visible = tuple(dict.fromkeys((release.repository, PUBLIC)))
    # ExDoc links to the OTP application, whose name can differ from the package's.
    declared = {name: each for each in release.requirements for name in (each.package, each.app)}
    _track(call, visible, [declared[name].package if name in declared else name for name in names])

    def locate(name: str) -> DocsTarget | None:
        if name in (release.package, release.app):
            return DocsTarget(release.repository, release.package, None)
        repositories = visible
        if (requirement := declared.get(name)) is not None:
            name = requirement.package
            repositories = tuple(each for each in visible if each == requirement.repository)
            if PUBLIC not in (release.repository, requirement.repository):
                # No lookup: the name stays private even if the dependency has been removed.
                valid = _NAME.fullmatch(name) and _NAME.fullmatch(requirement.repository)
                return DocsTarget(requirement.repository, name, None) if valid else None
        with call.hub.store.view() as view:
            for repository in repositories:
                if repository != PUBLIC and not viewers.may_see(view, viewer, repository, name):
                    continue
                exists = view.get(Package, repository, name) is not None
                if exists and call.hub.source_of(repository, name) is PackageSource.HOSTED:
                    return DocsTarget(repository, name, None)
        return None

    targets = {}
    for count, name in enumerate(names, start=1):
        if (place := locate(name)) is not None:
            # Always the hub's host: it has the session, and redirects to DOCS_HOST.
            path = docs_urls.base_path(call, place.repository, place.name, here=True)
            targets[name] = _Target(package(call, place), call.hub.url + path)
        if count % LOOKUP_BATCH == 0:
            await asyncio.sleep(0)
    return targets


def _track(call: Call, repositories: tuple[str, ...], names: list[str]) -> None:
    """Invalidate the cached response when one of these packages is published, moved or removed."""
    if (terms := call.cache_terms) is None:
        return
    tracked = names if len(names) <= TRACKED_NAMES_MAX else [""]
    stamp = call.hub.topics.counters.stamp(
        change_counters.slot_for(repository, name)
        for repository in repositories
        for name in tracked
    )
    merged = tuple(dict.fromkeys(terms.stamp + stamp))
    call.cache_terms = msgspec.structs.replace(terms, stamp=merged)
