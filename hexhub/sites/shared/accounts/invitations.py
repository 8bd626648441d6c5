"""Creates and serializes invitations for the API, CLI and web UI."""

from __future__ import annotations

from urllib.parse import urlencode

from hexhub.domain.accounts import invitations
from hexhub.domain.core.audit import Origin
from hexhub.errors import TooManyRequests
from hexhub.http.call import Call
from hexhub.schema import Invitation
from hexhub.services.limits.failed_attempts import MAIL_OF_USER


async def invite(
    call: Call, origin: Origin, organization: str, address: object, role: object
) -> tuple[Invitation, str | None]:
    """Send or resend an invitation. Also returns the link if it could not be emailed.

    Raises Invalid, NotFound, or TooManyRequests if the address is rate-limited.
    """
    hub, token = call.hub, call.hub.new_token()
    who = str(address).strip().lower()
    if hub.sender.enabled and hub.auth.attempts.is_exhausted(MAIL_OF_USER, who, call.now):
        raise TooManyRequests("Too many emails sent to this address. Try again later.")
    link = f"{hub.url}/invitation?{urlencode({'key': token})}"
    row = await hub.store.transact(
        invitations.invite,
        origin,
        organization,
        address,
        role or "read",
        hub.secret_hash(token),
        link if hub.sender.enabled else None,
        call.now,
    )
    if not row.mailed:
        return row, link
    hub.auth.attempts.record_failure(MAIL_OF_USER, who, call.now)
    return row, None


def serialize(row: Invitation, link: str | None = None) -> dict[str, object]:
    """Serialize an invitation. Pass `link` only if the inviter must deliver it."""
    value: dict[str, object] = {
        "email": row.address,
        "role": row.role,
        "mailed": row.mailed,
        "created_by": row.created_by or row.invited_by,
        "inserted_at": row.created_at,
        "expires_at": row.expires_at,
    }
    return value if link is None else value | {"link": link}
