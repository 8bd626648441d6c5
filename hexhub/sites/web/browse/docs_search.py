"""The documentation search page."""

from __future__ import annotations

from urllib.parse import urlencode

from aiohttp.web import StreamResponse

from hexhub.actions.projects import projects_json
from hexhub.domain.accounts import permissions
from hexhub.domain.projects import projects
from hexhub.errors import Invalid, NotFound
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.schema import PUBLIC, ProjectLock
from hexhub.services.search.scope import Scope
from hexhub.sites.shared.catalog.visible_lists import VisibleLists
from hexhub.sites.shared.content import scoped_search
from hexhub.sites.shared.projects import projects_locks
from hexhub.sites.shared.urls import package_paths
from hexhub.sites.web.common import pages, return_paths

routes = Routes(pages.web)

PER_PAGE = 20
PAGES_MAX = 50


@routes.get("/search", allow=pages.READER)
async def search(call: Call) -> StreamResponse:
    """Search all documentation that the caller may read, or that of some packages or a project."""
    text = str(call.query.get("q", "")).strip()[:200]
    page = min(pages.page_number(call), PAGES_MAX)
    lists = VisibleLists(call)
    scope: Scope | None
    lock = None
    if call.query.get("project"):
        if call.actor.anonymous:
            return pages.redirect(return_paths.sign_in_url(call))
        lock = _find_lock(call, lists)
        scope = Scope.from_lock(await projects_locks.releases_of(call.hub, lock))
        parameters = {"project": f"{lock.organization}/{lock.project}", "ref": lock.ref}
    else:
        listed = ",".join(filter(None, map(call.query.get, ("package", "packages"))))
        scope = Scope.parse(listed)
        parameters = {"packages": listed} if scope else {}
    found, coverage = await scoped_search.find(
        call, lists, text, scope, limit=PER_PAGE + 1, offset=(page - 1) * PER_PAGE
    )
    return pages.page(
        "browse/docs_search.html",
        text=text,
        scope=scope,
        lock=lock,
        project_path=projects_json.page_path(lock) if lock else None,
        parameters=parameters,
        coverage=coverage,
        sign_in=return_paths.sign_in_url(call) if coverage.gaps and call.actor.anonymous else None,
        searched=[
            f"{name} {version}" if repository == PUBLIC else f"{repository}/{name} {version}"
            for (repository, name), version in coverage.searched.items()
        ],
        warning=None if found.is_complete else scoped_search.INCOMPLETE,
        corrected=found.corrected,
        hits=[(hit, package_paths.docs_result_path(hit)) for hit in found.hits[:PER_PAGE]],
        page_number=page,
        more=len(found.hits) > PER_PAGE and page < PAGES_MAX,
        link="/search?" + urlencode({"q": text} | parameters, safe=",:/"),
    )


def _find_lock(call: Call, lists: VisibleLists) -> ProjectLock:
    """Return the lock file in `project` and `ref`. Raises NotFound, also for a non-member."""
    organization, _, name = str(call.query["project"]).lower().partition("/")
    if organization not in lists.repositories:
        raise NotFound
    try:
        project = projects.project_name(name)
    except Invalid:
        raise NotFound from None
    with call.hub.store.view() as view:
        permissions.require_access(view, call.actor, organization)
        return projects.find(view, organization, project, call.query.get("ref") or None)
