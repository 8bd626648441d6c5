"""Operator routes that list and rotate the registry signing keys."""

from __future__ import annotations

import asyncio
import secrets
from typing import TYPE_CHECKING

from hexhub.domain.operations import signing_keys
from hexhub.errors import Invalid, Malformed
from hexhub.formats.crypto import signing_key
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.hub import Hub
from hexhub.sites.operator.framework.pipeline import READ, WRITE, operator_origin, operator_pipeline
from hexhub.sites.operator.framework.specs import Spec

if TYPE_CHECKING:
    from cryptography.hazmat.primitives.asymmetric.rsa import RSAPrivateKey

routes = Routes(operator_pipeline)

SIGNING_KEY = "{fingerprint: str, pem: str, activated_at: time|null, retired_at: time|null}"


@routes.get("/signing-keys", allow=READ)
@Spec(returns={"url": "str", "keys": [SIGNING_KEY]})
async def list_signing_keys(call: Call) -> object:
    """List the current public key and then the retired ones, newest first."""
    return _describe(call.hub)


@routes.post("/signing-keys/rotate", allow=WRITE)
@Spec(returns={"url": "str", "keys": [SIGNING_KEY], "unreachable": "[str]"})
async def rotate_signing_key(call: Call, *, replaces: str, private_key: str | None) -> object:
    """Replace the key whose fingerprint is `replaces` with `private_key` or a generated key."""
    hub = call.hub
    new = await asyncio.to_thread(_new_key, private_key)
    nonce = secrets.token_bytes(12)
    await hub.store.transact(
        signing_keys.rotate, operator_origin(call), hub.keys.root, replaces, new, nonce, call.now
    )
    unreachable = [member.name for member in hub.node.status().members if not member.reachable]
    unreachable += [name for name in hub.node.expired_replicas() if name not in unreachable]
    return _describe(hub) | {"unreachable": unreachable}


def _new_key(pem: str | None) -> RSAPrivateKey:
    if pem is None:
        return signing_key.generate()
    try:
        return signing_key.load_private_key(pem.encode())
    except Malformed as error:
        raise Invalid({"private_key": str(error).removeprefix("signing key: ")}) from None


def _describe(hub: Hub) -> dict[str, object]:
    return {"url": hub.url, "keys": hub.keys.registry.public_keys}
