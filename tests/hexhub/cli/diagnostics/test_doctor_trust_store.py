"""`doctor` reports a compromised root CA, whatever the test machine's own trust store contains."""

import os
import ssl
from weakref import WeakSet

import pytest

from hexhub.cli.framework.node import Options
from hexhub.runtime.outbound import compromised_roots, trust_store
from tests.hexhub.cli.commands import operated
from tests.hexhub.cli.diagnostics.doctor_settings import settings
from tests.hexhub.cli.diagnostics.route_checks import check_trust_store
from tests.hexhub.http import certificates
from tests.ports import free_port
from tests.support.node import RunningNode
from tests.support.source_registry import PEM

NAME = "emSign ECC Root CA - G3 (CVE-2026-111943)"
ROOT = """\
-----BEGIN CERTIFICATE-----
MIICTjCCAdOgAwIBAgIKPPYHqWhwDtqLhDAKBggqhkjOPQQDAzBrMQswCQYDVQQG
EwJJTjETMBEGA1UECxMKZW1TaWduIFBLSTElMCMGA1UEChMcZU11ZGhyYSBUZWNo
bm9sb2dpZXMgTGltaXRlZDEgMB4GA1UEAxMXZW1TaWduIEVDQyBSb290IENBIC0g
RzMwHhcNMTgwMjE4MTgzMDAwWhcNNDMwMjE4MTgzMDAwWjBrMQswCQYDVQQGEwJJ
TjETMBEGA1UECxMKZW1TaWduIFBLSTElMCMGA1UEChMcZU11ZGhyYSBUZWNobm9s
b2dpZXMgTGltaXRlZDEgMB4GA1UEAxMXZW1TaWduIEVDQyBSb290IENBIC0gRzMw
djAQBgcqhkjOPQIBBgUrgQQAIgNiAAQjpQy4LRL1KPOxst3iAhKAnjlfSU2fySU0
WXTsuwYc58Byr+iuL+FBVIcUqEqy6HyC5ltqtdyzdc6LBtCGI79G1Y4PPwT01xyS
fvalY8L1X44uT6EYGQIrMgqCZH0Wk9GjQjBAMB0GA1UdDgQWBBR8XQKEE9TMipuB
zhccLikenEhjQjAOBgNVHQ8BAf8EBAMCAQYwDwYDVR0TAQH/BAUwAwEB/zAKBggq
hkjOPQQDAwNpADBmAjEAvvNhzwIQHWSVB7gYboiFBS+DCBeQyh+KTOgNG3qxrdWB
CUfvO6wIBHxcmbHtRwfSAjEAnbpV/KlK6O3t5nYBQnvI+GDZjVGLVTv7jHvrZQnD
+JbNR6iC8hZVdyR+EhCVBCyj
-----END CERTIFICATE-----
"""
HASHED = "14bc7599.0"


@pytest.fixture(autouse=True)
def bundle(tmp_path, monkeypatch):
    """The system's bundle, with one harmless authority. Its directory is `certs`."""
    file, *_ = certificates.write_with_authority(tmp_path, "localhost")
    (tmp_path / "certs").mkdir()
    monkeypatch.setenv("SSL_CERT_FILE", str(file))
    monkeypatch.setenv("SSL_CERT_DIR", f"{tmp_path / 'missing'}:{tmp_path / 'certs'}")
    monkeypatch.setattr(trust_store, "_contexts", WeakSet())
    return file


def store_variables():
    return {name: os.environ[name] for name in ("SSL_CERT_FILE", "SSL_CERT_DIR")}


def test_every_file_that_openssl_reads_is_named(bundle, tmp_path):
    hashed, own = tmp_path / "certs" / HASHED, tmp_path / "own.pem"
    (tmp_path / "certs/unlinked.pem").write_text(ROOT)
    (tmp_path / "certs/00000000.0").symlink_to("removed.pem")
    (tmp_path / "certs/00000000.1").write_text("-----BEGIN CERTIFICATE-----\nA\n")
    assert compromised_roots.find_in_files(own) == {}

    bundle.write_text(f"{bundle.read_text()}# a comment\n{ROOT}")
    hashed.symlink_to("unlinked.pem")
    own.write_text(ROOT.replace("CERTIFICATE", "TRUSTED CERTIFICATE"), newline="\r\n")

    assert compromised_roots.find_in_files(own) == {NAME: [str(bundle), str(hashed), str(own)]}


def test_the_public_key_identifies_the_root(bundle):
    original, key = ssl.PEM_cert_to_DER_cert(ROOT), compromised_roots.PUBLIC_KEYS[NAME]
    bundle.write_text(ssl.DER_cert_to_PEM_cert(original.replace(b"emSign", b"Second")))
    assert NAME in compromised_roots.find_in_files(None)
    bundle.write_text(ssl.DER_cert_to_PEM_cert(original.replace(key, key[::-1])))
    assert compromised_roots.find_in_files(None) == {}


@pytest.mark.extended
async def test_a_loaded_root_is_reported_after_its_removal(bundle, tmp_path, transport):
    clean = bundle.read_text()
    async with operated(tmp_path, transport) as node:
        bundle.write_text(clean + ROOT)
        context = trust_store.client_context(None)
        text = (await node("doctor", **store_variables())).out
        assert "note  trust store: " in text
        assert f"{NAME}, from {bundle}\n      fix: update the ca-certificates" in text

        bundle.write_text(clean)
        assert (
            "it was removed\n      fix: restart the node"
            in (await node("doctor", **store_variables())).out
        )

        del context
        assert "ok    trust store: " in (await node("doctor", **store_variables())).out


@pytest.mark.parametrize(
    ("environ", "level"),
    [({}, "bad"), ({"OFFLINE": "true"}, "note"), ({"UPSTREAM_ENABLED": "false"}, "note")],
)
def test_without_a_node_the_files_can_fail_the_check_but_not_pass_it(
    bundle, tmp_path, monkeypatch, environ, level
):
    monkeypatch.setenv("HEXHUB_DATA_DIR", str(tmp_path / "data"))
    options = Options(None, None)
    options.__dict__["config"] = settings(tmp_path, **{"UPSTREAM_ENABLED": "true"} | environ)
    (found,) = check_trust_store(options)
    assert (found.level, found.message.startswith("not checked")) == ("note", True)

    bundle.write_text(ROOT)
    (found,) = check_trust_store(options)
    assert (found.level, NAME in found.message) == (level, True)


@pytest.mark.release
def test_a_mirror_fails_the_check_until_it_restarts_without_the_root(bundle, tmp_path):
    own = tmp_path / "own.pem"
    own.write_text(ROOT)
    (tmp_path / "upstream.pem").write_bytes(PEM)
    environ = store_variables() | {
        "UPSTREAM_ENABLED": "true",
        "UPSTREAM_URL": f"https://127.0.0.1:{free_port()}",
        "UPSTREAM_PUBLIC_KEY_FILE": str(tmp_path / "upstream.pem"),
        "UPSTREAM_RETRY_DELAY": "1",
        "HEXHUB_UPSTREAM_CA_FILE": str(own),
        "HEXHUB_README_PICTURES": "false",
    }
    node = RunningNode(tmp_path, environ)
    try:
        output = node.try_command("doctor")
        assert (output.code, f"{NAME}, from {own}" in output.stdout) == (1, True)
        node.request("GET", "/packages/jason")  # loads the certificates

        own.write_text(bundle.read_text())
        assert "BAD   trust store: " in node.try_command("doctor").stdout

        node.stop()
        node.launch()
        node.wait_until_live()
        assert "ok    trust store: " in node.try_command("doctor").stdout
    finally:
        node.stop()
