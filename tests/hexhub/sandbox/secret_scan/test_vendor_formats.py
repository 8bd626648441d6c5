"""Credentials that are built from their vendors' formats, independently of the rules."""

import base64
from random import Random

import pytest

from hexhub.sandbox.secret_scan.search import Match
from tests.hexhub.sandbox.secret_scan.scanning import found

TEAMS = "Microsoft Teams webhook address"
INVOKE = "workflows/7c1f/triggers/manual/paths/invoke?api-version=1&sp=%2Frun&sv=1.0&sig="
PLATFORM = "https://default9a.4e.environment.api.powerplatform.com:443/powerautomate/automations"


def encode(data):
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


JWT = encode(b'{"alg":"ES256"}') + "." + encode(b'{"jti":"%b"}' % (b"7" * 280))


@pytest.mark.parametrize("line", ["export VALUE=%s\n", '@value "%s"', '{v, <<"%s">>}.', "%s"])
@pytest.mark.parametrize(
    ("kind", "prefix", "size", "encoding"),
    [
        ("Hex API key", "hex_", 20, bytes.hex),
        ("GitHub token", f"ghs_48213_{JWT}.", 64, encode),
        (TEAMS, f"{PLATFORM}/direct/{INVOKE}", 32, encode),
        (TEAMS, f"https://prod-7.westus.logic.azure.com/{INVOKE}", 32, encode),
    ],
    ids=["hex.pm", "GitHub", "Power Platform", "Logic Apps"],
)
def test_a_credential_is_found_and_its_placeholders_are_not(line, kind, prefix, size, encoding):
    def scan(secret):
        return found(file=(line % (prefix + secret)).encode())

    for seed in range(10):
        assert scan(encoding(Random(seed).randbytes(size))) == (Match("file", 1, kind),)
    for placeholder in (encoding(bytes(size)), "${SECRET}", ""):
        assert scan(placeholder) == ()
