"""Pages for sending and accepting organization invitations."""

from __future__ import annotations

import re
import unicodedata
from collections.abc import Mapping

from aiohttp.web import Response, StreamResponse

from cluster import View
from hexhub.domain.accounts import invitations, memberships, organizations
from hexhub.domain.core import mail_queue, validation
from hexhub.errors import Errors, Invalid, NotFound, TooManyRequests
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.schema import Invitation, Organization
from hexhub.sites.shared.accounts import account_emails, invitations as shared
from hexhub.sites.web.common import edit_forms, form_errors, forms, pages, return_paths
from hexhub.sites.web.common.form_pipelines import (
    RECENTLY_AUTHENTICATED,
    SIGNED_IN,
    form_pipeline,
    form_secret,
    form_text,
)
from hexhub.sites.web.orgs import organization_header
from hexhub.sites.web.orgs.organization_webhooks import require_organization_admin
from hexhub.sites.web.sign_in.login import start_session

routes = Routes(form_pipeline)

ROLES = ("read", "write", "admin")
ADDRESSES_MAX = 50
QUOTES = "\"'`\u2018\u2019\u201a\u201c\u201d\u201e\xab\xbb"


async def _page(
    call: Call,
    found: Organization,
    *,
    invited: Mapping[str, str | None] = form_errors.NONE,
    refused: Mapping[str, str] = form_errors.NONE,
    errors: Mapping[str, str] = form_errors.NONE,
    status: int = 200,
) -> Response:
    with call.hub.store.view() as view:
        rows = invitations.pending(view, found.name, call.now)
        undelivered = {row.address for row in rows if _is_undelivered(view, row)}
    return pages.page(
        "orgs/organization_invitations.html",
        status=status,
        **await organization_header.template_context(call, found),
        rows=rows,
        undelivered=undelivered,
        roles=ROLES,
        invited=invited,
        refused=refused,
        errors=errors,
        mails=call.hub.sender.enabled,
    )


def _is_undelivered(view: View, row: Invitation) -> bool:
    mails = mail_queue.queued_at(view, row.created_at, row.address)
    return any(mail.error and mail.sent_at is None for mail in mails)


@routes.get("/orgs/{name}/invitations", allow=SIGNED_IN)
async def index(call: Call) -> StreamResponse:
    """List pending invitations, with the form to send one."""
    return await _page(call, require_organization_admin(call))


@routes.post("/orgs/{name}/invitations", allow=RECENTLY_AUTHENTICATED)
@forms.Form("Revoke invitation", "Invitation revoked.", "email, role", when="act=withdraw")
@forms.Form("Invite members", fields="email, role")
async def change(call: Call) -> StreamResponse:
    """Send or resend invitations, or withdraw one if `act` is `withdraw`."""
    found, address = require_organization_admin(call), form_text(call, "email")
    if form_text(call, "act") == "withdraw":
        withdraw = invitations.withdraw
        await call.hub.store.transact(withdraw, call.origin, found.name, address, call.now)
        return pages.redirect(f"/orgs/{found.name}/invitations")
    addresses = _split_addresses(address)
    if not 0 < len(addresses) <= ADDRESSES_MAX:
        errors = {"email": f"Enter 1 to {ADDRESSES_MAX} email addresses."}
        return await _page(call, found, errors=errors, status=422)
    with call.hub.store.view() as view:
        pending = {row.address for row in invitations.pending(view, found.name, call.now)}
    if form_text(call, "act") != "again" and (taken := sorted(pending.intersection(addresses))):
        problem = f"Already invited: {', '.join(taken)}. A new invitation cancels the earlier link."
        edit_forms.confirm_replacement(call, problem, f"/orgs/{found.name}/invitations")
    return await _invite_all(call, found, addresses)


def _split_addresses(text: str) -> list[str]:
    """Also accept a list from an email client, with entries such as `Nora Lee <nora@example.org>`."""
    text = re.sub("[\\u034f\\u115f\\u1160\\u3164\\ufe00-\\ufe0f\\uffa0]", "", text)
    visible = "".join(each for each in text.lower() if unicodedata.category(each) != "Cf")
    # A quoted name starts an entry. Any other name is the words before its `<`.
    visible = re.sub(
        '"[^"]{0,200}"', lambda quoted: quoted[0] if "@" in quoted[0] else ";", visible
    )
    found: list[str] = []
    for line in reversed(re.split(r"[;\r\n]", visible)):
        is_name = False
        for word in reversed(re.findall(r"<|[^\s,<>]+", line)):
            is_name = word == "<" or (is_name and not re.search(r"@|\w\.\w\w", word))
            if not is_name and (address := word.strip(QUOTES)):
                found.append(address)
    return list(dict.fromkeys(reversed(found)))


async def _invite_all(call: Call, found: Organization, addresses: list[str]) -> Response:
    """One refused address must not hide the links of the others, which are shown only once."""
    invited: dict[str, str | None] = {}
    refused: dict[str, str] = {}
    role, status = form_text(call, "role"), 200
    for address in addresses:
        try:
            _, invited[address] = await shared.invite(call, call.origin, found.name, address, role)
        except Invalid as error:
            problems = (f"The {field} {problem}." for field, problem in error.errors.items())
            refused[address], status = " ".join(problems), 422
        except TooManyRequests as error:
            refused[address], status = str(error), 429
    return await _page(call, found, invited=invited, refused=refused, status=status)


def _token_hash(call: Call) -> str:
    return call.hub.secret_hash(str(call.parameter("key") or ""))


def _sign_in_url(call: Call, page: str = "/login") -> str:
    """Return the URL that signs in and comes back to this invitation."""
    return return_paths.with_return(page, f"/invitation?key={call.parameter('key')}")


def _offer(call: Call, errors: Errors, status: int = 200) -> Response:
    with call.hub.store.view() as view:
        row = invitations.find(view, _token_hash(call), call.now)
        user = call.actor.user
        role = memberships.manual_role(view, row.organization, user.username) if user else None
    return pages.page(
        "orgs/invitation.html",
        status=status,
        invitation=row,
        already=invitations.ALREADY_MEMBER if organizations.role_includes(role, row.role) else None,
        key=call.parameter("key"),
        sign_in_url=_sign_in_url(call),
        provider=call.hub.auth.sso.settings,
        sso_url=_sign_in_url(call, "/login/sso"),
        errors=errors,
        username=form_text(call, "username"),
        email=form_text(call, "email") or row.address,
    )


@routes.get("/invitation", allow=pages.LINK_HOLDER)
async def show(call: Call) -> StreamResponse:
    """Show the invitation. A GET must not accept it, because email scanners follow links."""
    try:
        return _offer(call, {})
    except NotFound:
        return pages.page("orgs/invitation_ended.html", status=404)


@routes.post("/invitation", allow=pages.LINK_HOLDER)
@forms.Form("Join organization")
async def join(call: Call) -> StreamResponse:
    """Accept as the signed-in user, or create an account even if registration is closed."""
    store, token_hash = call.hub.store, _token_hash(call)
    with store.view() as view:
        organization = invitations.find(view, token_hash, call.now).organization
    user = call.actor.user
    try:
        if user is not None:
            await store.transact(
                invitations.accept, call.origin, token_hash, user.username, call.now
            )
            return pages.redirect(f"/orgs/{organization}")
        if not call.hub.password_sign_in:
            return pages.redirect(_sign_in_url(call))
        password = form_secret(call, "password")
        validation.check({"password": validation.password(password)})
        new_user = await store.transact(
            invitations.join,
            call.origin,
            token_hash,
            form_text(call, "username"),
            form_text(call, "email"),
            await call.hub.auth.passwords.hash(password),
            call.now,
            confirm_addresses=call.hub.confirm_addresses,
        )
    except Invalid as error:
        return _offer(call, error.errors, 422)
    if call.hub.confirm_addresses and new_user.primary is not None and not new_user.verified:
        await account_emails.verify_address(call, new_user.username, new_user.primary.address)
    return await start_session(call, new_user.username, back=f"/setup?repository={organization}")
