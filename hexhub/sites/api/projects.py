"""Projects: the lock files of an organization's applications."""

from __future__ import annotations

from aiohttp.web import StreamResponse

from hexhub.domain import permissions, projects
from hexhub.http import responses
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.schema import PUBLIC, ProjectLock
from hexhub.sites.api import access
from hexhub.sites.api.pipeline import api
from hexhub.sites.shared import bills, lock_reports, project_locks, project_values

routes = Routes(api)

PATH = "/orgs/{organization}/projects"
LOCK = PATH + "/{project}/lock"


def _asked(call: Call) -> tuple[str, str, str | None]:
    """Organization, project and branch, as the path and the query name them."""
    ref = call.query.get("ref")
    project = projects.project_name(call.path["project"])
    return call.path["organization"], project, projects.ref_name(ref) if ref else None


def _require(call: Call, role: str = "read") -> None:
    with call.hub.store.view() as view:
        permissions.require_access(view, call.actor, call.path["organization"], role)


def _lock(call: Call) -> ProjectLock:
    _require(call)
    with call.hub.store.view() as view:
        return projects.find(view, *_asked(call))


@routes.get(PATH, allow=access.PROJECT_READER)
async def index(call: Call) -> StreamResponse:
    """The projects; with `package`, and perhaps `requirement`, those that use it."""
    _require(call)
    name = call.path["organization"]
    if (package := call.query.get("package")) is None:
        return responses.resource(call, await project_values.overview(call.hub, name))
    repository, _, package = package.rpartition("/")
    asked = call.query.get("requirement")
    requirement = projects.versions(asked) if asked else None
    found = await project_values.using(call.hub, [name], repository or PUBLIC, package, requirement)
    return responses.resource(call, found)


@routes.get(PATH + "/{project}", allow=access.PROJECT_READER)
async def show(call: Call) -> StreamResponse:
    """A project with what is wrong in the lock file of a branch."""
    lock = _lock(call)
    report = await project_locks.kept(call, lock)
    return await responses.long_resource(
        call, await project_values.detailed(call.hub, lock, report)
    )


@routes.delete(PATH + "/{project}", allow=access.PROJECT_REMOVER)
async def remove(call: Call) -> StreamResponse:
    """Forget a project, or with `ref` one branch of it."""
    _require(call, "write")
    await call.hub.store.transact(projects.remove, call.origin, *_asked(call), call.now)
    return responses.empty()


@routes.put(LOCK, allow=access.PROJECT_WRITER)
async def put_lock(call: Call) -> StreamResponse:
    """Keep the lock file in the body, and say what is wrong with it."""
    _require(call, "write")
    lock_reports.wanted(call)
    organization, project, ref = _asked(call)
    lock, report = await project_locks.keep(
        call, organization, project, ref or projects.ref_name(None)
    )
    return await lock_reports.answer(call, report, project_values.named(call.hub, lock))


@routes.get(LOCK, allow=access.PROJECT_READER)
async def get_lock(call: Call) -> StreamResponse:
    """The lock file as it was sent."""
    lock = _lock(call)
    with call.hub.store.view() as view:
        data = projects.content(view, lock)
    return project_locks.download(lock, data)


@routes.get(PATH + "/{project}/sbom", allow=access.PROJECT_READER)
async def sbom(call: Call) -> StreamResponse:
    """The software bill of materials of a branch."""
    lock = _lock(call)
    return await bills.answer(call, lock)


@routes.post("/check", allow=access.READER)
async def check(call: Call) -> StreamResponse:
    """Say what is wrong with the lock file in the body; nothing is kept."""
    lock_reports.wanted(call)
    return await lock_reports.answer(call, await project_locks.checked(call))
