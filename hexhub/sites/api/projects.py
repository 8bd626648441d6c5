"""Projects: the lock files of an organization's applications."""

from __future__ import annotations

import re

from aiohttp.web import StreamResponse

from hexhub.actions.projects import lock_reports, projects_json
from hexhub.domain.accounts import permissions
from hexhub.domain.projects import accepted_advisories, projects, refs
from hexhub.errors import BadRequest
from hexhub.http import parameters, responses
from hexhub.http.call import Call
from hexhub.http.routes import Access, Routes
from hexhub.schema import ProjectLock
from hexhub.sites.api import access, gate
from hexhub.sites.api.pipeline import api
from hexhub.sites.shared.accounts import request_notices
from hexhub.sites.shared.projects import projects_locks, projects_sbom

routes = Routes(api)

PATH = "/orgs/{organization}/projects"
LOCK = PATH + "/{project}/lock"
ACCEPTED = "/orgs/{organization}/accepted-advisories"
ACCEPTED_FOR_PROJECT = PATH + "/{project}/accepted-advisories"
SCOPE = re.compile(r"[a-z0-9_-]{1,128}(?:/[a-z0-9._-]{1,128})?")
ACCEPTER = Access("members of the organization who may write", credentials=True, permission="write")
"""Excludes project keys: a build must not be able to waive its own gate."""


def _project_key(call: Call) -> tuple[str, str, str | None]:
    """Return the organization, project and ref from the path and query.

    Raises BadRequest for a mistake that would select the main branch, or delete the whole project.
    """
    parameters.reject_near_misses(call, "ref")
    if call.route.method == "DELETE" and (unknown := sorted(call.query.keys() - {"ref"})):
        raise BadRequest(f"Unknown parameter {unknown[0]!a}. To remove one ref, send 'ref'.")
    given = set(call.request.query.getall("ref", ()))
    if len(given) > 1:
        raise BadRequest("ref is given with different values. Send it once.")
    if (ref := next(iter(given), None)) == "":
        refs.validate(ref)  # only if empty: a malformed ref of an earlier release can be removed
    return call.path["organization"], projects.project_name(call.path["project"]), ref


def _require(call: Call, role: str = "read") -> None:
    with call.hub.store.view() as view:
        permissions.require_access(view, call.actor, call.path["organization"], role)


def _lock(call: Call) -> ProjectLock:
    _require(call)
    with call.hub.store.view() as view:
        return projects.find(view, *_project_key(call))


@routes.get(PATH, allow=access.PROJECT_READER)
async def index(call: Call) -> StreamResponse:
    """List projects, optionally filtered by `package`, `requirement` and `outdated`."""
    _require(call)
    name = call.path["organization"]
    in_scope = projects_locks.repository_scope(call.hub, call.viewer)
    if (package := call.query.get("package")) is None:
        return responses.resource(call, await projects_json.overview(call.hub, name, in_scope))
    requirement_text = call.query.get("requirement")
    requirement = projects.parse_requirement(requirement_text) if requirement_text else None
    only_outdated = call.query.get("outdated") == "true"
    found = await projects_json.search(
        call.hub, call.viewer, in_scope, [name], package, requirement, only_outdated=only_outdated
    )
    if not found:
        repository, _, package = package.rpartition("/")
        await request_notices.suggest_in_header(call, call.viewer, repository or None, package)
    return responses.resource(call, found)


@routes.get(PATH + "/{project}", allow=access.PROJECT_READER)
async def show(call: Call) -> StreamResponse:
    """Return a project with the findings for one branch's lock file."""
    lock = _lock(call)
    report = await projects_locks.recheck(call, lock)
    missing = await projects_locks.find_missing(call, lock, report)
    in_scope = projects_locks.repository_scope(call.hub, call.viewer)
    return await responses.large_resource(
        call,
        await projects_json.serialize_details(
            call.hub, call.viewer, lock, report, missing, in_scope
        ),
    )


@routes.delete(PATH + "/{project}", allow=access.PROJECT_REMOVER)
async def remove(call: Call) -> StreamResponse:
    """Delete a project, or only the branch `ref`."""
    _require(call, "write")
    while await call.hub.store.transact(
        projects.remove, call.origin, *_project_key(call), call.now
    ):
        pass
    return responses.empty()


@routes.put(LOCK, allow=access.PROJECT_WRITER)
async def put_lock(call: Call) -> StreamResponse:
    """Store the lock file in the body and return its findings."""
    _require(call, "write")
    options = gate.parse_options(call)
    key = _project_key(call)
    data = await projects_locks.receive(call)
    upload = await projects_locks.upload(call, data, options.path, *key, options.third_party)
    return await gate.respond(call, options, upload.report, upload)


@routes.get(LOCK, allow=access.PROJECT_READER)
async def get_lock(call: Call) -> StreamResponse:
    """Download the lock file as uploaded."""
    lock = _lock(call)
    with call.hub.store.view() as view:
        data = projects.content(view, lock)
    return projects_locks.download(lock, data)


@routes.get(PATH + "/{project}/sbom", allow=access.PROJECT_READER)
async def sbom(call: Call) -> StreamResponse:
    """The software bill of materials of a branch."""
    lock = _lock(call)
    return await projects_sbom.sbom_response(call, lock)


@routes.post("/check", allow=access.READER)
async def check(call: Call) -> StreamResponse:
    """Check the lock file in the body without storing it.

    `project` is `ORGANIZATION/PROJECT` or `ORGANIZATION`, whose accepted advisories apply.
    """
    options = gate.parse_options(call)
    organization, project = None, ""
    if scope := call.query.get("project"):
        if not SCOPE.fullmatch(scope.lower()):
            raise BadRequest("project must be ORGANIZATION/PROJECT or ORGANIZATION.")
        organization, _, project = scope.lower().partition("/")
        permissions.require_credentials(call.actor)
        with call.hub.store.view() as view:
            permissions.require_access(view, call.actor, organization)
    data = await projects_locks.receive(call)
    report = await projects_locks.check(
        call, data, options.path, organization, project, options.third_party
    )
    return await gate.respond(call, options, report)


@routes.get(ACCEPTED, allow=access.PROJECT_READER)
async def list_accepted(call: Call) -> StreamResponse:
    """The accepted advisories of the organization and its projects."""
    _require(call)
    with call.hub.store.view() as view:
        rows = accepted_advisories.of_organization(view, call.path["organization"])
    return responses.resource(call, [lock_reports.acceptance_json(row, call.now) for row in rows])


def _authorize_acceptance(call: Call) -> tuple[str, str, str]:
    """Return organization, project and advisory, if the caller may change that acceptance."""
    project = call.path.get("project", "")
    _require(call, accepted_advisories.required_role(project))
    return call.path["organization"], project, call.path["advisory"]


@routes.put(ACCEPTED + "/{advisory}", allow=access.ORGANIZATION_ADMIN)
@routes.put(ACCEPTED_FOR_PROJECT + "/{advisory}", allow=ACCEPTER)
async def accept(call: Call) -> StreamResponse:
    """Accept an advisory, with a `reason`, until `expires_on`."""
    row = await call.hub.store.transact(
        accepted_advisories.accept,
        call.origin,
        *_authorize_acceptance(call),
        call.body.get("reason"),
        call.body.get("expires_on"),
        call.now,
    )
    return responses.resource(call, lock_reports.acceptance_json(row, call.now))


@routes.delete(ACCEPTED + "/{advisory}", allow=access.ORGANIZATION_ADMIN)
@routes.delete(ACCEPTED_FOR_PROJECT + "/{advisory}", allow=ACCEPTER)
async def revoke(call: Call) -> StreamResponse:
    """Revoke the acceptance of an advisory."""
    key = _authorize_acceptance(call)
    await call.hub.store.transact(accepted_advisories.revoke, call.origin, *key, call.now)
    return responses.empty()
