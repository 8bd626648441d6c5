"""Secret detection, finding locations and exemptions."""

from __future__ import annotations

import gzip
import random
from collections.abc import AsyncIterator

import pytest

from hexhub.sandbox.secret_scan import process
from hexhub.sandbox.secret_scan.rules import RULES, Rule
from hexhub.sandbox.secret_scan.scanner import Finding, SecretScanner
from hexhub.sandbox.secret_scan.search import OVERLAP, WINDOW, Match
from tests.hexhub.packages import crafted, metadata, package, plain_tar
from tests.hexhub.sandbox.secret_scan.scanning import found, token
from tests.hexhub.sandbox.secret_scan.texts import matching
from tests.support.packages import tarball


def test_there_is_one_rule_of_each_kind() -> None:
    assert len(RULES) >= 150
    assert len({rule.kind for rule in RULES}) >= 145


@pytest.mark.parametrize("rule", RULES, ids=lambda rule: rule.kind)
def test_each_rule_detects_its_credential_format(rule: Rule) -> None:
    chance = random.Random(7)
    text = "\n".join(f"config {matching(rule.pattern, chance)}\n" for _ in range(20))
    assert rule.kind in {each.kind for each in found(file=text.encode())}


@pytest.mark.parametrize(
    "text",
    [
        'password: System.get_env("DATABASE_PASSWORD")',
        'url: "postgres://postgres:postgres@localhost/app_dev"',
        'url: "ecto://USER:PASS@HOST/DATABASE"',
        'config :app, secret_key_base: System.fetch_env!("SECRET_KEY_BASE")',
        "export GITHUB_TOKEN=ghp_xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx",
        "-----BEGIN PUBLIC KEY-----\nMIIBIjANBgkqhkiG9w0BAQEFAAOCAQ8AMIIBCgKCAQEAu1SU1LfVLPHCozMxH2Mo\n",
        "commit 5f70bf18a086007016e948b04aed3b82103a36be",
        '"integrity": "sha512-9JtQQz0LRJ3Zl0aWBCNUfJ6Z2Kx9uXfaLq4wLdM0qJqQzYjT3Y0cK3lKQ2V1aZ8Y"',
        '{:jason, "~> 1.4", hex: :jason, repo: "hexpm"}',
        '@doc "the password is sent as `Authorization: Basic dXNlcjpwYXNz`"',
    ],
)
def test_ordinary_text_has_no_findings(text: str) -> None:
    assert found(file=text.encode()) == ()


def test_a_finding_has_its_file_and_line() -> None:
    text = b"one\ntwo\n  key = " + token() + b"\n"
    assert found(a=b"nothing\n", b=text, c=b"") == (Match("b", 3, "GitHub token"),)


@pytest.mark.parametrize("at", [WINDOW - 20, WINDOW, 2 * WINDOW - OVERLAP - 3, 3 * WINDOW + 5])
def test_a_credential_across_two_windows_is_found_once(at: int) -> None:
    filler = (b"x" * 99 + b"\n") * (at // 100) + b"x" * (at % 100) + b" "
    result = found(file=filler + token() + b"\n" + b"y" * WINDOW)
    assert result == (Match("file", at // 100 + 1, "GitHub token"),)


def test_a_match_never_spans_two_files() -> None:
    whole = token()
    assert found(a=whole[:20], b=whole[20:]) == ()


@pytest.mark.parametrize(
    "name", ["config/prod.secret.exs", ".env", "priv/.env.production", "id_ed25519", "a/cert.p12"]
)
def test_sensitive_files_are_detected_by_name(name: str) -> None:
    (each,) = found(**{name: b"import Config\n"})
    assert (each.file, each.line) == (name, 0)


def test_package_metadata_exempts_files_from_the_scan() -> None:
    files = {"test/fixtures/a/key.ex": token(1), "lib/a.ex": token(2)}
    plain = process.scan(package("pine", "1.0.0"))
    assert plain.keys() == {"found", "ignore", "ignored", "candidates", "overflowed"}
    assert (plain["found"], plain["ignore"], plain["ignored"]) == ([], (), 0)
    contents = gzip.compress(plain_tar(files), mtime=0)
    fields = metadata("pine", secret_scan={"ignore": ["test/fixtures/**"]})
    scanned = process.scan(crafted(fields, contents=contents))
    assert scanned["found"] == [("lib/a.ex", 1, "GitHub token")]
    assert (scanned["ignore"], scanned["ignored"]) == (("test/fixtures/**",), 1)


@pytest.mark.parametrize(
    "text",
    [
        b"a" * (8 << 20),
        b"password=" * (1 << 20),
        b"-----BEGIN PRIVATE KEY-----\n" * 200_000,
        b"postgres://" * 500_000,
        b"://a:b" * 1_000_000,
    ],
    ids=["letters", "passwords", "keys", "addresses", "colons"],
)
async def test_a_hostile_line_of_eight_megabytes_is_searched_to_its_end(text: bytes) -> None:
    body = tarball("pine", "1.0.0", {"a": text, "b": token()})

    async def pieces() -> AsyncIterator[bytes]:
        yield body

    search = SecretScanner()
    try:
        output = await search.scan(len(body), pieces, "mara")
    finally:
        await search.close()
    assert output.why_not is None
    assert Finding("b", 1, "GitHub token") in output.found
