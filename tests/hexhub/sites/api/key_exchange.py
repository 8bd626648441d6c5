"""Exchanges an API key for a token."""

from tests.hexhub.grants import MIX


async def exchange(hub, secret, scope="repositories"):
    body = {"grant_type": "client_credentials", "client_id": MIX}
    return await hub.nobody.post(
        "/api/oauth/token", body | {"client_secret": secret, "scope": scope}
    )
