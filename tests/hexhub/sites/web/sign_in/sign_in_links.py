"""Creates one-time sign-in links."""

from __future__ import annotations

from hexhub.sites.shared.accounts import account_emails
from tests.hexhub import hubs


async def link_for(hub, name):
    """Return the link that `hexhub user password` prints."""
    call = type("Call", (), {"hub": hub.hub, "now": hub.hub.now()})
    address = await account_emails.password_link(call, hubs.OPERATOR, name)
    return address.removeprefix(hub.hub.url)
