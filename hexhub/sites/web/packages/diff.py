"""The page that compares two versions of a package."""

from __future__ import annotations

import asyncio
from typing import Any

from aiohttp.web import StreamResponse

from hexhub.errors import NotFound
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.schema import PUBLIC, Release
from hexhub.sites.shared import changelogs, file_diff, visibility
from hexhub.sites.web.common import pages
from hexhub.storage.unpacked import Pack

routes = Routes(pages.web)

FILES_MAX = 200
"""The number of files diffed on one page. The rest are listed by name."""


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
    if not visibility.is_version(old) or not visibility.is_version(new):
        raise NotFound("Choose two versions to compare.")
    return pages.redirect(visibility.diff_path(repository, name, old, new), status=302)


async def _diff(call: Call, repository: str, name: str, wanted: str) -> StreamResponse:
    old, dots, new = wanted.partition("..")
    shown = await visibility.find(call, repository, name)
    if not dots:
        raise NotFound("Specify two versions to compare, such as 1.0.0..1.1.0.")
    before, after = shown.release(old), shown.release(new)
    versions = [each.version for each in shown.releases]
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
        versions=versions,
        unproven=new in shown.listed.without_ci,
        base=visibility.package_path(repository, name),
        here_path=visibility.diff_path(repository, name, old, new),
        public=PUBLIC,
        **await diff_context(call, after, *packs, old),
    )


async def diff_context(
    call: Call, release: Release, before: Pack, after: Pack, old: str
) -> dict[str, Any]:
    """Return the context of `changes.html`, for all changed files or the one in `?file=`."""
    # A release can have 50,000 files, so this runs off the event loop.
    differing, permissions = await asyncio.to_thread(file_diff.changed_paths, before, after)
    account, alone = visibility.quota_account(release), str(call.query.get("file", ""))
    if alone and alone not in differing:
        raise NotFound(f"{alone[:200]} is the same in both versions.")
    if alone:
        changed, news = [await file_diff.compare_one(call, account, before, after, alone)], None
    else:
        news = await changelogs.render_since(call, release, after, before, old) if old else None
        told = changelogs.find_path(after) if news else None
        some = differing[:FILES_MAX]
        changed = await file_diff.compare(call, account, before, after, some, told)
    return {
        "count": len(differing),
        "changed": changed,
        "alone": alone,
        "more": [] if alone else differing[FILES_MAX:],
        "news": news,
        "permissions": permissions,
    }
