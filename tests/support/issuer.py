"""A loopback OIDC issuer that signs arbitrary claims, and can rotate its keys."""

from __future__ import annotations

import asyncio
import threading
import time
from contextlib import asynccontextmanager, contextmanager
from functools import cache

from aiohttp import web
from aiohttp.test_utils import TestServer
from joserfc import jwt
from joserfc.jwk import RSAKey


@cache
def _key(kid):
    """Return the key with this ID. All issuers of a process share it, because generation is slow."""
    return RSAKey.generate_key(2048, {"kid": kid, "use": "sig"})


class TestIssuer:
    __test__ = False

    def __init__(self):
        self.url = ""
        self.asked = []
        """The requested paths, in order."""
        self.away = False
        self.claims = {}
        """The claims of the tokens that jobs request."""
        self.key = self._new_key("first")

    def _new_key(self, kid):
        return _key(kid)

    def rotate(self, kid="second"):
        self.key = self._new_key(kid)

    def sign(self, audience, *, key=None, alg="RS256", now=None, **claims):
        """Return a token for this audience. `claims` override the defaults, and None omits one."""
        now = int(now or time.time())
        token_claims = {
            "iss": self.url,
            "aud": audience,
            "iat": now,
            "nbf": now,
            "exp": now + 300,
        } | claims
        for source, event in (("repository", "event_name"), ("project_path", "pipeline_source")):
            if source in claims:  # A real CI token always names its event.
                token_claims.setdefault(event, "push")
        token_claims = {name: value for name, value in token_claims.items() if value is not None}
        key = key or self.key
        return jwt.encode({"alg": alg, "kid": key.kid}, token_claims, key, algorithms=[alg])

    async def _answer(self, request):
        self.asked.append(request.path)
        if self.away:
            return web.Response(status=503)
        if request.path == "/job-token":  # as GitHub hands a job its token
            claims = self.claims | {"jti": str(len(self.asked))}
            return web.json_response({"value": self.sign(request.query["audience"], **claims)})
        if request.path == "/keys":
            return web.json_response({"keys": [self.key.as_dict(private=False)]})
        if request.path == "/.well-known/openid-configuration":
            return web.json_response({"issuer": self.url, "jwks_uri": f"{self.url}/keys"})
        return web.Response(status=404)


@asynccontextmanager
async def issuing():
    """Run an issuer."""
    issuer = TestIssuer()
    app = web.Application()
    app.router.add_route("*", "/{path:.*}", issuer._answer)
    async with TestServer(app) as server:
        issuer.url = str(server.make_url("")).rstrip("/")
        yield issuer


@contextmanager
def issuing_beside(start=issuing):
    """The same for tests that have no event loop."""
    loop = asyncio.new_event_loop()
    thread = threading.Thread(target=loop.run_forever)
    thread.start()
    issuer = start()

    def wait(work):
        return asyncio.run_coroutine_threadsafe(work, loop).result(30)

    try:
        yield wait(issuer.__aenter__())
    finally:
        wait(issuer.__aexit__(None, None, None))
        loop.call_soon_threadsafe(loop.stop)
        thread.join()
        loop.close()
