"""A loopback OIDC provider. `person` holds the claims of the user who signs in."""

from __future__ import annotations

import base64
import hashlib
import secrets
from contextlib import asynccontextmanager
from urllib.parse import parse_qs, unquote, urlencode, urlsplit

from aiohttp import web
from aiohttp.test_utils import TestServer

from tests.support.issuer import TestIssuer

CLIENT, SECRET = "hub", "a secret: with + and %"


class TestProvider(TestIssuer):
    def __init__(self):
        super().__init__()
        self.person = {"sub": "1", "preferred_username": "mara", "email": "mara@acme.example"}
        self.in_userinfo = ()
        """Claims that only the userinfo endpoint returns."""
        self.secret = SECRET
        self.error = None
        """The error that the authorization endpoint returns instead of a code."""
        self.asked_for = {}
        """The parameters of the last authorization request."""
        self.override = {}
        """Claims that override the correct ones in the next id_token."""
        self.token = None
        """The next id_token, instead of one that this provider signs."""
        self.asks_again = True
        self.renews_id_token = True
        """Whether an id_token comes with each refresh token, as from most providers."""
        self.now = None
        self.tokens = []
        """The valid refresh tokens. Clearing them deprovisions every user."""
        self.odd = []
        """Refresh tokens that are refused with a specific error."""
        self.has_userinfo = True
        self.responses = {}
        """Status and JSON body for the refresh requests of a subject."""
        self.token_endpoint_fails = False
        self.token_length = 32
        self.unknown_code_error = "invalid_grant"
        self.owners = {}
        """The user of each refresh token; `person` for any other."""
        self._codes = {}

    def visit(self, address):
        """Sign in at an authorization URL, and return the redirect's target."""
        requested = {name: values[0] for name, values in parse_qs(urlsplit(address).query).items()}
        self.asked_for = requested
        sent = {"state": requested["state"]}
        if self.error:
            sent["error"] = self.error
        else:
            sent["code"] = secrets.token_hex(8)
            self._codes[sent["code"]] = requested
        return f"{requested['redirect_uri']}?{urlencode(sent)}"

    def _tokens(self, headers, fields):
        if self.token_endpoint_fails:
            return web.Response(status=503)
        kind, _, pair = headers.get("Authorization", "").partition(" ")
        client, _, secret = base64.b64decode(pair).decode().partition(":")
        if (kind, unquote(client), unquote(secret)) != ("Basic", CLIENT, self.secret):
            return web.json_response({"error": "invalid_client"}, status=401)
        if fields.get("grant_type") == "refresh_token":
            self.asked.append("refresh")
            owner = self.owners.get(fields["refresh_token"], self.person)
            person = self.person if owner["sub"] == self.person["sub"] else owner
            if fields["refresh_token"] in self.tokens and person["sub"] in self.responses:
                status, body = self.responses[person["sub"]]
                return web.json_response(body, status=status)
            if fields["refresh_token"] in self.odd:
                return web.json_response({"error": "invalid_scope"}, status=400)
            if fields["refresh_token"] not in self.tokens:
                return web.json_response({"error": "invalid_grant"}, status=400)
            self.tokens.remove(fields["refresh_token"])
            response = {"refresh_token": self._refresh_token(person), "access_token": "seen"}
            if self.renews_id_token:
                response["id_token"] = self._id_token({}, person)
            return web.json_response(response)
        requested = self._codes.pop(fields.get("code"), None)
        digest = hashlib.sha256(fields.get("code_verifier", "").encode()).digest()
        challenge = base64.urlsafe_b64encode(digest).decode().rstrip("=")
        if (
            requested is None
            or requested["code_challenge"] != challenge
            or requested["redirect_uri"] != fields["redirect_uri"]
        ):
            return web.json_response({"error": self.unknown_code_error}, status=400)
        token_claims = {"nonce": requested["nonce"]}
        if self.asks_again:
            token_claims["auth_time"] = int(self.now().timestamp())
        token = self.token or self._id_token(token_claims | self.override, self.person)
        response = {"id_token": token, "access_token": "seen", "token_type": "Bearer"}
        if "offline_access" in requested["scope"]:
            response["refresh_token"] = self._refresh_token(self.person)
        return web.json_response(response)

    def _id_token(self, also, person):
        token_claims = {
            name: value for name, value in person.items() if name not in self.in_userinfo
        }
        return self.sign(CLIENT, now=self.now().timestamp(), **(token_claims | also))

    def _refresh_token(self, person):
        """Issue a refresh token, which is valid once."""
        self.tokens.append(secrets.token_hex(self.token_length // 2))
        self.owners[self.tokens[-1]] = dict(person)
        return self.tokens[-1]

    async def _answer(self, request):
        if request.path == "/authorize" and not self.away:
            raise web.HTTPFound(self.visit(str(request.url)))
        if request.path == "/token" and not self.away:
            return self._tokens(request.headers, await request.post())
        if request.path == "/userinfo" and not self.away:
            assert request.headers["Authorization"] == "Bearer seen"
            return web.json_response(self.person)
        if request.path == "/.well-known/openid-configuration" and not self.away:
            return web.json_response(
                {
                    "issuer": self.url,
                    "scopes_supported": ["openid", "offline_access"],
                    "jwks_uri": f"{self.url}/keys",
                    "authorization_endpoint": f"{self.url}/authorize?tenant=acme",
                    "token_endpoint": f"{self.url}/token",
                    "userinfo_endpoint": f"{self.url}/userinfo" if self.has_userinfo else None,
                }
            )
        return await super()._answer(request)


@asynccontextmanager
async def providing():
    """Run a provider."""
    provider = TestProvider()
    app = web.Application()
    app.router.add_route("*", "/{path:.*}", provider._answer)
    async with TestServer(app) as server:
        provider.url = str(server.make_url("")).rstrip("/")
        yield provider


def settings(provider):
    """The hub's settings for this provider."""
    return {
        "hexhub_oidc_issuer": provider.url,
        "hexhub_oidc_client_id": CLIENT,
        "hexhub_oidc_client_secret": SECRET,
        "hexhub_oidc_name": "Acme",
    }
