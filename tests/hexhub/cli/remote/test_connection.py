"""URLs, TLS, proxies, retries and error messages of the HTTP transport."""

import base64
import json
import ssl
from contextlib import closing
from types import SimpleNamespace

import pytest

from hexhub import OLDEST_SUPPORTED
from hexhub.cli.common import http_client, urls
from hexhub.cli.common.failures import Failed
from hexhub.cli.common.transport import Request
from hexhub.cli.remote import connection, hub_client
from tests.hexhub.http import certificates

READ = ("network", "list", "--json")
WRITE = ("notice", "clear")


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("hub.example.com", "https://hub.example.com"),
        (" HTTPS://Hub.Example.com:443/api/ ", "https://hub.example.com"),
        ("http://[::1]:4000/Hex/", "http://[::1]:4000/Hex"),
        ("https://bücher.example", "https://xn--bcher-kva.example"),
    ],
)
def test_url_is_normalized(text, expected):
    assert urls.normalize_url(text) == expected


@pytest.mark.parametrize(
    "text", ["", "ftp://a", "https://me:hunter2@a", "a:port", "a?b", "a#b", "http://[", "a b"]
)
def test_invalid_url_is_a_usage_error(text):
    with pytest.raises(Failed, match="invalid hub URL") as caught:
        urls.normalize_url(text)
    assert caught.value.exit_code == 2
    assert "hunter2" not in str(caught.value)


def test_only_literal_loopback_hosts_count_as_loopback():
    hosts = [
        "localhost",
        "127.0.0.2",
        "[::1]",
        "localhost.example",
        "127.0.0.1.example",
        "10.0.0.1",
    ]
    assert [host for host in hosts if urls.is_loopback(f"http://{host}")] == hosts[:3]


def test_plain_http_needs_the_option(mock, monkeypatch):
    monkeypatch.setattr(urls, "is_loopback", lambda url: False)
    mock.reply(200, [])
    for command in (READ, ("login",), ("mcp",)):
        output = mock.run(*command)
        assert (output.code, mock.requests) == (2, [])
        assert "--hub-allow-http" in output.err
    assert mock.run(*READ, HEXHUB_HUB_ALLOW_HTTP="false").code == 2
    assert mock.run(*READ, HEXHUB_HUB_ALLOW_HTTP="true").code == 0
    assert mock.run(*READ, "--hub-allow-http").code == 0
    assert mock.run("--hub-allow-http", *READ).code == 0


@pytest.mark.parametrize("status", [301, 302, 307, 308])
def test_redirect_is_not_followed(mock, start_mock, status):
    other = start_mock().reply(200, [])
    output = mock.reply(status, "", {"Location": other.url}).run(*READ)
    assert (output.code, other.requests) == (6, [])
    assert f"redirects to {other.url}" in output.err


def test_pages_are_requested_from_the_selected_url_and_prefix(mock, start_mock):
    other = start_mock().reply(200, [])
    first, second = ({"network": each, "rule": "block", "reason": ""} for each in "ab")
    mock.reply(200, [first], {"Link": f'<{other.url}/x?page=2>; rel="next"'}).reply(200, [second])
    output = mock.run(*READ, "--hub", f"{mock.url}/hex/")
    assert json.loads(output.out) == [first, second]
    assert mock.requests[1].path == "/hex/api/admin/networks?page=2"
    assert not other.requests


def test_pagination_loop_fails(mock):
    output = mock.reply(200, [], {"Link": '<?page=2>; rel="next"'}).run(*READ)
    assert (output.code, output.out) == (6, "")


@pytest.mark.parametrize(
    ("response", "code", "message"),
    [
        ((401, {"message": "invalid API key"}), 4, "rejected HEXHUB_API_KEY: invalid API key"),
        ((403, {"message": "not permitted"}), 4, "not permitted"),
        ((403, "<html>"), 4, "not from the HexHub API"),
        ((200, "<html>Sign in"), 6, "not from the HexHub API"),
        ((404, {"message": "Page not found"}), 6, f"{OLDEST_SUPPORTED} or later"),
        ((404, {"message": "Page not found"}, {"X-HexHub-Admin-API": "1"}), 3, "not found"),
        ((413, "<html>"), 1, "size limit"),
        ((429, {"message": "slow down"}, {"Retry-After": "900"}), 6, "retry in 900 s"),
        ((502, "<html>"), 6, "load balancer or proxy returned 502"),
        ((503, {"message": "no quorum"}), 6, "no quorum"),
        ((200, [], {"Content-Length": "100"}), 6, "connection to"),
    ],
)
def test_error_has_a_message_and_exit_code(mock, response, code, message):
    output = mock.reply(*response).run(*READ)
    assert (output.code, output.out) == (code, "")
    assert message in output.err
    assert "<html>" not in output.err
    assert "s3cret" not in output.err


@pytest.mark.parametrize("status", [None, 502, 504])
def test_read_is_retried_and_write_is_not(start_mock, status):
    assert start_mock().reply(status, "").reply(200, []).run(*READ).code == 0
    mock = start_mock().reply(status, "").reply(200, {})
    output = mock.run(*WRITE)
    assert (output.code, len(mock.requests)) == (6, 1)
    assert "may have been executed" in output.err


def test_rate_limited_write_waits_and_is_repeated(mock, delays):
    assert mock.reply(429, {}, {"Retry-After": "7"}).reply(200, {}).run(*WRITE).code == 0
    assert (delays, len(mock.requests)) == ([7], 2)


def test_consumed_stream_is_not_sent_again(mock):
    mock.reply(429, {}, {"Retry-After": "1"})
    request = Request("POST", "/", content=iter([b"a", b"b"]), headers={"Content-Length": "2"})
    client = connection.Connection(mock.url, ca_file=None, allow_http=False)
    with closing(client), pytest.raises(Failed, match="429"), client.open(request):
        pass
    assert [each.body for each in mock.requests] == [b"ab"]


def test_dot_segment_does_not_select_another_route(mock):
    output = mock.reply(200, {}).run("org", "member", "remove", "acme", "..")
    assert (output.code, mock.requests) == (3, [])


def test_malformed_key_is_not_printed(mock):
    output = mock.run(*READ, HEXHUB_API_KEY="s3cret\nmore")
    assert output.code == 2
    assert "s3cret" not in output.err


def test_two_factor_challenge_prompts_only_on_a_terminal(mock, monkeypatch):
    challenge = (401, {"message": "code needed"}, {"WWW-Authenticate": 'error="totp_required"'})
    mock.reply(*challenge).reply(*challenge).reply(200, {})
    assert mock.run(*WRITE).code == 4
    terminal = SimpleNamespace(stdin=SimpleNamespace(isatty=lambda: True))
    monkeypatch.setattr(hub_client, "sys", terminal)
    assert mock.run(*WRITE, stdin="012345\n").code == 0
    assert mock.requests[-1].headers["x-hex-otp"] == "012345"


def test_a_private_ca_is_trusted_only_when_configured(start_mock, tmp_path):
    certificate, key = certificates.write(tmp_path, "localhost")
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(certificate, key)
    mock = start_mock(tls).reply(200, [])
    trusted = (*READ, "--hub-ca-file", str(certificate))
    other_name = mock.url.replace("localhost", "127.0.0.1")
    (lock := tmp_path / "mix.lock").write_text("%{}")
    checked = mock.run("check", str(lock))
    for output in (mock.run(*READ), checked, mock.run(*trusted, HEXHUB_HUB=other_name)):
        assert (output.code, mock.requests) == (6, [])
        assert "cannot verify the certificate" in output.err
    assert mock.run(*trusted).code == 0
    assert mock.run(*READ, HEXHUB_HUB_CA_FILE=str(key)).code == 2


def test_proxy_is_used_except_for_loopback_and_no_proxy(mock, start_mock, monkeypatch):
    proxy = start_mock().reply(200, []).reply(407, "")
    proxy_url = proxy.url.replace("//", "//me:p%40ss@")
    assert mock.reply(200, []).run(*READ, http_proxy=proxy_url).code == 0
    monkeypatch.setattr(http_client, "is_loopback", lambda url: False)
    assert mock.run(*READ, http_proxy=proxy_url, no_proxy="127.0.0.1").code == 0
    assert not proxy.requests
    proxy.version_checks = [proxy.version]
    assert mock.run(*READ, http_proxy=proxy_url).code == 0
    assert proxy.requests[0].path.startswith(f"{mock.url}/api/admin/")

    output = mock.run(*READ, https_proxy=proxy_url, HEXHUB_HUB=mock.url.replace("http", "https"))
    tunnel = proxy.requests[-1]
    assert (output.code, tunnel.method, tunnel.headers["Authorization"]) == (6, "CONNECT", None)
    assert base64.b64decode(tunnel.headers["Proxy-Authorization"].split()[1]) == b"me:p@ss"
    assert "through the proxy" in output.err
    assert "p%40ss" not in output.err


def test_every_client_requests_identity_and_bypasses_the_proxy_for_loopback(
    mock, start_mock, tmp_path
):
    proxy, lock = start_mock().reply(502, ""), tmp_path / "mix.lock"
    lock.write_text("%{}\n")
    mock.reply(404, {})
    source = ("import", "hub", mock.url, "--fingerprint", "SHA256:x", "--user", "mara")
    for count, command in enumerate((READ, ("check", str(lock)), source), 1):
        mock.run(*command, http_proxy=proxy.url)
        assert len(mock.requests) == count
    assert {each.headers["Accept-Encoding"] for each in mock.requests} == {"identity"}
    assert not proxy.requests


@pytest.mark.parametrize(("seconds", "requests"), [("0", 3), ("900", 1)])
def test_check_waits_for_a_short_rate_limit(mock, tmp_path, seconds, requests):
    (tmp_path / "mix.lock").write_text("%{}\n")
    mock.reply(429, {"message": "slow down"}, {"Retry-After": seconds})
    output = mock.run("check", str(tmp_path / "mix.lock"))
    assert (output.code, [each.body for each in mock.requests]) == (6, [b"%{}\n"] * requests)


def test_import_names_an_untrusted_certificate(start_mock, tmp_path):
    certificate, key = certificates.write(tmp_path, "localhost")
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(certificate, key)
    mock = start_mock(tls).reply(404, {})
    command = ("import", "hub", mock.url, "--fingerprint", "SHA256:x", "--user", "mara")
    output = mock.run(*command)
    assert (output.code, "invalid certificate" in output.err) == (1, True)
    assert "no /public_key" in mock.run(*command, "--ca-file", str(certificate)).err
