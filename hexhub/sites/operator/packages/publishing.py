"""Operator routes for publishing requirements, release approvals and secret scanning."""

from __future__ import annotations

from hexhub.derived import table_scans
from hexhub.domain.accounts import viewers
from hexhub.domain.catalog import publishing_rules
from hexhub.domain.publishing import approvals, secret_scans
from hexhub.errors import NotFound
from hexhub.http import responses
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.hub import Hub
from hexhub.schema import PUBLIC, Organization, Package, Release
from hexhub.services.security_checks.secret_scans import rescan_job
from hexhub.sites.operator.framework.command_jobs import request_key
from hexhub.sites.operator.framework.paging import list_page
from hexhub.sites.operator.framework.pipeline import READ, WRITE, operator_origin, operator_pipeline
from hexhub.sites.operator.framework.specs import Query, Spec
from hexhub.sites.shared.accounts import request_notices
from hexhub.sites.shared.publishing.publishing import approve_release, change_rules

routes = Routes(operator_pipeline)

PUBLISHING = """{secret_scan~: str|null, approvals: int, secret_scan_ignore: [str],
    require_ci_mapping: bool, immutable_releases~: bool, lowering: object|null}"""


@routes.get("/orgs/{organization}/publishing", allow=READ)
@Spec(returns=PUBLISHING)
async def show(call: Call) -> object:
    """Return an organization's publishing requirements."""
    with call.hub.store.view() as view:
        rules = publishing_rules.find(view, call.path["organization"])
    return publishing_rules.serialize_with_votes(rules)


@routes.add("PATCH", "/orgs/{organization}/publishing", allow=WRITE)
@Spec(
    returns=PUBLISHING,
    body={
        "approvals": int | None,
        "secret_scan": str | None,
        "immutable_releases": bool | None,
        "secret_scan_ignore": list[str] | None,
        "require_ci_mapping": bool | None,
    },
    checks_unknown_fields=True,
)
async def change(call: Call) -> object:
    """Update an organization's publishing requirements."""
    return await change_rules(call, operator_origin(call), call.path["organization"], "")


@routes.get("/repos/{repository}/packages/{name}/publishing", allow=READ)
@Spec(returns=PUBLISHING)
async def show_of_package(call: Call) -> object:
    """Return a package's own publishing requirements."""
    package = call.path["repository"], call.path["name"]
    await request_notices.suggest_in_header(call, viewers.UNRESTRICTED, *package)
    with call.hub.store.view() as view:
        rules = publishing_rules.get_rules(view, *package)
    return publishing_rules.serialize_with_votes(rules)


@routes.add("PATCH", "/repos/{repository}/packages/{name}/publishing", allow=WRITE)
@Spec(
    returns=PUBLISHING,
    body={
        "approvals": int | None,
        "secret_scan_ignore": list[str] | None,
        "require_ci_mapping": bool | None,
    },
    checks_unknown_fields=True,
)
async def change_of_package(call: Call) -> object:
    """Update a package's publishing requirements."""
    return await change_rules(
        call, operator_origin(call), call.path["repository"], call.path["name"]
    )


@routes.get("/staged", allow=READ)
@Spec(
    returns="""[{repository: str, package: str, version: str, publisher: str|null,
    docs_only: bool, approvals: [str], needed: int, staged_at: time, html_url: str}]""",
    paginated=True,
)
async def list_staged(call: Call, *, repository: Query[str | None]) -> object:
    """List releases awaiting approval, optionally in one `repository`."""
    with call.hub.store.view() as view:
        rows = [approvals.current(view, row) for row in approvals.list_stored(view, repository)]
        if repository and repository != PUBLIC and view.get(Organization, repository) is None:
            responses.prepend_message(call, f"warning: there is no repository {repository[:100]}")
    return list_page(
        call,
        [
            {
                "repository": row.repository,
                "package": row.package,
                "version": row.version,
                "publisher": approvals.submitter(row),
                "docs_only": row.docs_only,
                "approvals": list(row.approvals),
                "needed": row.needed,
                "staged_at": row.staged_at,
                "html_url": call.hub.url + approvals.path_of(row),
            }
            for row in rows
        ],
    )


@routes.post("/staged/{repository}/{name}/{version}/{act}", allow=WRITE)
@Spec(
    returns="{repository: str, package: str, version: str}",
    body={"checksum": str | None, "docs_checksum": str | None},
)
async def decide(call: Call, *, reason: str | None) -> object:
    """Decide on a staged release as the operator. `act` is `approve` or `reject`."""
    path, store = call.path, call.hub.store
    where = (path["repository"], path["name"], path["version"])
    if path["act"] == "approve":
        await approve_release(call, operator_origin(call), path["repository"])
    elif path["act"] == "reject":
        await store.transact(approvals.reject, operator_origin(call), *where, reason, call.now)
    else:
        raise NotFound
    return {"repository": where[0], "package": where[1], "version": where[2]}


@routes.get("/secrets/keys", allow=READ)
@Spec(returns="[{owner: str, name: str, release: str}]", paginated=True)
async def list_exposed_keys(hub: Hub) -> object:
    """List the active API keys that a scan found in a published release."""
    return await table_scans.read_in_thread(hub.store, secret_scans.exposed_keys, hub.now())


@routes.get("/secrets", allow=READ)
@Spec(
    returns="""[{repository: str, package: str, version: str, state: str, reason: str|null,
    findings: [{file: str, line: int|null, kind: str, key~: str}], ignore: [str], ignored: int,
    scanned_at: time}]""",
    paginated=True,
)
async def list_findings(call: Call, *, repository: Query[str | None]) -> object:
    """List releases with secret scan findings or an incomplete scan."""
    with call.hub.store.view() as view:
        found = list(secret_scans.flagged_scans(view, repository))
    return list_page(
        call,
        [
            {"repository": row.repository, "package": row.package, "version": row.version}
            | secret_scans.serialize(row)
            for row in found
        ],
    )


@routes.post("/secrets/scan", allow=WRITE)  # a retry finds its job by the idempotency key
@Spec(idempotent=True, returns="{job: str}", status=202, may_be_empty=("repository", "package"))
async def scan(call: Call, *, repository: str | None, package: str | None) -> object:
    """Start a background secret scan of all releases, or those of one package."""
    hub = call.hub
    repository, package = repository or None, package or None
    if repository is not None:
        with hub.store.view() as view:
            if view.get(Package, repository, str(package)) is None:
                raise NotFound(f"there is no package {repository}/{package}"[:300])
    about = f"{repository}/{package}" if repository is not None else "all releases"
    with hub.store.view() as view:
        total = view.count(Release)
    work = rescan_job(
        hub.store,
        hub.storage,
        hub.sandbox.secret_scan,
        hub.secret_hash,
        hub.now,
        repository,
        package,
    )
    id = await hub.jobs.begin(
        operator_origin(call),
        "release.scan",
        about,
        work,
        total=total,
        unit="release",
        key=request_key(call),
    )
    return {"job": id}
