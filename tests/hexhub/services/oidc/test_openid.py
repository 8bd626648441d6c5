"""OIDC token validation, key rotation and issuer outages."""

from __future__ import annotations

import json
from datetime import timedelta

import pytest
from joserfc import jws, jwt
from joserfc.jwk import ECKey, OctKey, OKPKey, RSAKey
from joserfc.util import urlsafe_b64encode

from hexhub.clock import utc_now
from hexhub.runtime.outbound.http_client import Client
from hexhub.services.oidc.openid import BadToken, Issuer, IssuerUnavailable, unverified_issuer
from tests.support.issuer import issuing

HUB = "https://hub.example.org"


class Clock:
    def __init__(self):
        self.now = utc_now()

    def __call__(self):
        return self.now

    def pass_(self, **time):
        self.now += timedelta(**time)


@pytest.fixture
def clock():
    return Clock()


@pytest.fixture
async def issuer():
    async with issuing() as found:
        yield found


@pytest.fixture
async def verifier(issuer, clock):
    client = Client(user_agent="test", time_s=5)
    yield Issuer(issuer.url, client, clock)
    await client.close()


async def test_a_token_with_the_hubs_audience_is_accepted(issuer, verifier):
    claims = await verifier.verify(issuer.sign(HUB, sub="mara"), HUB)
    assert claims["sub"] == "mara"


async def test_one_audience_of_several_is_enough(issuer, verifier):
    assert await verifier.verify(issuer.sign([HUB, "another"]), HUB)


@pytest.mark.parametrize(
    ("claims", "message"),
    [
        ({"aud": "https://other.example.org"}, "not for"),
        ({"iss": "https://elsewhere.example.org"}, "another issuer"),
        ({"exp": 1}, "expired"),
        ({"exp": None}, "never expires"),
        ({"exp": "tomorrow"}, "must be numbers"),
        ({"exp": True}, "must be numbers"),
        ({"nbf": 4_000_000_000}, "not valid yet"),
    ],
)
async def test_a_token_with_invalid_claims_is_rejected(issuer, verifier, claims, message):
    with pytest.raises(BadToken, match=message):
        await verifier.verify(issuer.sign(HUB, **claims), HUB)


async def test_one_minute_of_clock_skew_is_tolerated(issuer, verifier, clock):
    token = issuer.sign(HUB, now=clock().timestamp() + 50)
    assert await verifier.verify(token, HUB)
    clock.pass_(seconds=50 + 300 + 50)
    assert await verifier.verify(token, HUB)
    clock.pass_(seconds=15)
    with pytest.raises(BadToken):
        await verifier.verify(token, HUB)


async def test_a_token_signed_with_an_unknown_key_is_rejected(issuer, verifier):
    stranger = RSAKey.generate_key(2048, {"kid": issuer.key.kid})
    with pytest.raises(BadToken, match="not signed by a key of this issuer"):
        await verifier.verify(issuer.sign(HUB, key=stranger), HUB)


async def test_hmac_and_unsigned_tokens_are_rejected(issuer, verifier):
    secret = OctKey.generate_key(256)
    with pytest.raises(BadToken, match="public key"):
        await verifier.verify(jwt.encode({"alg": "HS256"}, {"iss": issuer.url}, secret), HUB)
    unsigned = issuer.sign(HUB).split(".")
    unsigned[0] = "eyJhbGciOiJub25lIn0"  # {"alg":"none"}
    for token in (".".join(unsigned), ".".join(unsigned[:2]) + ".", "", "a.b.c", "." * 9000):
        with pytest.raises(BadToken):
            await verifier.verify(token, HUB)


@pytest.mark.parametrize(
    ("alg", "key"),
    [
        ("ES256", ECKey.generate_key("P-256", {"kid": "ec"})),
        ("EdDSA", OKPKey.generate_key("Ed25519", {"kid": "ed"})),
        ("PS256", RSAKey.generate_key(2048, {"kid": "ps"})),
    ],
)
@pytest.mark.filterwarnings("ignore:EdDSA")
async def test_other_asymmetric_algorithms_are_accepted(issuer, verifier, alg, key):
    issuer.key = key
    assert await verifier.verify(issuer.sign(HUB, alg=alg), HUB)


async def test_a_new_key_is_fetched_when_it_is_first_seen_and_at_most_once_a_minute(
    issuer, verifier, clock
):
    await verifier.verify(issuer.sign(HUB), HUB)
    issuer.rotate()
    with pytest.raises(BadToken):
        await verifier.verify(issuer.sign(HUB), HUB)
    assert issuer.asked.count("/keys") == 1
    clock.pass_(seconds=61)
    assert await verifier.verify(issuer.sign(HUB), HUB)
    assert issuer.asked.count("/keys") == 2


async def test_cached_keys_verify_tokens_during_an_issuer_outage(issuer, verifier, clock):
    assert await verifier.verify(issuer.sign(HUB), HUB)
    issuer.away = True
    clock.pass_(hours=2)
    assert await verifier.verify(issuer.sign(HUB, now=clock().timestamp()), HUB)


async def test_an_unavailable_issuer_is_retried_after_a_delay(issuer, verifier, clock):
    issuer.away = True
    for _ in range(3):
        with pytest.raises(IssuerUnavailable):
            await verifier.verify(issuer.sign(HUB), HUB)
    assert len(issuer.asked) == 1
    issuer.away = False
    clock.pass_(seconds=6)
    assert await verifier.verify(issuer.sign(HUB), HUB)


async def test_a_discovery_document_with_another_issuer_is_rejected(issuer, clock):
    client = Client(user_agent="test", time_s=5)
    with pytest.raises(IssuerUnavailable, match="identifies as"):
        await Issuer(issuer.url + "/", client, clock).discovery()
    await client.close()


async def test_unknown_header_parameters_are_ignored_unless_critical(issuer, verifier):
    def sign(**extra):
        header = {"alg": "RS256", "kid": issuer.key.kid, "vendor": "x" * 2000} | extra
        payload = issuer.sign(HUB).split(".")[1].encode()
        message = urlsafe_b64encode(json.dumps(header).encode()) + b"." + payload
        signature = jws.JWSRegistry().get_alg("RS256").sign(message, issuer.key)
        return (message + b"." + urlsafe_b64encode(signature)).decode()

    assert await verifier.verify(sign(), HUB)
    assert unverified_issuer(sign()) == issuer.url
    with pytest.raises(BadToken):
        await verifier.verify(sign(crit=["vendor"]), HUB)
