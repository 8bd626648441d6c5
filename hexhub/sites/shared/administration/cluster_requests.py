"""Maps the HTTP requests that change a member to `cluster_changes`, and its outcome to JSON."""

from __future__ import annotations

from dataclasses import asdict

from hexhub.actions.cluster_membership import cluster_changes
from hexhub.domain.core import audit
from hexhub.errors import Invalid
from hexhub.formats.network.admin_requests import KEY_HEADER
from hexhub.http import parameters
from hexhub.http.call import Call

QUERY = {"skip_copy": bool, "wait": str | None, "sources": str | None}
WAIT_MAX_S = 3600
ROLE_WAIT_S = 2
"""The default for promotions and demotions, whose callers repeat the request."""


def wait_of(call: Call) -> int | None:
    """Return the `wait` parameter in seconds. Raises Invalid."""
    given = call.query.get("wait")
    if given is None:
        return None
    if not (given.isascii() and given.isdigit() and len(given) < 5 and int(given) <= WAIT_MAX_S):
        raise Invalid({"wait": f"must be a number of seconds up to {WAIT_MAX_S}"})
    return int(given)


async def run(
    call: Call, origin: audit.Origin, action: cluster_changes.Action, name: str
) -> tuple[dict[str, object], int]:
    """Change a member, and return the response's body and status.

    A removal returns 200 only when it is complete, and 202 only to a caller that sent `wait`.
    """
    removes, wait_s = action in ("leave", "remove"), wait_of(call)
    is_job = action != "leave" and KEY_HEADER in call.request.headers  # it outlives its request
    outcome = await cluster_changes.apply(
        call.hub,
        cluster_changes.MemberChange(
            action=action,
            name=name,
            origin=origin,
            skip_copy=parameters.flag(call, "skip_copy"),
            wait_s=wait_s if wait_s is not None else float("inf") if removes else ROLE_WAIT_S,
            sources=frozenset(call.query.get("sources", "").split(",")),
            is_abandoned=lambda: not is_job and call.request.transport is None,
        ),
    )
    pending = outcome.pending_objects
    value: dict[str, object] = {
        "pending_objects": pending,
        "sources": outcome.sources,
        "lost": outcome.lost,
        "loosened": [asdict(each) for each in outcome.loosened],
    }
    if not removes:
        is_replica = (action == "demote") != bool(pending)
        return {"member": name, "role": "replica" if is_replica else "voter", **value}, 200
    if pending:
        return value, 202
    return {"left" if action == "leave" else "removed": name, **value}, 200
