"""The scan understands how BEAM languages bind a name to a string, without false alarms."""

import base64
import random
import string

import pytest

from hexhub.sandbox.secret_scan import key_candidates, process
from hexhub.sandbox.secret_scan.scanner import parse_scan_result
from hexhub.sandbox.secret_scan.search import WINDOW, FileScanner, Match
from tests.hexhub.sandbox.secret_scan.scanning import found, token
from tests.support.packages import tarball

BINDINGS = (
    '@api_key "VALUE"',
    '@api_key("VALUE")',
    "@api_key ~s(VALUE)",
    '@api_key ~c"VALUE"',
    '@api_key """\n  VALUE\n  """',
    'api_key:\n      "VALUE"',
    'config :shop, :api_key, "VALUE"',
    'System.get_env("API_KEY", "VALUE")',
    'System.get_env("API_KEY") || "VALUE"',
    'password: System.get_env("PG") ||\n  "VALUE"',
    'password: System.get_env("PG", "VALUE")',
    'opts[:password] || "VALUE"',
    'def api_key, do: "VALUE"',
    'defp api_key() do\n  "VALUE"\nend',
    'def new(api_key \\\\ "VALUE")',
    '{"x-api-key", "VALUE"}',
    '{password, "VALUE"}',
    '#{<<"password">> => <<"VALUE"/utf8>>}',
    '-define(API_KEY, <<"VALUE">>).',
    'api_key() ->\n    ~"VALUE".',
    'ApiKey = os:getenv("K", "VALUE")',
    'pub const api_key: String = "VALUE"',
    'fn api_key() -> String {\n  "VALUE"\n}',
    'envoy.get("API_KEY") |> result.unwrap("VALUE")',
)


@pytest.mark.parametrize("binding", BINDINGS)
def test_a_bound_random_value_is_found(binding):
    rng = random.Random(1)
    letters = string.ascii_letters + string.digits
    for value in ("".join(rng.choices(letters, k=40)), rng.randbytes(16).hex()):
        assert len(found(file=binding.replace("VALUE", value).encode())) == 1
    for value in ("your_api_key_goes_right_here", "priv/keys/staging-signer.pem"):
        assert found(file=binding.replace("VALUE", value).encode()) == ()


def test_other_spellings_are_found():
    rng = random.Random(2)
    for text in (
        "AKIA" + "".join(rng.choices(string.ascii_uppercase, k=16)),
        f"--auth-key {rng.randbytes(16).hex()}",
        f"HUB_KEY={rng.randbytes(16).hex()}",
        f'repo_key => <<"{rng.randbytes(16).hex()}">>',
        f"postgres://app:a${rng.randbytes(5).hex()}@host-1.corp.internal/app",
    ):
        assert found(file=text.encode()), text


@pytest.mark.parametrize("encoding", ["utf-16", "utf-16-le", "utf-16-be", "utf-32"])
def test_wide_encodings_are_scanned(encoding):
    text = f"# settings\n{token().decode()}\n".encode(encoding)
    assert found(file=text) == (Match("file", 2, "GitHub token"),)


def test_identifiers_and_embedded_files_are_not_reported():
    data = base64.b64encode(random.Random(3).randbytes(600)).decode()
    fragment = "EAAA" + "".join(filter(str.isalnum, data))[:30]
    for text in (
        "def live_session_redirects_when_user_is_not_admin(x)",
        "<md-outlined-select-option>",
        "postgres://app:$DB_PASSWORD@db.internal/app",
        f"url(data:font/ttf;base64,{data}/{fragment}+{data})",
    ):
        assert found(file=text.encode()) == (), text
    assert found(file=fragment.encode())


def test_a_key_candidate_across_two_windows_is_collected():
    key, search = random.Random(4).randbytes(16).hex(), FileScanner()
    search.scan_file("a", [b"\n" * WINDOW + b"%20" + key[:9].encode(), key[9:].encode()])
    search.finish()
    assert search.candidates.by_file["a"][key] == WINDOW + 1


def test_too_many_candidates_make_the_scan_incomplete(monkeypatch):
    monkeypatch.setattr(key_candidates, "CANDIDATES_MAX", 2)
    body = tarball("pine", "1.0.0", {"a": b" ".join(b"%032x" % n for n in range(4))})
    assert "too many" in parse_scan_result(process.scan(body)).why_not
    assert parse_scan_result(process.scan(body, ["a"])).why_not is None


def test_most_random_passwords_with_symbols_are_found():
    rng, letters = random.Random(5), string.ascii_letters + string.digits
    values = ("".join(rng.choices(letters, k=27)) for _ in range(100))
    lines = (f'password: "{each[:9]}{rng.choice("#?(~:;,<")}{each[9:]}"' for each in values)
    assert sum(len(found(file=line.encode())) for line in lines) >= 85


@pytest.mark.parametrize(
    "value",
    [
        "#{Qx7.K2m(aB3)}-#{Zp9.R4t(cD5)}",
        "$argon2id$v=19$m=65536,t=3,p=4$c2FsdFNhbHQ5$R2dXk8ZpQ3vB7nM1",
        "https://v.io/Qx7K2maB3Zp9R4tcD5",
        "^(?=.*[a-z])(?=.*[A-Z])(?=.*[0-9]).{8,64}$",
        "~!@#$%^&*()_+-=[]{}|;:,.<>?",
        "user[password_confirmation]",
        "Shop.Vault.fetch!(:DbPassword2)",
    ],
)
def test_syntax_with_symbols_is_not_reported(value):
    assert found(file=f'password: "{value}"'.encode()) == ()
