"""Links to user profiles. Disabled, suspended and deleted users have no profile page."""

from __future__ import annotations

from typing import TYPE_CHECKING
from urllib.parse import quote

from markupsafe import Markup

from hexhub.schema import User

if TYPE_CHECKING:
    from hexhub.http.call import Call


def user_link(call: Call, username: str) -> str:
    """Return a link to the user's profile, or only the name if there is no profile."""
    with call.hub.store.view() as view:
        user = view.get(User, username)
    if user is None or user.disabled:
        return username
    return Markup('<a href="/users/{}">{}</a>').format(quote(username, safe=""), username)
