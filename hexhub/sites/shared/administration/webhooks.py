"""Creates and serializes webhooks for the API, CLI and web UI."""

from __future__ import annotations

from hexhub.actions.hub_config.webhook_cipher import WebhookCipher
from hexhub.domain.core.audit import Origin
from hexhub.domain.webhooks import webhooks
from hexhub.errors import Invalid
from hexhub.formats.network import webhooks_signature
from hexhub.http.call import Call
from hexhub.schema import Delivery, Hook


async def add(
    call: Call, origin: Origin, organization: str, url: object, format: object, events: object
) -> tuple[Hook, str]:
    """Create a webhook. Also returns its secret, which is never shown again. Raises Invalid."""
    if problem := webhooks.url_problem(url):
        raise Invalid({"url": problem})
    box = WebhookCipher(call.hub)
    secret = box.make()
    encrypted = (box.seal(str(url).encode()), box.seal(secret))
    row = await call.hub.store.transact(
        webhooks.add,
        origin,
        organization,
        url,
        format or webhooks.detect_format(url),
        ["*"] if events is None else events,
        encrypted,
        call.now,
    )
    return row, webhooks_signature.encode_secret(secret)


async def rotate_secret(call: Call, origin: Origin, organization: str, id: str) -> tuple[Hook, str]:
    """Rotate the secret. For one day, deliveries are also signed with the previous secret."""
    box = WebhookCipher(call.hub)
    secret = box.make()
    encrypted = box.seal(secret)
    row = await call.hub.store.transact(
        webhooks.change, origin, organization, id, call.now, secret=encrypted
    )
    return row, webhooks_signature.encode_secret(secret)


async def add_from_body(call: Call, origin: Origin, organization: str) -> dict[str, object]:
    """Create the webhook that an API request describes, and serialize it with its secret."""
    body = call.body
    row, secret = await add(
        call, origin, organization, body.get("url"), body.get("format"), body.get("events")
    )
    return serialize(row) | {"secret": secret}


async def send_test(call: Call, origin: Origin, organization: str) -> dict[str, object]:
    """Queue a test event for the webhook in the path, and serialize the delivery."""
    row = await call.hub.store.transact(
        webhooks.queue_test_event, origin, organization, call.path["id"], call.now
    )
    return serialize_delivery(row)


async def redeliver(call: Call, origin: Origin, organization: str) -> dict[str, object]:
    """Queue the delivery in the path again, and serialize it."""
    row = await call.hub.store.transact(
        webhooks.redeliver, origin, organization, call.path["id"], call.path["delivery"], call.now
    )
    return serialize_delivery(row)


def list_deliveries(call: Call, organization: str) -> list[dict[str, object]]:
    """Serialize the deliveries of the webhook in the path, newest first."""
    with call.hub.store.view() as view:
        rows = webhooks.deliveries(view, webhooks.find(view, organization, call.path["id"]))
    return [serialize_delivery(row) for row in rows]


def serialize(row: Hook) -> dict[str, object]:
    """Serialize a webhook without its secrets."""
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


def serialize_delivery(row: Delivery) -> dict[str, object]:
    """Serialize a delivery with the receiver's last response."""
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
    """Return a delivery's state: `waiting`, `delivered`, `failed` (will retry) or `given up`."""
    if row.due is not None:
        return "failed" if row.attempts else "waiting"
    return "delivered" if row.status is not None and 200 <= row.status < 300 else "given up"
