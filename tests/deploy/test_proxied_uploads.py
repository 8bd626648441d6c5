"""Uploads with `Expect: 100-continue` through each real proxy to a real node."""

import http.client
import random
import socket
import subprocess
from contextlib import contextmanager

import pytest

from tests.deploy.generated_config import proxy_file
from tests.end_to_end.support import balancers, hex_clients
from tests.end_to_end.support.device_flow import WAIT_S, create_account, shown_address
from tests.end_to_end.support.mix import Mix, write_project
from tests.support.node import RunningNode
from tests.support.packages import tarball

GENERATED = [f"{age}{kind}" for kind in ("caddy", "nginx", "haproxy") for age in ("", "newest-")]
PROXIES = [*GENERATED, "traefik", "caddy 0.7.0", "newest-caddy 0.7.0"]


@pytest.fixture
def node(tmp_path):
    running = RunningNode(tmp_path, {"HEXHUB_BEHIND_PROXY": "127.0.0.1"})
    yield running
    running.stop()


@pytest.fixture(params=PROXIES)
def proxy(request, node, tmp_path):
    program, _, release = request.param.partition(" ")
    text = proxy_file(program, [node.port] * 3)
    if release:  # the only difference for uploads
        text = text.replace("expect_continue_timeout", "# expect_continue_timeout")
    with balancers.running(program, text, tmp_path / "proxy") as running:
        yield running


@contextmanager
def connected(proxy):
    address = ("127.0.0.1", proxy.port)
    with socket.create_connection(address, WAIT_S) as sock, sock.makefile("rwb") as connection:
        yield connection


def upload(connection, key, body):
    """Return all statuses, and the last response's headers."""
    connection.write(
        f"POST /api/publish HTTP/1.1\r\nhost: 127.0.0.1\r\nuser-agent: tests\r\n"
        f"authorization: {key}\r\ncontent-length: {len(body)}\r\n"
        f"expect: 100-continue\r\n\r\n".encode()
    )
    statuses = []
    while not statuses or statuses[-1] == 100:
        if statuses == [100]:
            connection.write(body)
        connection.flush()
        statuses.append(int(connection.readline().split()[1]))
        headers = http.client.parse_headers(connection)
    return statuses, headers


def test_each_upload_receives_exactly_one_100_continue(node, proxy):
    node.create_user("mara")
    key = node.create_key("mara", "api")
    for patch in range(20):
        with connected(proxy) as connection:
            body = tarball("acorn", f"1.0.{patch}", {"lib/a.ex": b""})
            assert upload(connection, key, body)[0] == [100, 201]


@pytest.mark.parametrize("proxy", ["caddy", "nginx"], indirect=True)
def test_two_proxies_deliver_one_100_continue_if_the_outer_removes_expect(node, proxy, tmp_path):
    text = proxy_file("caddy", [proxy.port]).replace("(hexhub) {", "(hexhub) {\nheader_up -Expect")
    with balancers.running("caddy", text, tmp_path / "outer") as outer:
        test_each_upload_receives_exactly_one_100_continue(node, outer)


def test_a_refusal_before_the_body_closes_the_connection(proxy):
    """The proxy would otherwise read the client's next request as that body."""
    with connected(proxy) as connection:
        statuses, headers = upload(connection, "0" * 32, b"x" * 1000)
    assert statuses == [100, 401] or (statuses, headers["Connection"]) == ([401], "close")


@pytest.mark.mix
@pytest.mark.parametrize("proxy", [*GENERATED, "traefik"], indirect=True)
def test_mix_publishes_after_a_refusal_that_prompts_for_the_second_factor(node, proxy, tmp_path):
    account, url = create_account(node, "mara"), f"http://127.0.0.1:{proxy.port}/api"
    mix = Mix(
        tmp_path / "laptop", hex_clients.require("current").environment | {"HEX_API_URL": url}
    )
    project = write_project(tmp_path, "acorn", "1.0.0")
    (project / "lib/data").write_bytes(random.Random(1).randbytes(2_000_000))
    with mix.start(project, "hex.user", "auth") as process:
        account.let_in(shown_address(process))
        process.communicate(timeout=WAIT_S)
    with mix.start(project, "hex.publish", "--yes", stdin=subprocess.PIPE) as process:
        output = account.enter_codes(process)
        assert (process.wait(WAIT_S), "OTP code" in output) == (0, True), output
    assert node.request("GET", "/api/packages/acorn/releases/1.0.0").json()["has_docs"]
