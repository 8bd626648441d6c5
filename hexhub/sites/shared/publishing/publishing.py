"""Changes publishing rules and approves releases for the Hex API and the operator API."""

from __future__ import annotations

from hexhub.domain.catalog import publishing_rules
from hexhub.domain.core.audit import Origin
from hexhub.domain.publishing import approvals
from hexhub.http.call import Call
from hexhub.schema import Release, StagedRelease

CONTROL_FIELDS = ("_format", "_method")
"""Body fields that are not rules."""


async def change_rules(
    call: Call, origin: Origin, repository: str, package: str
) -> dict[str, object]:
    """Apply the rules in the body, and return the serialized result."""
    given = {str(key): value for key, value in call.body.items() if key not in CONTROL_FIELDS}
    rules = await call.hub.store.transact(
        publishing_rules.change, origin, repository, package, given, call.now
    )
    return publishing_rules.serialize_with_votes(rules)


async def approve_release(call: Call, origin: Origin, repository: str) -> Release | StagedRelease:
    """Approve the release in the path, if it matches `checksum` and `docs_checksum`."""
    checksums = (call.parameter("checksum"), call.parameter("docs_checksum"))
    return await call.hub.store.transact(
        approvals.approve,
        origin,
        repository,
        call.path["name"],
        call.path["version"],
        approvals.ReviewedChecksums(*(None if each is None else str(each) for each in checksums)),
        call.hub.admission_settings,
        call.now,
    )
