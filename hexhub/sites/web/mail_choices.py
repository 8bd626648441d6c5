"""Which mails people get: the page to choose them, and the link in each that ends its kind."""

from __future__ import annotations

import hmac

from aiohttp.web import Response, StreamResponse

from hexhub.domain import accounts, mails, users
from hexhub.errors import NotFound
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.schema import User
from hexhub.sites.web import pages
from hexhub.sites.web.account import PERSON, forms, signed_in

routes = Routes(forms)
link_routes = Routes(pages.web)
"""The key of these links is a secret, so they need no session: mail programs follow them, too."""

MAILS = {
    "release_published": "A package of mine was published",
    "advisory": "A security advisory affects a package of mine",
    "project_affected": "A project of mine has a new finding: an advisory, a retirement or a rule",
    "key_expiring": "An API key expires within a week: mine, or of an organization that I administer",
    "hook_off": "A webhook failed for days and was switched off",
    "owner_added": "A package of mine got another owner",
    "owner_removed": "A package of mine lost an owner",
    "member_added": "I was added to an organization",
}
"""What people may choose to be told of, by the template of the mail."""


@routes.get("/dashboard/mails", allow=PERSON)
async def show(call: Call) -> StreamResponse:
    """What to be told of."""
    user = signed_in(call)[0]
    return pages.page(
        "dashboard_mails.html",
        user=user,
        mails=MAILS,
        sends=call.hub.sender.enabled,
    )


@routes.post("/dashboard/mails", allow=PERSON)
async def save(call: Call) -> StreamResponse:
    """Choose which mails to receive."""
    wanted = frozenset(name for name in mails.OPTIONAL if f"mail:{name}" in call.body)
    await call.hub.store.transact(
        accounts.choose_mails, call.origin, signed_in(call)[0].username, wanted, call.now
    )
    return pages.redirect("/dashboard/mails")


def _of_link(call: Call) -> tuple[User, str]:
    """Whose mails of which kind a link ends. Raises NotFound."""
    to, template = str(call.query.get("to", "")), str(call.query.get("mail", ""))
    wanted = mails.off_key(call.hub.hashing_key, to, template)
    given = str(call.query.get("key", ""))
    if template not in MAILS or not hmac.compare_digest(given.encode(), wanted.encode()):
        raise NotFound("This link is not complete. Choose your mails on the page of your account.")
    with call.hub.store.view() as view:
        return users.find(view, to), template


def _page(user: User, template: str, *, done: bool) -> Response:
    return pages.page("mail_off.html", user=user, about=MAILS[template], done=done)


@link_routes.get("/mails/off", allow=pages.LINK_HOLDER)
async def ask(call: Call) -> StreamResponse:
    """Show a button. The link alone ends nothing: programs that scan mails follow links too."""
    user, template = _of_link(call)
    return _page(user, template, done=template in user.muted)


@link_routes.post("/mails/off", allow=pages.LINK_HOLDER)
async def end(call: Call) -> StreamResponse:
    """Send no more mails of this kind: by the button, or by a mail program (RFC 8058)."""
    user, template = _of_link(call)
    await call.hub.store.transact(
        accounts.mute_mail, call.origin, user.username, template, call.now
    )
    return _page(user, template, done=True)
