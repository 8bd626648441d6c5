"""Email notification preferences and unsubscribe links."""

from __future__ import annotations

import hmac

from aiohttp.web import Response, StreamResponse

from hexhub.domain.accounts import users
from hexhub.domain.core import mail_queue
from hexhub.domain.lifecycle import accounts
from hexhub.errors import NotFound
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.schema import User
from hexhub.sites.web.common import edit_forms, forms, pages
from hexhub.sites.web.common.form_pipelines import SIGNED_IN, form_pipeline, require_session

routes = Routes(form_pipeline)
link_routes = Routes(pages.web)
"""Unsubscribe links carry a secret key and need no session, so email clients can use them."""

MAILS = {
    "release_published": "One of my packages is published, replaced or reverted",
    "advisory": "A security advisory affects one of my packages",
    "project_affected": "One of my projects has a new finding (advisory, retirement or rule)",
    "key_expiring": "An API key that I own or administer expires within a week",
    "hook_off": "A webhook is disabled after repeated failures",
    "hub_problem": "A hub that I administer has a problem for 15 minutes, or it is resolved",
    "owner_added": "An owner is added to one of my packages",
    "owner_removed": "An owner is removed from one of my packages",
    "member_added": "I am added to an organization",
}
"""Labels of the optional notifications, by email template."""


@routes.get("/dashboard/notifications", allow=SIGNED_IN)
async def show(call: Call) -> StreamResponse:
    """Show the notification preferences."""
    user = require_session(call)[0]
    return pages.page(
        "user/dashboard_mails.html",
        user=user,
        mails=MAILS,
        stored=_fields(user),
        sends=call.hub.sender.enabled,
    )


def _fields(user: User) -> edit_forms.Fields:
    return {f"mail:{name}": None if name in user.muted else "on" for name in MAILS}


@routes.post("/dashboard/notifications", allow=SIGNED_IN)
@forms.Form("Save notifications", "Notifications saved.", "mail:*")
async def save(call: Call) -> StreamResponse:
    """Save the notification preferences."""
    edit_forms.merge(call, _fields(require_session(call)[0]))
    wanted = frozenset(name for name in mail_queue.OPTIONAL if f"mail:{name}" in call.body)
    await call.hub.store.transact(
        accounts.set_email_preferences,
        call.origin,
        require_session(call)[0].username,
        wanted,
        call.now,
    )
    return pages.redirect("/dashboard/notifications")


def _verify_link(call: Call) -> tuple[User, str]:
    """Verify an unsubscribe link and return its user and email template. Raises NotFound."""
    to, template = str(call.query.get("to", "")), str(call.query.get("mail", ""))
    wanted = mail_queue.unsubscribe_token(call.hub.keys.hashing_key, to, template)
    given = str(call.query.get("key", ""))
    if template not in MAILS or not hmac.compare_digest(given.encode(), wanted.encode()):
        raise NotFound("This link is invalid. Manage notifications in your account settings.")
    with call.hub.store.view() as view:
        return users.find(view, to), template


def _page(user: User, template: str, *, done: bool) -> Response:
    return pages.page("user/unsubscribe.html", user=user, about=MAILS[template], done=done)


@link_routes.get("/mails/off", allow=pages.LINK_HOLDER)
async def show_unsubscribe(call: Call) -> StreamResponse:
    """Show the unsubscribe form. A GET changes nothing, because email scanners follow links."""
    user, template = _verify_link(call)
    return _page(user, template, done=template in user.muted)


@link_routes.post("/mails/off", allow=pages.LINK_HOLDER)
async def unsubscribe(call: Call) -> StreamResponse:
    """Unsubscribe from one notification, through the form or by one-click POST (RFC 8058)."""
    user, template = _verify_link(call)
    await call.hub.store.transact(
        accounts.unsubscribe, call.origin, user.username, template, call.now
    )
    return _page(user, template, done=True)
