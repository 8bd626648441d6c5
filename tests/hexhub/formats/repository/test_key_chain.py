"""The key chain's verifier, against inputs that an independent signer generates."""

import base64
import gzip
from dataclasses import replace
from hashlib import sha256

import pytest
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

from hexhub.errors import Malformed
from hexhub.formats.crypto import chain_keys
from hexhub.formats.repository import key_chain
from hexhub.formats.repository.key_chain import ChainError, Roots
from hexhub.mirror.signatures import root_keys
from scripts.signing_chain import (
    ACTIVE,
    DAY_S,
    RETIRING,
    REVOKED,
    ROOTS,
    encode_list,
    field,
    key,
    seal,
    seal_list,
)

NOW = 1_800_000_000
UPPER, SIGNER, FRESH, OTHER = map(key, ("upper", "signer", "fresh", "other"))
TRUSTED = Roots({each.id: chain_keys.load(each.der) for each in ROOTS}, 2, 3)
PAYLOAD = b"payload"


def intermediate(version=3, days=365, keys=None, roots=None, signers=ROOTS[:2], minimum=0):
    roots = dict.fromkeys(ROOTS, ACTIVE) if roots is None else roots
    payload = encode_list(version, NOW + days * DAY_S, keys or {UPPER: ACTIVE}, roots, minimum)
    return seal_list("intermediate", payload, signers)


def signing(version=10, days=30, keys=None, fresh=None, signers=(UPPER,)):
    fresh = {FRESH: ACTIVE} if fresh is None else fresh
    payload = encode_list(version, NOW + days * DAY_S, keys or {SIGNER: ACTIVE}, fresh)
    return seal_list("signing", payload, signers)


def lists(upper=None, lower=None, *, stored=None, now=NOW, roots=TRUSTED):
    return key_chain.verify_lists(
        roots, upper or intermediate(), lower or signing(), stored=stored, now=now
    )


def failed_check(verify, *arguments, **options):
    with pytest.raises(ChainError) as caught:
        verify(*arguments, **options)
    return caught.value.check


def with_root(root, status):
    return dict.fromkeys(ROOTS, ACTIVE) | {root: status}


@pytest.mark.parametrize(
    ("upper", "lower", "check"),
    [
        ({"signers": ROOTS[:1]}, {}, "untrusted_key_list"),
        ({"signers": ROOTS[:1] * 2}, {}, "untrusted_key_list"),
        (
            {"signers": [ROOTS[0], OTHER], "roots": with_root(OTHER, ACTIVE)},
            {},
            "untrusted_key_list",
        ),
        ({"signers": [*ROOTS[:2], *[OTHER] * 15]}, {}, "untrusted_key_list"),
        ({"roots": with_root(ROOTS[0], REVOKED)}, {}, "untrusted_key_list"),
        ({"keys": {UPPER: RETIRING}}, {}, "untrusted_key_list"),
        ({}, {"signers": ROOTS}, "untrusted_key_list"),
        ({"version": 2}, {}, "key_list_rollback"),
        ({"minimum": 11}, {}, "key_list_rollback"),
        ({"days": 0}, {}, "key_list_expired"),
        ({}, {"days": 0}, "key_list_expired"),
        ({"days": 401}, {}, "key_list_expiry_too_far"),
        ({}, {"days": 61}, "key_list_expiry_too_far"),
    ],
)
def test_a_faulty_list_names_its_check(upper, lower, check):
    assert failed_check(lists, intermediate(**upper), signing(**lower)) == check


@pytest.mark.parametrize(
    "body",
    [
        b"Access denied",
        gzip.compress(b"\xff", mtime=0),
        gzip.compress(b"", mtime=0),
        gzip.compress(bytes(70_000), mtime=0),
    ],
)
def test_other_content_is_no_list(body):
    assert failed_check(lists, lower=body) == "untrusted_key_list"


def test_the_longest_validity_is_accepted_and_an_export_ignores_expiry():
    assert lists(intermediate(days=400), signing(days=60)).expires_at == NOW + 60 * DAY_S
    expired = lists(lower=signing(days=-10), now=None)
    assert failed_check(key_chain.require_usable, TRUSTED, expired, NOW) == "key_list_expired"


@pytest.mark.parametrize(
    ("upper", "lower", "check"),
    [
        ({"version": 3}, {}, "key_list_rollback"),
        ({"days": 364}, {}, "key_list_conflict"),
        ({}, {"version": 9}, "key_list_rollback"),
        ({}, {"keys": {OTHER: ACTIVE}}, "key_list_conflict"),
        ({"version": 5, "roots": dict.fromkeys(ROOTS[:2], ACTIVE)}, {}, "untrusted_key_list"),
        ({"version": 5, "signers": ROOTS[1:], "roots": {}}, {}, "untrusted_key_list"),
    ],
)
def test_a_list_must_follow_the_stored_one(upper, lower, check):
    current = {"version": 4, "roots": with_root(ROOTS[2], REVOKED)}
    stored = lists(intermediate(**current))
    assert lists(intermediate(**current), stored=stored).identity == stored.identity
    new = intermediate(**current | upper), signing(**lower)
    assert failed_check(lists, *new, stored=stored) == check


def test_a_revoked_intermediate_key_or_an_outdated_list_blocks_no_successor():
    stored = lists(lower=signing(version=500))
    upper = intermediate(4, keys={UPPER: REVOKED, OTHER: ACTIVE})
    assert lists(upper, signing(signers=[OTHER]), stored=stored).signing.version == 10
    raised = replace(TRUSTED, min_version=4)
    assert lists(intermediate(4), stored=stored, roots=raised).signing.version == 10
    assert failed_check(key_chain.require_usable, raised, stored, None) == "key_list_rollback"


def test_the_roots_retire_only_if_none_is_active():
    assert (
        key_chain.roots_retire_at(TRUSTED, lists(intermediate(roots=with_root(ROOTS[0], RETIRING))))
        is None
    )
    retiring = lists(intermediate(roots=dict.fromkeys(ROOTS, RETIRING)))
    assert key_chain.roots_retire_at(TRUSTED, retiring) == 0


def verify_file(body, path="names", keys=None):
    return key_chain.verify_file(lists(lower=signing(keys=keys)), path, body, size_max=1 << 20)


def test_a_file_needs_an_active_key_and_its_own_purpose():
    assert verify_file(seal("names", PAYLOAD, [*[OTHER] * 15, SIGNER])) == (PAYLOAD, SIGNER.id)
    assert verify_file(seal("package", PAYLOAD, [SIGNER]), "packages/pine")[0] == PAYLOAD
    changed = gzip.compress(field(1, b"other") + field(3, SIGNER.entry("names", PAYLOAD)))
    for body in (
        seal("names", PAYLOAD, [], b"an RSA signature"),
        seal("versions", PAYLOAD, [SIGNER]),
        seal("names", PAYLOAD, [FRESH]),
        seal("names", PAYLOAD, [SIGNER, *[OTHER] * 16]),
        changed,
    ):
        assert failed_check(verify_file, body) == "untrusted_signature"
    for status in (RETIRING, REVOKED, 9):
        with pytest.raises(ChainError, match=f"untrusted_signature.*key ID {SIGNER.id[:16]}"):
            verify_file(seal("names", PAYLOAD, [SIGNER]), keys={SIGNER: status})


def entry(expires_at=NOW + DAY_S, signer=FRESH, payload=PAYLOAD, form="expires={}; key={}; sig={}"):
    signature = signer.sign("freshness", expires_at.to_bytes(8) + sha256(payload).digest())
    return form.format(expires_at, signer.id, base64.b64encode(signature).decode())


def verify_header(header, fresh=None):
    current = lists(lower=signing(fresh=fresh))
    return key_chain.verify_header(current, header, sha256(PAYLOAD).digest(), NOW)


def test_the_valid_entry_that_expires_last_counts():
    spaced = entry(NOW + 9, form=" sig\t= {2} ;later=a=b; key={1};expires =00{0}\t")
    header = ",".join(("x", entry(NOW), spaced, entry(NOW + 5), entry(NOW + 99, OTHER)))
    assert verify_header(header) == key_chain.Freshness(NOW + 9, FRESH.id)
    expired = verify_header(entry(NOW))
    assert failed_check(key_chain.require_fresh, expired, NOW) == "freshness_expired"


@pytest.mark.parametrize(
    "header",
    [
        lambda: None,
        lambda: entry(payload=b"another file"),
        lambda: entry(signer=SIGNER),
        lambda: entry(NOW + 60 * DAY_S + 1),
        lambda: entry(form="expires=+{}; key={}; sig={}"),
        lambda: entry(form="expires={0}; expires={0}; key={1}; sig={2}"),
        lambda: entry(form="expires={0}; sig={2}"),
        lambda: entry(form="expires={}; key={}; sig={} A"),
        lambda: entry().replace(FRESH.id, FRESH.id.upper()),
        lambda: entry() + ", x" * 16,
        lambda: entry(form="expires=" + "9" * 5000 + "; key={1}; sig={2}"),
    ],
)
def test_a_faulty_header_is_untrusted(header):
    assert failed_check(verify_header, header()) == "untrusted_freshness"


def test_only_a_list_without_freshness_keys_needs_no_header():
    assert not lists(lower=signing(fresh={})).requires_freshness
    assert lists(lower=signing(fresh={FRESH: REVOKED})).requires_freshness
    assert failed_check(verify_header, entry(), {FRESH: REVOKED}) == "untrusted_freshness"


def test_a_key_with_a_compressed_point_is_refused():
    point = chain_keys.load(OTHER.der).public.public_bytes(
        Encoding.X962, PublicFormat.CompressedPoint
    )
    der = b"\x30\x46" + OTHER.der[2:20] + b"\x03\x32\x00" + point
    assert chain_keys.load_der_public_key(der) == chain_keys.load(OTHER.der).public
    assert chain_keys.load(der) is None


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_a_file_of_roots_may_have_comments_and_any_line_endings(encoding):
    text = "".join(f"# root\n{each.pem.decode()}\n" for each in ROOTS).replace("\n", "\r\n")
    assert [each.id for each in chain_keys.load_pem(text.encode(encoding))] == [*TRUSTED.keys]
    with pytest.raises(Malformed, match="no PEM public key"):
        chain_keys.load_pem(b"SHA256:abc")


def test_the_built_in_roots_have_the_published_fingerprints():
    def fingerprint(public):
        point = public.public_bytes(Encoding.X962, PublicFormat.UncompressedPoint)
        parts = (b"ecdsa-sha2-nistp384", b"nistp384", point)
        digest = sha256(b"".join(len(each).to_bytes(4) + each for each in parts)).digest()
        return base64.b64encode(digest).decode().rstrip("=")

    roots = root_keys.of_hexpm()
    assert (roots.threshold, roots.min_version) == (2, 3)
    assert [fingerprint(each.public) for each in roots.keys.values()] == [
        "LItKI0m9M7l66RE0m7OqI6tbfe2WgDSatLLa0/mKiaw",
        "g/SC5k7tzkr+wOevYZrgQ5H+tGz4ffEYrHWFVtkI/og",
        "wQdXHbOsNW3tykbl/cuIrMe5YDuWMN66zQ+Mdk7bBuI",
    ]
