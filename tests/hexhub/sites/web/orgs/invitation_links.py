"""Creates invitation links."""

from __future__ import annotations

from hexhub.domain.accounts import invitations
from hexhub.domain.core.audit import OPERATOR
from tests.hexhub.hubs import TestHub

PASSWORD = "correct horse battery"
NEW = {"username": "nia", "email": "nia@example.org", "password": PASSWORD}


async def link_for(hub: TestHub, role: str = "write", link: str | None = None) -> str:
    """Return the path of a new invitation. With `link`, it counts as emailed."""
    of, token = hub.hub, hub.hub.new_token()
    await of.store.transact(
        invitations.invite,
        OPERATOR,
        "acme",
        "Nia@example.org",
        role,
        of.secret_hash(token),
        link,
        of.now(),
    )
    return f"/invitation?key={token}"
