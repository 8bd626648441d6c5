"""The verifying client accepts the mock upstream, and rejects each fault that a mirror could add."""

from datetime import timedelta
from functools import partial
from urllib.parse import urlsplit

import pytest

from scripts.signing_chain import HEADER, ROOTS
from tests.support.chained_upstream import (
    KEY_LISTS,
    Phase,
    serving_on_thread,
)
from tests.support.node import request
from tests.support.verifying_client import Rejected, VerifyingClient

ENTRY = "/packages/plug"


@pytest.fixture
def upstream():
    with serving_on_thread(tls=False) as running:
        running.publish("plug", "1.0.0")
        yield running


@pytest.fixture
def client(upstream):
    port = urlsplit(upstream.url).port
    return VerifyingClient(partial(request, port), upstream.roots, upstream.now)


@pytest.mark.parametrize("phase", [Phase.BOTH, Phase.NO_RSA])
def test_accepts_every_phase_with_a_chain(upstream, client, phase):
    upstream.add_organization("acme").publish("billing", "1.0.0")
    upstream.enter(phase)
    for path in (ENTRY, "/names", "/versions", "/repos/acme/packages/billing"):
        first, second = client.fetch(path), client.fetch(path)
        assert (first.status, second.status) == (200, 304)
        assert upstream.issued[path] == [first.header, second.header]
    assert client.retried == []
    assert client.request("GET", "/repos/acme/keys/signing").status == 404


@pytest.mark.parametrize("problem", ["is missing", "has expired", "has no trusted signature"])
def test_rejects_a_bad_header_on_304_and_200(upstream, client, problem):
    old = client.fetch(ENTRY)
    upstream.ahead += timedelta(hours=25)
    upstream.extra_headers = {
        "is missing": {},
        "has expired": {HEADER: old.header},
        "has no trusted signature": {HEADER: client.fetch("/names").header},
    }[problem]
    upstream.sends_header = False
    with pytest.raises(Rejected, match=f"200 {problem}"):
        client.fetch(ENTRY)
    assert client.retried == [f"{ENTRY}: the header of the 304 {problem}"]


def test_refetches_the_lists_after_a_rotation(upstream, client):
    client.fetch(ENTRY)
    upstream.replace_key("signing")
    assert client.fetch(ENTRY).body == upstream.files[ENTRY]
    assert [upstream.requests[path] for path in KEY_LISTS] == [2, 2]


def test_rejects_a_revoked_key(upstream, client):
    upstream.freeze(ENTRY)
    upstream.replace_key("signing")
    with pytest.raises(Rejected, match="no trusted key signed the file"):
        client.fetch(ENTRY)


def test_rejects_an_older_key_list(upstream, client):
    old = {path: upstream.content(path) for path in KEY_LISTS}
    upstream.replace_key("signing")
    client.fetch_key_lists()
    upstream.stale = old
    with pytest.raises(Rejected, match="rolled back"):
        client.fetch_key_lists()


def test_rejects_two_signatures_of_one_root(upstream, client):
    upstream.keys.root_signers = ROOTS[:1] * 2
    with pytest.raises(Rejected, match="too few trusted signatures"):
        client.fetch(ENTRY)
