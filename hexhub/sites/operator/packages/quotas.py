"""The operator's routes for what repositories accept: quotas, and new public packages."""

from __future__ import annotations

from hexhub.domain.catalog import public_packages, quotas
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.hub import Hub
from hexhub.schema import PUBLIC, Package, Quota
from hexhub.schema.public_packages import ALLOW, REFUSE
from hexhub.sites.operator.framework.paging import list_page
from hexhub.sites.operator.framework.pipeline import READ, WRITE, operator_origin, operator_pipeline
from hexhub.sites.operator.framework.specs import Spec

routes = Routes(operator_pipeline)

QUOTA = """{repository: str, bytes: int|null, used_bytes: int, packages: int|null,
    used_packages: int, updated_at: time}"""
PUBLIC_PACKAGES = "{names: [str], allowed: bool, is_default: bool, has_packages: bool}"


def _shown(quota: Quota) -> dict[str, object]:
    return {
        "repository": quota.repository,
        "bytes": quota.bytes,
        "used_bytes": quota.used_bytes,
        "packages": quota.packages,
        "used_packages": quota.used_packages,
        "updated_at": quota.updated_at,
    }


@routes.get("/quotas", allow=READ)
@Spec(returns=[QUOTA], paginated=True)
async def list_all(call: Call) -> object:
    """Every repository that has a quota."""
    with call.hub.store.view() as view:
        return list_page(call, view.scan(Quota), _shown)


@routes.put("/quotas/{repository}", allow=WRITE)
@Spec(returns=QUOTA)
async def put(call: Call, *, bytes: int | None, packages: int | None) -> object:
    """Limit `bytes` and `packages` of a repository; null for no limit."""
    quota = await call.hub.store.transact_in_thread(
        quotas.put, operator_origin(call), call.path["repository"], bytes, packages, call.now
    )
    return _shown(quota)


@routes.delete("/quotas/{repository}", allow=WRITE)
@Spec(returns="{repository: str}")
async def remove(call: Call) -> object:
    """Remove the limits."""
    repository = call.path["repository"]
    await call.hub.store.transact(quotas.remove, operator_origin(call), repository, call.now)
    return {"repository": repository}


@routes.get("/public-packages", allow=READ)
@Spec(returns=PUBLIC_PACKAGES)
async def show_public_packages(hub: Hub) -> object:
    """Whether the hub accepts new public packages, and whether it has any."""
    with hub.store.view() as view:
        return {
            "allowed": public_packages.is_allowed(view),
            "is_default": public_packages.choice(view) is None,
            "names": public_packages.list_names(view),
            "has_packages": next(view.scan(Package, PUBLIC), None) is not None,
        }


@routes.put("/public-packages", allow=WRITE)
@Spec(returns="{allowed: bool}")
async def choose_public_packages(call: Call, *, allowed: bool) -> object:
    """Allow or refuse new public packages. Existing ones receive releases either way."""
    choice = ALLOW if allowed else REFUSE
    await call.hub.store.transact(public_packages.put, operator_origin(call), choice, call.now)
    return {"allowed": allowed}


@routes.put("/public-packages/{name}", allow=WRITE)
@Spec(returns="{name: str, allowed: bool}")
async def choose_public_name(call: Call, *, allowed: bool) -> object:
    """Allow one new public package, or remove that exception. Returns whether it is now accepted."""
    name = call.path["name"]
    change = public_packages.allow_name if allowed else public_packages.refuse_name
    await call.hub.store.transact(change, operator_origin(call), name, call.now)
    with call.hub.store.view() as view:
        return {"name": name, "allowed": allowed or public_packages.is_allowed(view)}
