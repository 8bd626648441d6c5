"""TLS on the public port, and certificate reloads."""

from __future__ import annotations

import http.client
import json
import shutil
import signal
import socket
import ssl
import subprocess
import sys
from pathlib import Path

import pytest

from hexhub.errors import CannotStart
from hexhub.http.tls import Certificates
from tests.hexhub.http import certificates
from tests.ports import free_ports
from tests.support.node import ROOT, run
from tests.support.polling import until

pytestmark = pytest.mark.subject("operations")


def presented(context: ssl.SSLContext, tmp_path: Path) -> bytes:
    """The certificate that a client is shown by this context."""
    client = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    client.check_hostname, client.verify_mode = False, ssl.CERT_NONE
    into, out = ssl.MemoryBIO(), ssl.MemoryBIO()
    ours = client.wrap_bio(into, out)
    theirs = context.wrap_bio(out, into, server_side=True)
    for _ in range(5):
        for side in (ours, theirs):
            try:
                side.do_handshake()
            except ssl.SSLWantReadError:
                continue
    found = ours.getpeercert(binary_form=True)
    assert found is not None
    return found


def test_a_new_certificate_is_reloaded_and_an_invalid_one_is_not(tmp_path: Path) -> None:
    certificate, key = certificates.write(tmp_path, "hub.example.org")
    served = Certificates(certificate, key)
    first = presented(served.context, tmp_path)
    assert not served.reload_if_changed()
    other, other_key = certificates.write(tmp_path, "hub.example.org", "other")
    shutil.copy(other, certificate)
    with pytest.raises(CannotStart):  # half a renewal
        served.reload_if_changed()
    assert presented(served.context, tmp_path) == first
    assert not served.reload_if_changed()
    shutil.copy(other_key, key)
    assert served.reload_if_changed()
    assert presented(served.context, tmp_path) != first
    certificate.write_text("rubbish")
    with pytest.raises(CannotStart):
        served.reload_if_changed()


@pytest.mark.parametrize("spoil", ["missing", "rubbish", "other"])
def test_invalid_certificate_files_are_rejected(tmp_path: Path, spoil: str) -> None:
    certificate, key = certificates.write(tmp_path, "hub.example.org")
    if spoil == "missing":
        key.unlink()
    elif spoil == "rubbish":
        key.write_text("rubbish")
    else:
        key = certificates.write(tmp_path, "hub.example.org", "other")[1]
    with pytest.raises(CannotStart, match="TLS_CERT and TLS_KEY"):
        Certificates(certificate, key)


def test_a_tls_node_rejects_plain_http(tmp_path: Path) -> None:

    certificate, key = certificates.write(tmp_path, "localhost")
    port, cluster_port = free_ports(2)
    environment = {
        "PATH": "/usr/bin:/bin",
        "PORT": str(port),
        "CLUSTER_PORT": str(cluster_port),
        "DATA_DIR": str(tmp_path / "data"),
        "UPSTREAM_ENABLED": "false",
        "TLS_CERT": str(certificate),
        "TLS_KEY": str(key),
    }
    command = [sys.executable, "-m", "hexhub"]
    node = subprocess.Popen(
        [*command, "serve"],
        cwd=ROOT,
        env=environment,
        stdout=subprocess.DEVNULL,
        stderr=subprocess.DEVNULL,
    )
    try:

        def is_live():
            assert node.poll() is None
            return not run([*command, "health", "live"], cwd=ROOT, environment=environment).code

        until(is_live, "the node is live")
        context = ssl.create_default_context(cafile=str(certificate))
        connection = http.client.HTTPSConnection("localhost", port, context=context, timeout=10)
        connection.request("GET", "/health")
        assert json.loads(connection.getresponse().read())["status"] == "ok"
        connection.close()
        fresh, fresh_key = certificates.write(tmp_path, "localhost", "fresh")
        shutil.copy(fresh_key, key)
        shutil.copy(fresh, certificate)
        node.send_signal(signal.SIGHUP)
        wanted = ssl.PEM_cert_to_DER_cert(fresh.read_text())
        until(
            lambda: (
                ssl.PEM_cert_to_DER_cert(ssl.get_server_certificate(("127.0.0.1", port))) == wanted
            ),
            "the node serves the new certificate",
        )
        with socket.create_connection(("127.0.0.1", port), timeout=10) as plain:
            plain.sendall(b"GET /health HTTP/1.1\r\nHost: x\r\n\r\n")
            assert b"200 OK" not in plain.recv(100)
    finally:
        node.send_signal(signal.SIGTERM)
        assert node.wait(30) == 0


async def test_the_reload_task_fails_until_the_pair_is_valid(tmp_path):
    certificate, key = certificates.write(tmp_path, "hub.example.org")
    served = Certificates(certificate, key)
    certificate.write_text("rubbish")
    for _ in range(2):
        with pytest.raises(CannotStart):
            await served._reload()
    certificates.write(tmp_path, "hub.example.org")
    await served._reload()
