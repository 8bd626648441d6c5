"""Operator routes for the cluster-wide mirror settings, which `/admin/upstream` also changes."""

from __future__ import annotations

from hexhub.domain.core import change_notices
from hexhub.domain.core.change_notices import NoticeKind
from hexhub.domain.operations import mirror_settings
from hexhub.errors import Invalid
from hexhub.formats.configuration import digit_groups
from hexhub.formats.configuration.upstream_options import OPTIONS
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.hub import Hub
from hexhub.sites.operator.framework.pipeline import READ, WRITE, operator_origin, operator_pipeline
from hexhub.sites.operator.framework.specs import Spec

routes = Routes(operator_pipeline)

SETTINGS = """{paused: bool, offline: bool, complete: bool|null, configured_complete: bool,
    settings: [{name: str, unit: str, override: int|null, configured: int}]}"""


@routes.get("/mirror/settings", allow=READ)
@Spec(returns=SETTINGS)
async def show_settings(hub: Hub) -> object:
    """List the cluster's overrides. `configured` and `offline` are the responding node's values."""
    return _serialize(hub)


def _serialize(hub: Hub) -> dict[str, object]:
    own = hub.registry.settings_override
    with hub.store.view() as view:
        stored = mirror_settings.current(view)
    return {
        "paused": stored.paused,
        "offline": own.offline,
        "complete": stored.complete,
        "configured_complete": own.configured.complete,
        "settings": [
            {
                "name": name,
                "unit": option.unit,
                "override": getattr(stored, name),
                "configured": getattr(own.configured, name),
            }
            for name, option in OPTIONS.items()
        ],
    }


@routes.post("/mirror/settings", allow=WRITE)
@Spec(idempotent=True, returns=SETTINGS)
async def set_override(call: Call, *, name: str, value: str | None) -> object:
    """Override a setting on all nodes. Without `value`, remove its override, or that of `complete`."""
    if name not in OPTIONS and (name, value) != ("complete", None):
        raise Invalid({"name": f"must be one of {', '.join(OPTIONS)}"})
    if value is not None and not (value := value.strip()):
        raise Invalid({"value": "must not be empty"})
    parsed = getattr(mirror_settings.parse_form({name: value or ""}, paused=False), name)
    await call.hub.store.transact(
        mirror_settings.change, operator_origin(call), {name: parsed}, call.now
    )
    if problem := digit_groups.find_problem(value or ""):
        change_notices.warn(NoticeKind.AMBIGUOUS_NUMBER, problem)
    if name == "quota" and (problem := digit_groups.find_quota_problem(value or "")):
        change_notices.warn(NoticeKind.AMBIGUOUS_NUMBER, problem)
    return _serialize(call.hub)


@routes.post("/mirror/pause", allow=WRITE)
@Spec(idempotent=True, returns=SETTINGS)
async def pause(call: Call, *, resume: bool) -> object:
    """Pause or `resume` the upstream requests of all nodes."""
    await call.hub.store.transact(
        mirror_settings.change, operator_origin(call), {"paused": not resume}, call.now
    )
    return _serialize(call.hub)
