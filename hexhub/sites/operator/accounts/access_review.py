"""Access reviews for `hexhub user access` and `hexhub doctor`."""

from __future__ import annotations

from dataclasses import asdict

from hexhub.derived import table_scans
from hexhub.domain.lifecycle.access_review import concerns, of_public_packages
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.hub import Hub
from hexhub.sites.operator.framework.pipeline import READ, operator_pipeline
from hexhub.sites.operator.framework.specs import Spec
from hexhub.sites.shared.accounts import access_review

routes = Routes(operator_pipeline)

GRANT = """{kind: str, organization: str, name: str, created_by: str, created_at: time,
    command: str}"""
OWNERSHIP = "{package: str, username: str, level: str, command: str}"


@routes.get("/users/{name}/access", allow=READ)
@Spec(
    returns=(
        """{username: str, state: str, blocked_since: time|null, admin: bool,
    organizations: [{name: str, role: str, groups: [str]}],
    packages: [{name: str, level: str, owning_organization: str|null,
    command: str|null}], keys: [{name: str, permissions: [str], last_used_at: time|null,
    expires_at: time|null}], sessions: [{kind: str, name: str|null, expires_at: time}],
    approvals: array, orphaned_packages: [{name: str, next_step: str}]}""",
        {"grants": [GRANT]},
    )
)
async def user_access(call: Call) -> object:
    """Everything that a user can reach or has granted."""
    return await access_review.of_user(call, call.path["name"])


@routes.get("/packages/review", allow=READ)
@Spec(
    returns=[
        ("{organization: str, packages: [str], rules: [str]}", {"non_member_owners": [OWNERSHIP]})
    ],
    paginated=True,
)
async def packages_to_review(hub: Hub) -> object:
    """List each organization's public packages, their rules and their non-member owners."""
    return await table_scans.read_in_thread(hub.store, of_public_packages)


@routes.get("/grants/review", allow=READ)
@Spec(returns=[(GRANT, "{reason: str, restart_command: str|null}")], paginated=True)
async def grants_to_review(hub: Hub) -> object:
    """List the keys and other grants that their creator is no longer permitted to create."""
    found = await table_scans.read_in_thread(hub.store, concerns, hub.now())
    return [
        asdict(each.grant) | {"reason": each.reason, "restart_command": each.restart_command}
        for each in found
    ]
