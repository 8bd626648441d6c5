"""Emails one-time links for address verification, password reset and reauthentication."""

from __future__ import annotations

from dataclasses import replace
from datetime import timedelta
from urllib.parse import urlencode

from cluster import Transaction, View
from hexhub.domain.accounts import emails, users
from hexhub.domain.core import mail_queue
from hexhub.domain.core.audit import Origin
from hexhub.domain.sso import managed_accounts
from hexhub.errors import Forbidden, NotFound, TooManyRequests
from hexhub.formats.configuration.strictness import REQUIRED_GROUP
from hexhub.http import auth
from hexhub.http.call import Call
from hexhub.hub import Hub
from hexhub.schema import Link, User
from hexhub.services.limits.failed_attempts import MAIL_OF_USER, RESET_OF_IP

GOOD_FOR = timedelta(hours=24)
CONFIRM_FOR = timedelta(minutes=30)


async def verify_address(call: Call, username: str, address: str) -> None:
    """Email a verification link. Raises TooManyRequests."""
    hub = call.hub
    if hub.auth.attempts.is_exhausted(MAIL_OF_USER, username, call.now):
        raise TooManyRequests("Too many emails requested. Try again later.")
    hub.auth.attempts.record_failure(MAIL_OF_USER, username, call.now)
    token = hub.new_token()
    query = urlencode({"username": username, "email": address, "key": token})
    await hub.store.transact(
        emails.send_verification,
        call.origin,
        username,
        address,
        hub.secret_hash(token),
        f"{hub.url}/email/verify?{query}",
        call.now,
    )


async def password_link(call: Call, origin: Origin, username: str) -> str:
    """Create a one-time password link for an operator to give to a user."""
    hub = call.hub
    token = hub.new_token()
    await hub.store.transact(
        users.add_link,
        origin,
        hub.secret_hash(token),
        "password",
        username,
        call.now + GOOD_FOR,
        call.now,
        created_by=origin.creator,
    )
    return _password_address(hub, username, token)


def _password_address(hub: Hub, username: str, token: str) -> str:
    query = urlencode({"username": username.lower(), "key": token})
    return f"{hub.url}/password/new?{query}"


async def confirm_sign_in(call: Call, username: str, back: str) -> None:
    """Email a reauthentication link that returns to `back`. Raises TooManyRequests."""
    hub = call.hub
    if hub.auth.attempts.is_exhausted(MAIL_OF_USER, username, call.now):
        raise TooManyRequests("Too many emails requested. Try again later.")
    hub.auth.attempts.record_failure(MAIL_OF_USER, username, call.now)
    token = hub.new_token()
    link = f"{hub.url}/login/confirm/link?{urlencode({'key': token, 'return': back})}"

    def queue(tx: Transaction) -> None:
        until = call.now + CONFIRM_FOR
        token_hash = hub.secret_hash(token)
        users.add_link(tx, call.origin, token_hash, users.CONFIRM, username, until, call.now)
        values = {"username": username, "link": link}
        mail_queue.queue_for_users(tx, [username], "confirm_sign_in", values, call.now)

    await hub.store.transact(queue)


async def reset_password(call: Call, who: str) -> None:
    """Email a reset link. `who` is a username or verified address.

    An unknown user also causes a write, so timing does not reveal whether the account exists.
    Raises TooManyRequests, or Forbidden if password sign-in is disabled.
    """
    hub = call.hub
    if not hub.password_sign_in:
        raise Forbidden(auth.PASSWORDS_OFF)
    _require_group_check(hub)
    if hub.auth.attempts.is_exhausted(RESET_OF_IP, call.ip, call.now):
        raise TooManyRequests("Too many password resets. Please try again later.")
    hub.auth.attempts.record_failure(RESET_OF_IP, call.ip, call.now)
    token = hub.new_token()
    with hub.store.view() as view:
        user = _find(view, who)
    if user is not None and hub.auth.attempts.is_exhausted(MAIL_OF_USER, user.username, call.now):
        user = None
    if user is not None:
        hub.auth.attempts.record_failure(MAIL_OF_USER, user.username, call.now)
    username = user.username if user else ""
    link = _password_address(hub, username, token)

    def queue(tx: Transaction) -> str | None:
        token_hash, user = hub.secret_hash(token), tx.get(User, username) if username else None
        account = _derive(tx, hub, user) if user else None
        if account is None or account.reset_refusal:
            tx.put(Link(token_hash=token_hash, purpose="none", username="", expires_at=call.now))
            return account.reset_refusal if account else None
        until, values = call.now + GOOD_FOR, {"username": username, "link": link}
        users.add_link(tx, call.origin, token_hash, "password", username, until, call.now)
        if account.address is not None:  # the account's own may be a mailbox that was reassigned
            mail_queue.queue(tx, account.address, "password_reset", values, call.now)
        else:
            mail_queue.queue_for_users(tx, [username], "password_reset", values, call.now)
        return None

    if refusal := await hub.store.transact(queue):
        cause = f"password reset refused: {refusal}"
        hub.auth.sso.failures.record(cause, call.now, username, event="password reset refused")


def find_password_link(view: View, call: Call, token_hash: str) -> Link:
    """Return a password link. An emailed one ends when its user could not request it again.

    Raises NotFound.
    """
    link = users.find_link(view, token_hash, "password", call.now)
    user = users.find(view, link.username)
    if user.disabled:
        raise NotFound("This account is suspended. Ask an administrator to resume it.")
    if not link.created_by:
        _require_group_check(call.hub)
    if not link.created_by and _derive(view, call.hub, user).reset_refusal:
        raise NotFound("This link is no longer valid")
    return link


def _require_group_check(hub: Hub) -> None:
    """Raise Forbidden if the cluster requires a group, and this node cannot check for it."""
    if hub.settings.is_group_disputed:
        raise Forbidden(
            f"This node cannot reset passwords. It lacks {REQUIRED_GROUP}, and the voters' values "
            "differ. Ask an administrator to set it."
        )
    if hub.auth.sso.settings is None and REQUIRED_GROUP in hub.settings.inherited:
        raise Forbidden(
            f"This node cannot reset passwords. It inherits {REQUIRED_GROUP} from its cluster, "
            "but lacks HEXHUB_OIDC_ISSUER. Ask an administrator to set it."
        )


def _derive(view: View, hub: Hub, user: User) -> managed_accounts.Account:
    """Without SSO, every account is local, whatever an earlier provider reported."""
    facts, provider = managed_accounts.load(view, user), hub.auth.sso.settings
    if provider is None:
        return managed_accounts.derive(replace(facts, is_managed=False))
    return managed_accounts.derive(facts, provider.required_group)


def _find(view: View, who: str) -> User | None:
    if "\0" in who or not who:
        return None
    try:
        user = users.find_by_address(view, who) if "@" in who else users.find(view, who)
    except NotFound:
        return None
    return user if user is not None and not user.disabled and user.primary is not None else None
