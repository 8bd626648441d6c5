"""Resolves links to hex.pm and hexdocs.pm, for documentation, READMEs, changelogs and link lists.

For a hosted package, such a link would disclose a private name, or open an unrelated package of the
same name. For a mirrored one, it would fail behind an air gap. Resolving sends no upstream request.

All readers of a docs page share one cached response. The result therefore depends only on the page's
own repository and the public one, which all of those readers can see. A key for named packages sees
less of that repository, and never shares a cached response.
"""

from __future__ import annotations

import asyncio
import hashlib
import re
from collections.abc import Callable
from typing import TypeVar
from urllib.parse import quote

import msgspec
from markupsafe import Markup

from hexhub.derived import change_counters
from hexhub.domain.accounts import viewers
from hexhub.domain.accounts.viewers import Viewer
from hexhub.domain.rules.package_sources import PackageSource
from hexhub.http.call import Call
from hexhub.schema import PUBLIC, Package, Release
from hexhub.sites.shared.urls import docs_urls, hexpm_urls, upstream_targets
from hexhub.sites.shared.urls.docs_urls import DocsTarget
from hexhub.sites.shared.urls.hexpm_urls import Link

T = TypeVar("T")

ON_LOOP_MAX = 128 * 1024
"""Larger files are processed on a thread."""
TRACKED_NAMES_MAX = 32
"""A page that links to more packages is invalidated by any change to their repositories."""
LOOKUP_BATCH = 50

_URL = rf"""(?P<url>{hexpm_urls.PATTERN})(?:(?<==)|(?=["'?#)>\s]))""".encode()
HTML = re.compile(rb"""(?P<prefix>href=["']|data-engine-url=["'])""" + _URL)
MARKDOWN = re.compile(rb"(?P<prefix>\]\(|\]: |<)" + _URL)
SANITIZED_TAG = r'<a(?: (?:title|id|lang)="[^"]*+"){0,3}'
"""A link up to its `href`. The sanitizer leaves quotes in text, so code can contain `href="`."""
_SANITIZED = re.compile(f'(?P<prefix>{SANITIZED_TAG} href=")'.encode() + _URL)


class LinkResolver:
    """Resolves the links in a release's content for one reader, and updates the cache terms."""

    def __init__(self, call: Call, viewer: Viewer, release: Release) -> None:
        self._call, self._viewer, self._release = call, viewer, release
        self._repositories = tuple(dict.fromkeys((release.repository, PUBLIC)))
        # ExDoc links to the OTP application, whose name can differ from the package's.
        self._declared = {
            name: each for each in release.requirements for name in (each.package, each.app)
        }
        self._hosted: dict[str, DocsTarget | None] = {}
        self._mirrored: dict[DocsTarget, DocsTarget | None] = {}

    async def resolve(self, url: str) -> str:
        """Return the URL of the link's target on this hub, or else `url`."""
        if (query := hexpm_urls.search_query(url)) is not None:
            return f"{self._call.hub.url}/search?{query}"
        links = hexpm_urls.parse(url, self._release.repository)
        for link in links:
            if link.name not in self._hosted:
                self._hosted[link.name] = self._find_hosted(link.name)
            if (place := self._hosted[link.name]) is not None:
                return self._url(place, link)
        for link in links:
            if (found := await self._resolve_mirrored(link)) is not None:
                return found
        return url

    def _find_hosted(self, name: str) -> DocsTarget | None:
        hub, release, repositories = self._call.hub, self._release, self._repositories
        is_own = name in (release.package, release.app)
        if is_own:
            name = release.package
            if release.repository != PUBLIC:
                return DocsTarget(release.repository, name, None)
        elif (requirement := self._declared.get(name)) is not None:
            name = requirement.package
            repositories = tuple(each for each in repositories if each == requirement.repository)
            if PUBLIC not in (release.repository, requirement.repository):
                # No lookup: the name stays private even if the dependency has been removed.
                valid = all(map(hexpm_urls.is_name, (name, requirement.repository)))
                return DocsTarget(requirement.repository, name, None) if valid else None
        self._track(name if len(self._hosted) < TRACKED_NAMES_MAX else "")
        with hub.store.view() as view:
            for repository in repositories:
                if (
                    viewers.may_see(view, self._viewer, repository, name)
                    and view.get(Package, repository, name) is not None
                    and (is_own or hub.source_of(repository, name) is PackageSource.HOSTED)
                ):
                    return DocsTarget(repository, name, None)
        return None

    async def _resolve_mirrored(self, link: Link) -> str | None:
        call, requirement = self._call, self._declared.get(link.name)
        is_public = link.is_public and (requirement is None or requirement.repository == PUBLIC)
        if call.hub.mirror is None or not is_public:
            return None
        upstream_targets.limit_caching(call)
        place = DocsTarget(PUBLIC, requirement.package if requirement else link.name, None)
        if link.kind != "docs":
            # Another package's files need its tarball, which a rule or a missing sign-in can block.
            has_page = link.kind == "package" or place.name == self._release.package
            is_served = has_page and await upstream_targets.has_package(call, place.name)
            return self._url(place, link) if is_served else None
        if link.has_version_alias or not upstream_targets.may_read(call, self._viewer):
            return None
        place = DocsTarget(PUBLIC, place.name, link.version)
        if place not in self._mirrored:
            self._mirrored[place] = await upstream_targets.link_target(call, place)
        if (served := self._mirrored[place]) is None:
            return None
        return self._url(place, link if served == place else link.without_version())

    def _url(self, place: DocsTarget, link: Link) -> str:
        call, path = self._call, link.path
        if link.kind == "docs":
            # Always the hub's host: it has the session, and redirects to DOCS_HOST.
            base = call.hub.url + docs_urls.base_path(call, place.repository, place.name, here=True)
        else:
            base = package(call, place) + ("/" if path else "")
            if path and link.kind == "files":
                version, _, file = path.partition("/show")
                path = f"{version.rstrip('/')}/files{file}"
        return base + path + link.suffix

    def _track(self, name: str) -> None:
        """Invalidate the cached response when this package is published, moved or removed."""
        call = self._call
        if (terms := call.cache_terms) is not None:
            stamp = call.hub.topics.counters.stamp(
                change_counters.slot_for(repository, name) for repository in self._repositories
            )
            merged = tuple(dict.fromkeys(terms.stamp + stamp))
            call.cache_terms = msgspec.structs.replace(terms, stamp=merged)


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
) -> tuple[bytes, bytes]:
    """Resolve a page's links. Returns the page, and a digest of any changes for its ETag."""
    urls = await offload(
        call, len(page), lambda: dict.fromkeys(link["url"] for link in syntax.finditer(page))
    )
    resolver, targets, digest = LinkResolver(call, viewer, release), {}, hashlib.sha256()
    for count, url in enumerate(urls, start=1):
        resolved = await resolver.resolve(url.decode("utf-8", "surrogateescape"))
        if (target := resolved.encode("utf-8", "surrogateescape")) != url:
            targets[url] = target
            digest.update(b"%d %b " % (count, target))
        if count % LOOKUP_BATCH == 0:
            await asyncio.sleep(0)
    if not targets:
        return page, b""

    def replace(link: re.Match[bytes]) -> bytes:
        return link["prefix"] + targets.get(link["url"], link["url"])

    return await offload(call, len(page), lambda: syntax.sub(replace, page)), digest.digest()


async def rewrite_markdown(call: Call, viewer: Viewer, release: Release, text: str) -> str:
    """Resolve the links in Markdown."""
    page, _ = await rewrite(call, viewer, release, text.encode(), MARKDOWN)
    return page.decode()


async def rewrite_sanitized(call: Call, release: Release, html: str) -> Markup:
    """Resolve the links in a rendered README or changelog, which is cached for all readers."""
    page, _ = await rewrite(call, call.viewer, release, html.encode(), _SANITIZED)
    return Markup(page.decode())
