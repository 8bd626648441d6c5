"""Project pages: an organization's applications and the findings in their lock files."""

from __future__ import annotations

from functools import partial
from typing import Any
from urllib.parse import quote

from aiohttp.web import Response, StreamResponse

from hexhub.actions.catalog import typed_packages
from hexhub.actions.projects import latest_versions, lock_reports, projects_json
from hexhub.domain.accounts import organizations, permissions
from hexhub.domain.catalog.typed_packages import Intent
from hexhub.domain.projects import accepted_advisories, projects, refs
from hexhub.errors import BadParameter, BadRequest, Errors, Invalid, NotFound, TooLarge
from hexhub.formats.advisories.advisory_ids import normalize_id
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.schema import ProjectFindings, ProjectLock
from hexhub.sites.shared.projects import projects_locks, projects_sbom
from hexhub.sites.web.common import chart, forms, pages, setup_snippets, targets
from hexhub.sites.web.common.form_pipelines import (
    SIGNED_IN,
    form_pipeline,
    form_text,
    require_session,
)
from hexhub.sites.web.common.paging import paginate
from hexhub.sites.web.orgs import organization_header
from hexhub.snippets import Target

routes = Routes(form_pipeline)

PATH = "/orgs/{name}/projects"
ONE = PATH + "/{project}"
FINDINGS_SHOWN_MAX = 500
ACCEPTANCE_FIELDS = "advisory, scope, reason, expires_on, ref="
REVOKED = "The acceptance was revoked."


def _organization(call: Call, role: str = "read") -> str:
    """Require `role` in the organization and return its name. Non-members get NotFound."""
    name = call.path["name"].lower()
    with call.hub.store.view() as view:
        permissions.require_access(view, call.actor, name, role)
    return name


def _lock(call: Call) -> ProjectLock:
    name = _organization(call)
    with call.hub.store.view() as view:
        project = projects.project_name(call.path["project"])
        return projects.find(
            view, name, project, form_text(call, "ref") or call.query.get("ref") or None
        )


@routes.get("/projects", allow=SIGNED_IN)
async def list_all(call: Call) -> StreamResponse:
    """List the projects of all the user's organizations."""
    with call.hub.store.view() as view:
        found = organizations.of_user(view, require_session(call)[0].username)
    return await _index(call, [each.name for each in found], None)


@routes.get(PATH, allow=SIGNED_IN)
async def list_for_organization(call: Call) -> StreamResponse:
    """List the projects of one organization."""
    name = _organization(call)
    return await _index(call, [name], name)


@routes.post(PATH, allow=SIGNED_IN)
@forms.Form("Revoke acceptance", REVOKED, "advisory, project", when="act=revoke")
@forms.Form("Upload lock file", fields="project, ref, third_party")
async def upload(call: Call) -> StreamResponse:
    """Upload a lock file, or revoke an acceptance that this page lists."""
    name = _organization(call, "write")
    if form_text(call, "act") == "revoke":
        await _revoke(call)
        return pages.redirect(f"/orgs/{name}/projects")
    data = call.body.get("lock")
    try:
        project = projects.project_name(form_text(call, "project"))
        ref = form_text(call, "ref") if "ref" in call.body else None
        if not isinstance(data, bytes) or not data.strip():
            raise BadRequest("choose a mix.lock, rebar.lock or manifest.toml that is not empty")
        outside = projects_locks.parse_third_party(form_text(call, "third_party")) or None
        stored = await projects_locks.upload(call, data, "", name, project, ref, outside)
    except (Invalid, BadParameter) as error:
        return await _index(call, [name], name, dict(error.errors))
    except (BadRequest, TooLarge) as error:
        return await _index(call, [name], name, {"lock": str(error)})
    message = " ".join((stored.confirmation, *stored.warnings))
    return pages.redirect(projects_json.page_path(stored.lock), message=message)


def _form_values(call: Call, name: str, project: str | None = None) -> dict[str, Any]:
    """The caller's permissions and the acceptances to list."""
    with call.hub.store.view() as view:
        rows = (
            accepted_advisories.of_project(view, name, project)
            if project
            else accepted_advisories.of_organization(view, name)
        )
        return {
            "writes": permissions.has_role(view, call.actor, name, "write"),
            "administers": permissions.has_role(view, call.actor, name, "admin"),
            "acceptances": [lock_reports.acceptance_json(row, call.now) for row in rows],
        }


def _is_downloading(call: Call, *lock_key: str) -> bool:
    return call.hub.mirror is not None and call.hub.mirror.read_ahead.is_downloading(*lock_key)


async def _index(
    call: Call, names: list[str], one: str | None, errors: Errors | None = None
) -> Response:
    """List projects by severity, or those that use the package in `?package=`."""
    package, requirement_text = (
        str(call.query.get(each, "")).strip() for each in ("package", "versions")
    )
    only_outdated = call.query.get("outdated") == "true"
    in_scope = projects_locks.repository_scope(call.hub, call.viewer)
    found, error_message, match = None, None, None
    if package:
        repository, _, name = package.lower().rpartition("/")
        try:
            requirement = projects.parse_requirement(requirement_text) if requirement_text else None
            found = await projects_json.search(
                call.hub,
                call.viewer,
                in_scope,
                names,
                package,
                requirement,
                only_outdated=only_outdated,
            )
        except Invalid as error:
            error_message = str(error.errors["requirement"])
        if not found:
            match = await typed_packages.check(
                call.hub, call.viewer, repository or None, name, "", Intent.EXACT
            )
    head: dict[str, Any] = {"organization": None}
    if one is not None:
        with call.hub.store.view() as view:
            organization = organizations.find(view, one)
        head = await organization_header.template_context(call, organization) | _form_values(
            call, one
        )
    with call.hub.store.view() as view:
        writable = [each for each in names if permissions.has_role(view, call.actor, each, "write")]
    return await pages.long_page(
        "orgs/projects.html",
        status=422 if errors else 200,
        errors=errors or {},
        writable=writable,
        warnings=match.warnings if match else (),
        **head,
        owner=names[0] if names else None,
        gate=setup_snippets.gate(Target(call.hub.url, names[0])) if names else None,
        projects=[
            each
            for name in names
            if found is None
            for each in await projects_json.overview(call.hub, name, in_scope)
        ],
        package=package,
        versions=requirement_text,
        only_outdated=only_outdated,
        found=found,
        error_message=error_message,
        is_downloading=partial(_is_downloading, call),
        levels=projects_json.LEVELS,
    )


@routes.get(ONE, allow=SIGNED_IN)
async def show(call: Call) -> StreamResponse:
    """Show a project branch: findings, dependencies, SBOM and history."""
    return await _project_page(call, _lock(call), {})


async def _project_page(call: Call, lock: ProjectLock, errors: Errors) -> Response:
    report = await projects_locks.recheck(call, lock, is_cache_only=True)
    missing = await projects_locks.find_missing(call, lock, report)
    in_scope = projects_locks.repository_scope(call.hub, call.viewer)
    with call.hub.store.view() as view:
        row = view.get(ProjectFindings, lock.organization, lock.project, lock.ref)
        locks = projects.branches(view, lock.organization, lock.project)
    locked = [
        (each.release.organization, each.release.name, each.release.version)
        for each in report.releases
    ]
    latest = await latest_versions.find(call.hub, call.viewer, in_scope, locked, report.releases)
    outdated = [
        each for each, key in zip(report.releases, locked, strict=True) if latest[key].is_newer
    ]
    only_outdated = call.query.get("outdated") == "true"
    dependencies, pager = paginate(
        call,
        outdated if only_outdated else [*report.releases, *report.external],
        projects_json.page_path(lock) + "&outdated=true" * only_outdated,
    )
    shown = report.found[:FINDINGS_SHOWN_MAX]
    return await pages.long_page(
        "orgs/project.html",
        status=422 if errors else 200,
        errors=errors,
        dependencies=dependencies,
        latest=latest,
        outdated_count=len(outdated),
        only_outdated=only_outdated,
        is_downloading=_is_downloading(call, lock.organization, lock.project, lock.ref),
        missing=missing[:FINDINGS_SHOWN_MAX],
        missing_count=len(missing),
        pager_of=pager,
        found=shown,
        acceptable={
            one.id: f"{one.id} ({each.release.name})"
            for each in shown
            for one in each.findings
            if one.kind == "advisory"
        },
        lock=lock,
        refs={each.ref: refs.type_of(each).replace("_", " ") for each in locks},
        report=report,
        reports=lock_reports,
        chart=chart.findings(projects_json.visible_days(lock, row, in_scope)),
        **_form_values(call, lock.organization, lock.project),
    )


@routes.get(ONE + "/sbom", allow=SIGNED_IN)
async def sbom(call: Call) -> StreamResponse:
    """Download the software bill of materials."""
    return await projects_sbom.sbom_response(call, _lock(call))


@routes.get(ONE + "/lock", allow=SIGNED_IN)
async def lock_file(call: Call) -> StreamResponse:
    """Download the lock file as it was uploaded."""
    lock = _lock(call)
    with call.hub.store.view() as view:
        data = projects.content(view, lock)
    return projects_locks.download(lock, data)


def _page(call: Call) -> str:
    """Return the project's page, or the list if it was removed."""
    name, project = call.path["name"].lower(), call.path["project"].lower()
    with call.hub.store.view() as view:
        is_member = permissions.has_role(view, call.actor, name, "read")
        remains = is_member and any(view.scan(ProjectLock, name, project))
    return f"/orgs/{quote(name, '')}/projects" + (f"/{project}" if remains else "")


@routes.post(ONE, allow=SIGNED_IN)
@forms.Form("Revoke acceptance", REVOKED, "advisory, project", page=_page, when="act=revoke")
@forms.Form("Remove project", "Project removed.", "count=", page=_page, when="act=remove")
@forms.Form("Remove branch or tag", fields="ref", page=_page, when="act=remove-ref")
@forms.Form("Accept advisory", "The advisory was accepted.", ACCEPTANCE_FIELDS, page=_page)
async def change(call: Call) -> StreamResponse:
    """Accept an advisory, revoke an acceptance, or remove a ref or the project."""
    name, act = _organization(call, "write"), form_text(call, "act")
    lock, store = _lock(call), call.hub.store
    if act == "remove":
        with store.view() as view:  # the question counted the lock files
            count = str(len(projects.branches(view, name, lock.project)))
        if form_text(call, "count") not in ("", count):
            raise targets.Outdated
        while await store.transact(
            projects.remove, call.origin, name, lock.project, None, call.now
        ):
            pass
        return pages.redirect(f"/orgs/{name}/projects")
    if act == "remove-ref" and form_text(call, "ref"):
        await store.transact(projects.remove, call.origin, name, lock.project, lock.ref, call.now)
        return pages.redirect(_page(call), message=f"Removed the {refs.describe(lock)}.")
    if act == "revoke":
        await _revoke(call)
    elif act == "accept":
        project = "" if form_text(call, "scope") == "organization" else lock.project
        _organization(call, accepted_advisories.required_role(project))
        terms = (
            form_text(call, "advisory"),
            form_text(call, "reason"),
            form_text(call, "expires_on"),
        )
        with store.view() as view:  # the form lists only advisories that are not accepted
            accepted = accepted_advisories.in_effect(view, name, project, call.now)
        if normalize_id(terms[0]) in accepted:
            raise targets.Outdated
        try:
            await store.transact(
                accepted_advisories.accept, call.origin, name, project, *terms, call.now
            )
        except Invalid as error:
            return await _project_page(call, lock, error.errors)
    else:
        raise NotFound
    return pages.redirect(projects_json.page_path(lock))


async def _revoke(call: Call) -> None:
    project, advisory = form_text(call, "project"), form_text(call, "advisory")
    name = _organization(call, accepted_advisories.required_role(project))
    await call.hub.store.transact(
        accepted_advisories.revoke, call.origin, name, project, advisory, call.now
    )
