"""The page that compares two versions of a package."""

from __future__ import annotations

import asyncio
from dataclasses import dataclass
from itertools import islice
from typing import Any
from urllib.parse import urlencode

from aiohttp.web import StreamResponse

from hexhub.errors import NotFound
from hexhub.formats.packages.version import sort_key
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.schema import PUBLIC, Release
from hexhub.sites.shared.catalog import availability, visibility
from hexhub.sites.shared.content import changelogs, file_diff
from hexhub.sites.shared.urls import package_paths
from hexhub.sites.shared.urls.url_quoting import quote_segment
from hexhub.sites.web.common import pages
from hexhub.sites.web.packages import file_tree
from hexhub.storage.unpacked import Pack

routes = Routes(pages.web)

FILES_MAX = 200
"""The number of files diffed on one page. The rest are listed by name."""
VERSIONS_MAX = 200
"""The number of recent versions in a version picker."""


@dataclass(frozen=True, slots=True)
class DiffOptions:
    """The display options of a diff. `find` limits it to paths that contain all of its words."""

    ignore_whitespace: bool = False
    find: str = ""

    @classmethod
    def from_query(cls, call: Call) -> DiffOptions:
        """Read the `w` and `find` parameters."""
        find = str(call.query.get("find", "")).strip()[: file_tree.QUERY_MAX]
        return cls(call.query.get("w") == "1", find)

    @property
    def query(self) -> str:
        """The query string that selects these options, with its `?`; empty for the defaults."""
        values = {"w": "1" if self.ignore_whitespace else "", "find": self.find}
        text = urlencode({name: value for name, value in values.items() if value})
        return text and f"?{text}"


COMPLETE = DiffOptions()


def selectable_versions(available: availability.Availability, *selected: str) -> list[str]:
    """Return the options of a version picker, newest first. They always include `selected`."""
    versions = (each.version for each in available.listed.all)
    recent = islice(filter(available.has_files, versions), VERSIONS_MAX)
    return sorted({*recent, *selected}, key=sort_key, reverse=True)


@routes.get("/diff/{name}/{range}", allow=pages.READER)
async def compare_public(call: Call) -> StreamResponse:
    """Compare two versions of a public package."""
    return await _diff(call, PUBLIC, call.path["name"], call.path["range"])


@routes.get("/diff/{repository}/{name}/{range}", allow=pages.READER)
async def compare_private(call: Call) -> StreamResponse:
    """Compare two versions of an organization's package."""
    return await _diff(call, call.path["repository"], call.path["name"], call.path["range"])


@routes.get("/diff/{name}", allow=pages.READER)
async def redirect_to_diff(call: Call) -> StreamResponse:
    """Redirect the version picker's `from` and `to` to the diff, for use without JavaScript."""
    repository, name = str(call.query.get("repository", PUBLIC)), call.path["name"]
    old, new = str(call.query.get("from", "")), str(call.query.get("to", ""))
    if not package_paths.is_version(old) or not package_paths.is_version(new):
        raise NotFound("Choose two versions to compare.")
    path = package_paths.diff_path(quote_segment(repository), quote_segment(name), old, new)
    return pages.redirect(path + DiffOptions.from_query(call).query, status=302)


async def _diff(call: Call, repository: str, name: str, wanted: str) -> StreamResponse:
    old, dots, new = wanted.partition("..")
    shown = await visibility.find(call, repository, name)
    if not dots:
        raise NotFound("Specify two versions to compare, such as 1.0.0..1.1.0.")
    before, after = shown.release(old), shown.release(new)
    available = await availability.of_package(call.hub, shown)
    options = DiffOptions.from_query(call)
    packs = (
        await visibility.contents(call, shown, before),
        await visibility.contents(call, shown, after),
    )
    return pages.page(
        "packages/diff.html",
        name=name,
        repository=repository,
        old=old,
        new=new,
        versions=selectable_versions(available, old, new),
        verdict=available.blocked.get(new),
        options=options,
        file_query="w=1&" if options.ignore_whitespace else "",
        unproven=new in shown.listed.without_ci,
        base=package_paths.package_path(repository, name),
        here_path=package_paths.diff_path(repository, name, old, new),
        public=PUBLIC,
        **await diff_context(call, after, *packs, old, options, is_hosted=shown.ours),
    )


async def diff_context(
    call: Call,
    release: Release,
    before: Pack,
    after: Pack,
    old: str,
    options: DiffOptions = COMPLETE,
    *,
    is_hosted: bool,
) -> dict[str, Any]:
    """Return the context of `changes.html`, for all changed files or the one in `?file=`.

    The options are not read from the request, so that a link cannot hide changes from an approver.
    """
    # A release can have 50,000 files, so this runs off the event loop.
    differing, permissions = await asyncio.to_thread(file_diff.changed_paths, before, after)
    account, alone = visibility.quota_account(release), str(call.query.get("file", ""))
    if alone and alone not in differing:
        raise NotFound(f"{alone[:200]} is the same in both versions.")
    total, news, ignore = len(differing), None, options.ignore_whitespace
    if alone:
        changed = [
            await file_diff.compare_one(
                call, account, before, after, alone, ignore_whitespace=ignore
            )
        ]
    else:
        if options.find:
            differing = await asyncio.to_thread(file_tree.filter_paths, differing, options.find)
        elif old:
            news = await changelogs.render_since(
                call, release, after, before, old, is_hosted=is_hosted
            )
        changelog_path = changelogs.find_path(after) if news else None
        some = differing[:FILES_MAX]
        changed = await file_diff.compare(
            call, account, before, after, some, changelog_path, ignore_whitespace=ignore
        )
    return {
        "count": len(differing),
        "total": total,
        "changed": changed,
        "alone": alone,
        "more": [] if alone else differing[FILES_MAX:],
        "news": news,
        "permissions": permissions,
    }
