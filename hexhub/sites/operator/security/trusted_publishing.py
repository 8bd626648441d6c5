"""The operator's routes for trusted publishing: issuers, and publishers of packages."""

from __future__ import annotations

from hexhub.domain.accounts import job_publishers, viewers
from hexhub.domain.trusted_publishing import issuers, publishers, reassignment
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.schema import Publisher
from hexhub.services.oidc.openid import IssuerUnavailable
from hexhub.sites.operator.framework.paging import list_page
from hexhub.sites.operator.framework.pipeline import READ, WRITE, operator_origin, operator_pipeline
from hexhub.sites.operator.framework.specs import Spec
from hexhub.sites.shared.accounts import request_notices
from hexhub.sites.shared.publishing import trusted_publishing as shared

routes = Routes(operator_pipeline)

PUBLISHER = """{id: str, repository: str, package: str, issuer: str, claims: object,
    workflow: str|null, environment: str|null, repositories: [str], owner: str|null,
    grantors: object, created_by: str, created_at: time}"""


def _shown(row: Publisher) -> dict[str, object]:
    return shared.serialize(row) | {"created_at": row.created_at}


@routes.get("/issuers", allow=READ)
@Spec(returns="[{name: str, url: str, kind: str}]", paginated=True)
async def list_issuers(call: Call) -> object:
    """Every issuer whose jobs may publish."""
    with call.hub.store.view() as view:
        return list_page(call, issuers.list_all(view), issuers.serialize)


@routes.post("/issuers", allow=WRITE)
@Spec(returns="{name: str, url: str, kind: str}", status=201)
async def add_issuer(call: Call, *, name: str, url: str | None, kind: str | None) -> object:
    """Create or change an issuer."""
    row = await call.hub.store.transact(
        issuers.add, operator_origin(call), name, url, kind, call.now
    )
    return issuers.serialize(row)


@routes.delete("/issuers/{name}", allow=WRITE)
@Spec(returns="{name: str, publishers: int}")
async def remove_issuer(call: Call) -> object:
    """Remove an issuer and its trusted publishers."""
    name = call.path["name"]
    count = await call.hub.store.transact(issuers.remove, operator_origin(call), name, call.now)
    return {"name": name, "publishers": count}


@routes.post("/issuers/{name}/test", allow=READ)
@Spec(returns="{name: str, url: str, problem: str|null, keys~: int}")
async def test_issuer(call: Call) -> object:
    """Fetch an issuer's discovery document and signing keys."""
    with call.hub.store.view() as view:
        row = issuers.find(view, call.path["name"])
    try:
        found = await call.hub.auth.issuers.get(row.url).check()
    except IssuerUnavailable as error:
        return {"name": row.name, "url": row.url, "problem": str(error)}
    return {"name": row.name, "url": row.url, "problem": None, "keys": found}


@routes.get("/publishers/{repository}/{package}", allow=READ)
@Spec(returns=[PUBLISHER], paginated=True)
async def list_publishers(call: Call) -> object:
    """The publishers that cover a package, or any name of a pattern such as `*`."""
    package = call.path["repository"], call.path["package"]
    with call.hub.store.view() as view:
        rows = job_publishers.list_overlapping(view, *package)
    if not rows:
        await request_notices.suggest_in_header(call, viewers.UNRESTRICTED, *package)
    return list_page(call, rows, _shown)


@routes.post("/publishers/{repository}/{package}", allow=WRITE)
@Spec(
    returns=PUBLISHER,
    body={
        "issuer": str,
        "claims": dict[str, object],
        "workflow": str | None,
        "environment": str | None,
        "repositories": list[str] | None,
        "owner": str | None,
    },
    status=201,
)
async def add_publisher(call: Call) -> object:
    """Let a CI job publish a package, or all packages of a pattern such as `billing_*`."""
    where = (call.path["repository"], call.path["package"])
    row = await shared.add_publisher(call, operator_origin(call), *where)
    return _shown(row)


@routes.delete("/publishers/{repository}/{package}/{id}", allow=WRITE)
@Spec(returns="{id: str, warnings: [str]}")
async def remove_publisher(call: Call) -> object:
    """Remove a publisher."""
    path = call.path
    await call.hub.store.transact(
        publishers.remove,
        operator_origin(call),
        path["repository"],
        path["package"],
        path["id"],
        call.now,
    )
    return {"id": path["id"], "warnings": []}


@routes.post("/publishers/{repository}/{package}/{id}/reassign", allow=WRITE)
@Spec(returns=PUBLISHER)
async def reassign_publisher(
    call: Call, *, owner: str | None, repositories: list[str] | None
) -> object:
    """Change a publisher's owner, or grant its access to these repositories again."""
    where = (call.path["repository"], call.path["package"], call.path["id"])
    row = await call.hub.store.transact(
        reassignment.reassign, operator_origin(call), *where, owner, repositories or (), call.now
    )
    return _shown(row)


@routes.delete("/publishers/{repository}/{package}/{id}/grants/{organization}", allow=WRITE)
@Spec(returns=PUBLISHER)
async def revoke_grant(call: Call) -> object:
    """Revoke a publisher's access to an organization's repository."""
    where = (call.path["repository"], call.path["package"], call.path["id"])
    row = await call.hub.store.transact(
        reassignment.revoke_fetch,
        operator_origin(call),
        *where,
        call.path["organization"],
        call.now,
    )
    return _shown(row)


@routes.post("/publishers/{repository}/{package}/only", allow=WRITE)
@Spec(returns="{only: bool}")
async def restrict(call: Call, *, only: bool) -> object:
    """Accept releases from trusted publishers only, or from owners too."""
    await call.hub.store.transact(
        publishers.restrict,
        operator_origin(call),
        call.path["repository"],
        call.path["package"],
        only,
        call.now,
    )
    return {"only": only}
