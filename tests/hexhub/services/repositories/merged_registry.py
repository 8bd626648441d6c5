"""Reads verified files from the merged repository."""

from __future__ import annotations

from cryptography.hazmat.primitives.asymmetric.rsa import RSAPublicKey
from cryptography.hazmat.primitives.serialization import load_pem_public_key

from hexhub.formats.repository import registry as wire
from tests.hexhub.mirrors import Pair


async def read(pair: Pair, path: str) -> bytes:
    """The payload of a resource, which must be signed by the mirroring hub."""
    key = load_pem_public_key((await pair.get("/public_key")).body)
    assert isinstance(key, RSAPublicKey)
    response = await pair.get(path)
    assert response.status == 200, response.body
    return wire.unseal(response.body, key, size_max=1_000_000)
