"""Operator routes that map CI logins to accounts."""

from __future__ import annotations

from hexhub.domain.trusted_publishing import ci_logins
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.schema import CiLogin
from hexhub.sites.operator.framework.paging import list_page
from hexhub.sites.operator.framework.pipeline import READ, WRITE, operator_origin, operator_pipeline
from hexhub.sites.operator.framework.specs import Spec

routes = Routes(operator_pipeline)

LOGIN = "{login: str, username: str, pinned_id: str|null, created_by: str, created_at: time}"

PATH = "/issuers/{name}/logins"


def _serialize(row: CiLogin) -> dict[str, object]:
    return {
        "login": row.login,
        "username": row.username,
        "pinned_id": row.pinned_id,
        "created_by": row.created_by,
        "created_at": row.created_at,
    }


@routes.get(PATH, allow=READ)
@Spec(returns=[LOGIN], paginated=True)
async def list_logins(call: Call) -> object:
    """List the logins of a CI provider that are mapped to accounts."""
    with call.hub.store.view() as view:
        return list_page(call, ci_logins.list_all(view, call.path["name"]), _serialize)


@routes.post(PATH, allow=WRITE)
@Spec(returns=LOGIN, status=201)
async def map_login(call: Call, *, login: str, username: str) -> object:
    """Map a CI login to an account, which then cannot approve the releases of its runs."""
    row = await call.hub.store.transact(
        ci_logins.put, operator_origin(call), call.path["name"], login, username, call.now
    )
    return _serialize(row)


@routes.delete(PATH + "/{login}", allow=WRITE)
@Spec(returns=LOGIN)
async def unmap_login(call: Call) -> object:
    """Remove the mapping of a CI login."""
    row = await call.hub.store.transact(
        ci_logins.remove, operator_origin(call), call.path["name"], call.path["login"], call.now
    )
    return _serialize(row)
