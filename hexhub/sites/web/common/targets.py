"""Lets a form act only on the rows that its page showed.

The signed `target` field names them, each with a digest of its identity and of the values that the
form overwrites. It is checked before the handler, and again in the handler's first transaction.
"""

from __future__ import annotations

import base64
import hashlib
import hmac
from datetime import datetime

import msgspec
from aiohttp.web import StreamResponse

from cluster import Record, Transaction, View
from hexhub import schema
from hexhub.domain.accounts import effective_credentials, viewers
from hexhub.domain.auth import form_submissions, tokens
from hexhub.errors import NotFound
from hexhub.http.call import Call
from hexhub.http.routes import Handler

FIELD = "target"
ADMINISTRATION = "/admin"
SIGNATURE_LENGTH = 24
CHANGED = "Nothing was changed, because the item was changed or replaced after you opened the page."
DELETED = "Nothing was changed, because the item was removed after you opened the page."


class Outdated(Exception):
    """Interrupts a form whose target has changed, or no longer exists."""

    def __init__(self, *, is_deleted: bool = False) -> None:
        super().__init__(f"{DELETED if is_deleted else CHANGED} This is the current state.")
        self.is_deleted = is_deleted


class _Target(msgspec.Struct, array_like=True):
    scope: str
    """The repository or `ADMINISTRATION` that the page required access to. May be empty."""
    values: str
    rows: list[tuple[tuple[str, ...], bytes]]
    """The table and key of each row, and its digest."""


def encode(call: Call | None, *rows: Record | tuple[str, ...], values: str = "") -> str:
    """Return the field for rows, or their names, such as `("Key", lookup)`.

    `values` lists the attributes that the form overwrites. Without rows, the field only reports the
    handler's NotFound as a removed item.
    """
    if call is None:
        return ""
    digests = []
    with call.hub.store.view() as view:
        for row in rows:
            if isinstance(row, tuple):
                digests.append((row, _digest(_find(view, row, call.now), values)))
            else:
                digests.append(((type(row).__name__, *key_of(call, row)), _digest(row, values)))
    scope = _scope(call, [name for name, _ in digests])
    packed = msgspec.msgpack.encode(_Target(scope, values, digests))
    text = base64.urlsafe_b64encode(packed).decode()
    return _sign(call, text) + text


def key_of(call: Call, row: Record) -> tuple[str, ...]:
    """Return the parts of a row's key."""
    return tuple(getattr(row, name) for name in call.hub.store.schema.of(type(row)).key)


def _scope(call: Call, rows: list[tuple[str, ...]]) -> str:
    if call.route.pattern.startswith(ADMINISTRATION):
        return ADMINISTRATION
    if call.route.pattern.startswith("/orgs/"):
        return call.path["name"].lower()
    return next((row[1] for row in rows if row[0] in ("Package", "StagedRelease")), "")


def _sign(call: Call, text: str) -> str:
    """Without a signature, anyone could test a guess about any row."""
    return call.hub.secret_hash(f"target {text}")[:SIGNATURE_LENGTH]


def _decode(call: Call) -> _Target | None:
    """Return None for a form without a target. Raises Outdated for an invalid signature."""
    if not (given := call.body.get(FIELD)):
        return None
    signature, text = str(given)[:SIGNATURE_LENGTH], str(given)[SIGNATURE_LENGTH:]
    if not (str(given).isascii() and hmac.compare_digest(signature, _sign(call, text))):
        raise Outdated
    return msgspec.msgpack.decode(base64.urlsafe_b64decode(text), type=_Target)


def read(view: View, table: type[Record], key: tuple[str, ...], now: datetime) -> Record | None:
    """Return a row. A revoked or expired credential counts as deleted, although its row remains."""
    row = view.get(table, *key)
    if isinstance(row, schema.Token):
        return row if tokens.live_of_keys(view, [row], now) else None
    if isinstance(row, schema.Key):
        row = effective_credentials.key(view, row)
        return None if row.revoked(now) else row
    return row


def _find(view: View, name: tuple[str, ...], now: datetime) -> Record | None:
    return read(view, getattr(schema, name[0]), name[1:], now)


def _digest(row: Record | None, values: str) -> bytes:
    """The creation time tells a row from a later one of the same name. Empty without a row."""
    if row is None:
        return b""
    state = [getattr(row, each, None) for each in ("created_at", *values.split())]
    return hashlib.sha256(msgspec.msgpack.encode(state)).digest()[:8]


def _require_current(call: Call, target: _Target) -> None:
    with call.hub.store.view() as view:
        for name, shown in target.rows:
            if (current := _digest(_find(view, name, call.now), target.values)) != shown:
                raise Outdated(is_deleted=not current)


def _has_access(call: Call, scope: str) -> bool:
    if scope == ADMINISTRATION:
        return call.actor.user is not None and call.actor.user.admin
    with call.hub.store.view() as view:
        return scope in ("", schema.PUBLIC) or viewers.may_see(view, call.viewer, scope, None)


async def run(call: Call, handler: Handler) -> StreamResponse:
    """Run a form's handler. Raises Outdated."""
    target = _decode(call)
    if target is None or not _has_access(call, target.scope):
        return await handler(call)  # its refusal reveals nothing about the target
    _require_current(call, target)
    try:
        return await handler(call)
    except NotFound:
        if (submission := form_submissions.CURRENT.get()) and not submission.is_pending:
            raise  # the form has changed something
        if target.rows:  # it may also mean that the caller lacks a role
            _require_current(call, target)
            raise
        raise Outdated(is_deleted=True) from None


def guard(call: Call, tx: Transaction) -> None:
    """Raise Outdated, or make a later change of the target a conflict of this transaction."""
    if (target := _decode(call)) is not None:
        for name, _ in target.rows:
            tx.get(getattr(schema, name[0]), *name[1:])
        _require_current(call, target)  # in a new view, because `tx` reads its own writes
