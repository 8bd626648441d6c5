"""Webhooks as the API, the pages and the operator's commands make and show them."""

from __future__ import annotations

import secrets

from hexhub.domain import encryption, hooks
from hexhub.domain.audit import Origin
from hexhub.errors import Invalid
from hexhub.formats import sealed, webhook
from hexhub.http.call import Call
from hexhub.hub import Hub
from hexhub.schema import Delivery, Hook


class Box:
    """Encrypts the secrets of webhooks with the hub's own."""

    def __init__(self, hub: Hub) -> None:
        self._hub = hub

    def seal(self, value: bytes) -> bytes:
        """Encrypt an address or a secret."""
        nonce, hub = secrets.token_bytes(sealed.NONCE_SIZE), self._hub
        return sealed.wrap(hub.sealing_key, hooks.PURPOSE, value, nonce, hub.store.schema_number)

    def open(self, wrapped: bytes) -> bytes:
        """Raises Malformed."""
        return sealed.unwrap(self._hub.sealing_key, hooks.PURPOSE, wrapped)

    def make(self) -> bytes:
        """A new secret to sign events with."""
        return secrets.token_bytes(webhook.SECRET_SIZE)


async def add(
    call: Call, origin: Origin, organization: str, url: object, format: object, events: object
) -> tuple[Hook, str]:
    """Make a hook. Returns it with its secret, which nobody can read again. Raises Invalid."""
    if problem := hooks.url_problem(url):
        raise Invalid({"url": problem})
    box = Box(call.hub)
    secret = box.make()
    kept = (box.seal(str(url).encode()), box.seal(secret))
    row = await call.hub.store.transact(
        encryption.guarded(call.hub.root, hooks.add),
        origin,
        organization,
        url,
        format or hooks.usual_format(url),
        ["*"] if events is None else events,
        kept,
        call.now,
    )
    return row, webhook.written(secret)


async def new_secret(call: Call, origin: Origin, organization: str, id: str) -> tuple[Hook, str]:
    """Replace the secret; for a day the former one signs too."""
    box = Box(call.hub)
    secret = box.make()
    kept = box.seal(secret)
    row = await call.hub.store.transact(
        encryption.guarded(call.hub.root, hooks.change),
        origin,
        organization,
        id,
        call.now,
        secret=kept,
    )
    return row, webhook.written(secret)


def shown(row: Hook) -> dict[str, object]:
    """A hook, without its secrets."""
    return {
        "id": row.id,
        "address": row.address,
        "format": row.format,
        "events": list(row.events),
        "active": row.off is None,
        "off_because": row.off,
        "created_by": row.made_by,
        "inserted_at": row.created_at,
        "updated_at": row.updated_at,
    }


def shown_delivery(row: Delivery) -> dict[str, object]:
    """An event on its way, and what the receiver said last."""
    return {
        "id": row.id,
        "event": row.event,
        "state": state(row),
        "attempts": row.attempts,
        "status": row.status,
        "duration_ms": row.took_ms,
        "answer": row.answer,
        "error": row.error,
        "next_try_at": row.due,
        "inserted_at": row.moment,
        "tried_at": row.tried_at,
    }


def state(row: Delivery) -> str:
    """`waiting`, `delivered`, `failed` (it is tried again) or `given up`."""
    if row.due is not None:
        return "failed" if row.attempts else "waiting"
    return "delivered" if row.status is not None and 200 <= row.status < 300 else "given up"
