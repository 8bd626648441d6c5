"""Lets a submission take effect once, and gives a double click or a reload the first response.

The `once` field and the other values identify a submission. A response may show a secret, so it is
retained only in the memory of the node that sent it, and other nodes forward a repeat there.
"""

from __future__ import annotations

import asyncio
import base64
from contextlib import suppress
from dataclasses import dataclass
from datetime import datetime, timedelta
from functools import partial

from aiohttp.web import Response, StreamResponse

from cluster import Record
from hexhub.domain.accounts import sessions
from hexhub.domain.auth.form_submissions import CURRENT, SECRET_FIELDS, Submission
from hexhub.errors import HubError
from hexhub.http import forwarding
from hexhub.http.call import Call
from hexhub.http.routes import Handler
from hexhub.schema import Membership, SpentToken, User
from hexhub.sites.web.common import browser_sessions, flash, forms, pages, return_paths, targets

RESULTS_MAX = 500
FORWARDED = "X-HexHub-Repeat"
FORWARD_WAIT = timedelta(seconds=15)
ALREADY_SUBMITTED = "This form was already submitted, and was not applied again."
DEAD_SECRET = (
    "The secret that it showed has been replaced, revoked or used, and is no longer shown."
)


@dataclass(frozen=True, slots=True)
class _Result:
    response: Response
    expires_at: datetime
    roles: frozenset[str]
    """The response is not sent again once its user has lost one of these."""
    secret_rows: tuple[Record, ...]
    """Nor is it once one of these no longer has the secret that it may show."""


_results: dict[tuple[str, str, str | None], asyncio.Future[_Result | None]] = {}


async def run_once(call: Call, handler: Handler, page: str) -> StreamResponse:
    """Run a form's handler, unless the request is a repeat. `page` contains the form."""
    if not call.body.get("once") or forms.of(call).is_repeatable:
        return await handler(call)
    id, node = _identify(call), call.hub.node.settings.name
    key = node, id, call.visitor  # after a sign-out, the next user cannot reload a secret
    message = ALREADY_SUBMITTED
    while (first := _results.get(key)) is not None:
        result = await asyncio.shield(first)
        if result is not None and call.now < result.expires_at and result.roles <= _roles(call):
            if all(_is_valid(call, row) for row in result.secret_rows):
                return _copy(result.response)
            # The form's own URL may redirect by now, which would lose the message.
            message, page = f"{ALREADY_SUBMITTED} {DEAD_SECRET}", forms.page_of(call)
        if _results.get(key) is first:
            del _results[key]
    if spent := _find(call, id):
        return await _respond_to_repeat(call, spent, page, message)
    future = _results[key] = asyncio.get_running_loop().create_future()
    token = SpentToken(id=id, node=node, expires_at=call.now + sessions.LIFETIME)
    is_own_task = partial(_runs_in, asyncio.current_task())
    submission, result = Submission(token, is_own_task, partial(targets.guard, call)), None
    reset = CURRENT.set(submission)
    try:
        response = await _run(call, handler)
        if not submission.is_pending:
            result = _retain(call, response, submission.secret_rows)
        # A response that another member relays is already the first one.
        elif isinstance(response, Response) and (spent := _find(call, id)):
            return await _respond_to_repeat(call, spent, page)
        return response
    except HubError:
        if submission.is_pending and (spent := _find(call, id)):
            return await _respond_to_repeat(call, spent, page)
        raise
    finally:
        CURRENT.reset(reset)
        submission.is_pending = False
        future.set_result(result)
        _prune(call.now)


async def _run(call: Call, handler: Handler) -> StreamResponse:
    """An edit form's handler replaces the fields, but a repeat must be forwarded as it was sent."""
    body = call.body
    try:
        return await handler(call)
    finally:
        call.body = body


def _prune(now: datetime) -> None:
    """Delete expired responses first, so that redirects do not displace a page with a secret."""
    finished = {key: found.result() for key, found in _results.items() if found.done()}
    live = [key for key, result in finished.items() if result and now < result.expires_at]
    for key in finished.keys() - live[-RESULTS_MAX:]:
        del _results[key]


def _roles(call: Call) -> frozenset[str]:
    """Read the stored roles, because the form itself may have changed them."""
    with call.hub.store.view() as view:
        if call.session is None or (user := view.get(User, call.actor.name or "")) is None:
            return frozenset()
        rows = view.find(Membership, "user", user.username)
        roles = [f"{row.organization} {row.role}" for row in rows]
    return frozenset(("user", "admin" if user.admin else "user", *roles))


def _runs_in(task: object) -> bool:
    try:
        return asyncio.current_task() is task
    except RuntimeError:  # the thread of a slow transaction
        return True


def _identify(call: Call) -> str:
    fields = sorted(  # forwarding encodes an uploaded file in base64
        (str(name), base64.b64encode(value).decode() if isinstance(value, bytes) else value)
        for name, value in call.body.items()
        if isinstance(value, str | bytes)
    )
    return call.hub.secret_hash(f"submission {(call.request.path, fields)!r}")


def _find(call: Call, id: str) -> SpentToken | None:
    with call.hub.store.view() as view:
        return view.get(SpentToken, id)


def _retain(call: Call, response: StreamResponse, written: list[Record]) -> _Result | None:
    """A session cookie is sent only once. A redirect cannot be reloaded, so it expires soon."""
    cookie = browser_sessions.session_cookie(call.hub)
    if not isinstance(response, Response) or cookie in response.cookies:
        return None
    is_redirect = response.status == 303
    lifetime = timedelta(seconds=flash.MAX_AGE_S) if is_redirect else sessions.CONFIRMED_FOR
    secret_rows = () if is_redirect else tuple(written)
    return _Result(_copy(response), call.now + lifetime, _roles(call), secret_rows)


def _is_valid(call: Call, row: Record) -> bool:
    """Whether the secret that a form wrote is still stored, and not revoked."""
    table = type(row)
    with call.hub.store.view() as view:
        current = targets.read(view, table, targets.key_of(call, row), call.now)
    return bool(getattr(current, SECRET_FIELDS[table], None) == getattr(row, SECRET_FIELDS[table]))


def _copy(response: Response) -> Response:
    copy = Response(status=response.status, headers=response.headers.copy(), body=response.body)
    copy.cookies.update(response.cookies)
    return copy


async def _respond_to_repeat(
    call: Call, spent: SpentToken, page: str, message: str = ALREADY_SUBMITTED
) -> StreamResponse:
    if spent.node != call.hub.node.settings.name and FORWARDED not in call.request.headers:
        with suppress(HubError, TimeoutError):
            async with asyncio.timeout(FORWARD_WAIT.total_seconds()):
                return await forwarding.forward(call, spent.node, {FORWARDED: "1"})
    if call.session is None or not call.route.allow.credentials:
        page = return_paths.HOME if call.session else "/login"
    browser_sessions.ensure_visitor_cookie(call)
    return pages.redirect(page, message=f"\n{flash.NOTE}{message}")
