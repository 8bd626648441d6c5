"""Exchanges a CI token through workload identity."""

from hexhub.domain.auth.oauth_clients import JWT_BEARER


async def exchange(hub, token, scope):
    grant = {"grant_type": JWT_BEARER, "assertion": token, "scope": scope}
    return await hub.nobody.post("/api/oauth/token", grant)
