"""Projects: the applications of an organization, and what is wrong in their lock files."""

from __future__ import annotations

from typing import Any

from aiohttp.web import Response, StreamResponse

from hexhub.domain import organizations, permissions, projects
from hexhub.errors import Invalid, NotFound
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.schema import PUBLIC, ProjectFindings, ProjectLock
from hexhub.sites.shared import bills, lock_reports, project_locks, project_values
from hexhub.sites.web import chart, organization_head, pages, setup_lines
from hexhub.sites.web.account import PERSON, forms, signed_in

routes = Routes(forms)

PATH = "/orgs/{name}/projects"
ONE = PATH + "/{project}"


def _organization(call: Call, role: str = "read") -> str:
    """The organization of the path. Raises NotFound for strangers."""
    name = call.path["name"].lower()
    with call.hub.store.view() as view:
        permissions.require_access(view, call.actor, name, role)
    return name


def _lock(call: Call) -> ProjectLock:
    name = _organization(call)
    with call.hub.store.view() as view:
        project = projects.project_name(call.path["project"])
        return projects.find(view, name, project, call.query.get("ref") or None)


@routes.get("/projects", allow=PERSON)
async def everything(call: Call) -> StreamResponse:
    """The projects of all organizations of this person."""
    with call.hub.store.view() as view:
        found = organizations.of_user(view, signed_in(call)[0].username)
    return await _index(call, [each.name for each in found], None)


@routes.get(PATH, allow=PERSON)
async def of_organization(call: Call) -> StreamResponse:
    """The projects of one organization."""
    name = _organization(call)
    return await _index(call, [name], name)


async def _index(call: Call, names: list[str], one: str | None) -> Response:
    """With a package in the query, who uses it; else all projects, the worst first."""
    package, asked = (str(call.query.get(each, "")).strip() for each in ("package", "versions"))
    found, wrong = None, None
    if package:
        repository, _, name = package.lower().rpartition("/")
        try:
            requirement = projects.versions(asked) if asked else None
            found = await project_values.using(
                call.hub, names, repository or PUBLIC, name, requirement
            )
        except Invalid as error:
            wrong = str(error.errors["requirement"])
    head: dict[str, Any] = {"organization": None}
    if one is not None:
        with call.hub.store.view() as view:
            organization = organizations.find(view, one)
        head = await organization_head.values(call, organization)
    return pages.page(
        "projects.html",
        **head,
        owner=names[0] if names else None,
        gate=setup_lines.gate(call.hub.url, names[0]) if names else None,
        projects=[each for name in names for each in await project_values.overview(call.hub, name)],
        package=package,
        versions=asked,
        found=found,
        wrong=wrong,
        levels=project_values.LEVELS,
    )


@routes.get(ONE, allow=PERSON)
async def show(call: Call) -> StreamResponse:
    """A branch of a project: findings, changes, and how findings went over time."""
    lock = _lock(call)
    report = await project_locks.recheck(call, lock)
    with call.hub.store.view() as view:
        row = view.get(ProjectFindings, lock.organization, lock.project, lock.ref)
        refs = [each.ref for each in projects.branches(view, lock.organization, lock.project)]
        writes = permissions.has_role(view, call.actor, lock.organization, "write")
    return pages.page(
        "project.html",
        lock=lock,
        refs=refs,
        report=report,
        reports=lock_reports,
        chart=chart.findings(row.days if row else ()),
        writes=writes,
    )


@routes.get(ONE + "/sbom", allow=PERSON)
async def sbom(call: Call) -> StreamResponse:
    """The software bill of materials."""
    return await bills.answer(call, _lock(call))


@routes.get(ONE + "/lock", allow=PERSON)
async def lock_file(call: Call) -> StreamResponse:
    """The lock file as it was sent."""
    lock = _lock(call)
    with call.hub.store.view() as view:
        data = projects.content(view, lock)
    return project_locks.download(lock, data)


@routes.post(ONE, allow=PERSON)
async def remove(call: Call) -> StreamResponse:
    """Remove the project."""
    name = _organization(call, "write")
    if call.body.get("act") != "remove":
        raise NotFound
    project = projects.project_name(call.path["project"])
    await call.hub.store.transact(projects.remove, call.origin, name, project, None, call.now)
    return pages.redirect(f"/orgs/{name}/projects")
