"""`doctor` detects clock skew, and invalid keys, host names, certificates and buckets."""

from __future__ import annotations

import asyncio
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import UTC, datetime, timedelta
from email.utils import format_datetime
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from hexhub.cli.diagnostics import checks_local, checks_network
from hexhub.cli.framework.node import Options
from hexhub.config import Config
from hexhub.formats.crypto import signing_key
from hexhub.health.clock_skew import ClockSkew
from hexhub.monitoring.findings import cluster
from hexhub.monitoring.findings.finding import Finding
from hexhub.node.wiring.check_inputs import CheckInputs
from hexhub.storage.s3 import retries
from tests.hexhub.cli.commands import operated
from tests.hexhub.cli.diagnostics.doctor_settings import settings
from tests.hexhub.cli.diagnostics.stubs import StubTransport
from tests.hexhub.http import certificates
from tests.hexhub.hubs import SIGNING_KEY
from tests.hexhub.services.mail.servers import mail_server
from tests.hexhub.storage.peer_nodes import storage_nodes
from tests.ports import free_ports

FINGERPRINT = signing_key.fingerprint(signing_key.load_private_key(SIGNING_KEY.read_bytes()))


class StubOptions(Options):
    """A node that says what the test wants."""

    def __init__(self, config: Config, message: dict[str, Any]) -> None:
        super().__init__(None, None)
        self.__dict__["config"] = config
        self.transport = StubTransport(message)


def only(found: Iterator[Finding], about: str) -> Finding:
    seen = [each for each in found if each.about == about]
    assert len(seen) == 1, seen
    return seen[0]


@contextmanager
def upstream_at(moment: datetime) -> Iterator[str]:
    """A server that thinks it is this moment."""

    class Answer(BaseHTTPRequestHandler):
        def do_HEAD(self) -> None:
            self.send_response_only(404)
            self.send_header("Date", format_datetime(moment, usegmt=True))
            self.end_headers()

        def log_message(self, format: str, *args: object) -> None:
            pass

    server = HTTPServer(("127.0.0.1", 0), Answer)
    thread = threading.Thread(target=server.serve_forever, args=(0.02,))
    thread.start()
    try:
        yield f"http://127.0.0.1:{server.server_port}"
    finally:
        server.shutdown()
        server.server_close()
        thread.join()


@pytest.mark.parametrize(
    ("off", "level", "words"),
    [
        (0, "ok", ""),
        (3600, "bad", "ahead of the local clock"),
        (-7200, "bad", "behind the local clock"),
    ],
)
def test_doctor_reports_clock_skew_against_the_upstream(
    tmp_path: Path, off: int, level: str, words: str
) -> None:
    with upstream_at(datetime.now(UTC) + timedelta(seconds=off)) as url:  # noqa: TID251
        config = settings(tmp_path, UPSTREAM_ENABLED="true", UPSTREAM_REPO_URL=url)
        found = list(checks_network.check_upstream(config))
    assert only(iter(found), "upstream").level == "ok"
    clock = only(iter(found), "clock")
    assert (clock.level, words in clock.message) == (level, True)
    assert bool(clock.fix) == (level == "bad")


def test_an_unreachable_upstream_or_offline_mode_is_not_a_failure(
    tmp_path: Path,
) -> None:
    url = f"http://127.0.0.1:{free_ports(1)[0]}"
    config = settings(tmp_path, UPSTREAM_ENABLED="true", UPSTREAM_REPO_URL=url)
    away = only(checks_network.check_upstream(config), "upstream")
    assert (away.level, "OFFLINE=true" in away.fix) == ("note", True)
    offline = settings(tmp_path, UPSTREAM_ENABLED="true", UPSTREAM_REPO_URL=url, OFFLINE="true")
    assert only(checks_network.check_upstream(offline), "upstream").level == "ok"


async def test_clock_offsets_between_members_are_measured(tmp_path: Path) -> None:
    def clock(ahead_s: float) -> Any:
        return lambda: datetime.now(UTC) + timedelta(seconds=ahead_s)  # noqa: TID251

    async with storage_nodes(tmp_path, 3) as nodes:
        asking, *_ = [
            ClockSkew(node.streams, node.name, node.members, clock(ahead))
            for node, ahead in zip(nodes, (0, 60, -90), strict=True)
        ]
        seen = await asking.measure_offsets()
        assert {name: round(ahead or 0) for name, ahead in seen.items()} == {"n2": 60, "n3": -90}
        nodes[2].stop_responding()
        assert (await asking.measure_offsets())["n3"] is None


def test_doctor_reports_the_lag_clock_and_reachability_of_each_member(tmp_path: Path) -> None:
    (port,) = free_ports(1)

    def member(name: str, reachable: bool, address: str) -> dict[str, Any]:
        return {
            "name": name,
            "reachable": reachable,
            "address": address,
            "role": "follower",
            "lag": 3,
            "version": "0.1.0",
        }

    fields = {
        "/cluster": {
            "node": "hub1",
            "members": [
                member("hub1", True, "127.0.0.1:1"),
                member("hub2", True, "127.0.0.1:2"),
                member("hub3", False, f"127.0.0.1:{port}"),
            ],
        },
        "/cluster/clocks": {"hub2": -45.0, "hub3": None},
    }
    reachable, unreachable = cluster.check_members(fields["/cluster"])
    explained = checks_network.explain_unreachable(
        StubOptions(settings(tmp_path), fields), unreachable
    )
    found = [reachable, *cluster.check_clocks(fields["/cluster/clocks"]), explained]
    assert [each.about for each in found] == ["member hub2", "clock", "member hub3"]
    assert found[0].message == "follower, 3 entries behind, version 0.1.0"
    assert (found[1].level, found[1].message) == (
        "bad",
        "the clock of hub2 is 45.0 s behind the local clock",
    )
    assert (found[2].level, "cannot connect to" in found[2].message) == ("bad", True)


def test_doctor_reports_a_world_readable_or_mismatched_signing_key(tmp_path: Path) -> None:
    file = tmp_path / "key.pem"
    file.write_bytes(SIGNING_KEY.read_bytes())
    file.chmod(0o644)
    config = settings(tmp_path, SIGNING_KEY_FILE=str(file))
    open_to_all = only(checks_local.check_key_files(config), "keys")
    assert (open_to_all.level, open_to_all.fix) == ("bad", f"chmod 600 {file}")
    file.chmod(0o600)
    assert (
        only(checks_local.check_key_files(config), "keys").message
        == f"SIGNING_KEY_FILE is {FINGERPRINT}"
    )
    same = StubOptions(config, {"/public-key": {"fingerprint": FINGERPRINT}})
    assert [each.level for each in checks_network.check_signing_key(same)] == []
    other = StubOptions(config, {"/public-key": {"fingerprint": "SHA256:other"}})
    assert [each.level for each in checks_network.check_signing_key(other)] == ["bad"]
    file.write_text("no key")
    assert only(checks_local.check_key_files(config), "keys").level == "bad"


def test_doctor_reports_a_certificate_for_another_host(tmp_path: Path) -> None:
    cert, key = certificates.write(tmp_path, "hub.example.com")
    environ = {"TLS_CERT": str(cert), "TLS_KEY": str(key)}
    right = settings(tmp_path, HEXHUB_URL="https://hub.example.com", **environ)
    assert [each.level for each in checks_local.check_certificate(right)] == [
        "note"
    ]  # good for a day
    invalid = settings(tmp_path, HEXHUB_URL="https://other.example.com", **environ)
    _, about_name = checks_local.check_certificate(invalid)
    assert about_name.level == "bad"
    assert (
        about_name.message == "is for hub.example.com, but the HEXHUB_URL host is other.example.com"
    )
    wild, wild_key = certificates.write(tmp_path, "*.example.com", "wild")
    several_names = settings(
        tmp_path, HEXHUB_URL="https://a.example.com", TLS_CERT=str(wild), TLS_KEY=str(wild_key)
    )
    assert [each.level for each in checks_local.check_certificate(several_names)] == ["note"]
    swapped = settings(tmp_path, TLS_CERT=str(cert), TLS_KEY=str(wild_key))
    assert [each.level for each in checks_local.check_certificate(swapped)] == ["bad"]


def test_admin_networks_behind_any_proxy_range_are_reported(tmp_path: Path) -> None:
    for proxies, reported in {"10.0.0.0/8": True, "10.20.0.9": False, "fd00::/8": True}.items():
        config = settings(tmp_path, BEHIND_PROXY=proxies, HEXHUB_ADMIN_NETWORKS="10.20.0.0/16")
        findings = checks_local.check_settings(config)
        assert any("can claim" in each.message for each in findings) == reported


def test_doctor_resolves_every_configured_host_name(tmp_path: Path) -> None:
    config = settings(
        tmp_path,
        HEXHUB_URL="http://localhost:4000",
        DOCS_HOST="docs.invalid",
        CLUSTER_NODES="a@127.0.0.1:5000,b@hub2.invalid,c@[::1]:5000",
        CLUSTER_DNS_HOSTNAME="members.invalid",
    )
    levels = {each.message.split()[0]: each.level for each in checks_network.check_dns(config)}
    assert levels == {
        "localhost": "ok",
        "docs.invalid": "bad",
        "members.invalid": "bad",
        "127.0.0.1": "ok",
        "::1": "ok",
        "hub2.invalid": "bad",
    }


def test_doctor_fails_for_tables_on_a_network_file_system(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(checks_local, "network_file_system", lambda folder: "nfs4")
    *_, found = checks_local.check_disk(tmp_path, is_running=True)
    assert (found.about, found.level) == ("disk", "bad")
    assert "nfs4" in found.message


@pytest.mark.parametrize(
    ("free", "is_running", "level"),
    [(3000 << 20, False, "ok"), (600 << 20, False, "bad"), (600 << 20, True, "ok")],
)
def test_doctor_rates_the_free_space_of_a_stopped_node_as_the_hub_does(
    tmp_path, monkeypatch, free, is_running, level
):
    monkeypatch.setattr("shutil.disk_usage", lambda _: SimpleNamespace(total=3200 << 20))
    monkeypatch.setattr("hexhub.storage.disk.disk_reserve.free_bytes", lambda _: free)
    found = checks_local.check_disk(tmp_path / "data", is_running=is_running)
    assert [each.level for each in found] == [level]


async def test_doctor_checks_smtp_without_sending_email(tmp_path: Path) -> None:
    async with mail_server() as mailbox:
        environ = {"SMTP_URL": f"smtp://mara:secret@127.0.0.1:{mailbox.port}"}
        refused = await asyncio.to_thread(
            lambda: only(checks_network.check_smtp(settings(tmp_path, **environ)), "mail")
        )
        environ = {"SMTP_URL": f"smtp://127.0.0.1:{mailbox.port}"}
        fine = await asyncio.to_thread(
            lambda: only(checks_network.check_smtp(settings(tmp_path, **environ)), "mail")
        )
    assert (refused.level, fine.level) == ("bad", "ok")
    assert "secret" not in refused.message
    assert mailbox.messages == []
    assert only(checks_network.check_smtp(settings(tmp_path)), "mail").level == "note"


def test_doctor_reports_an_unreachable_bucket(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(retries, "TRIES", 1)
    environ = {
        "STORAGE_TYPE": "s3",
        "S3_BUCKET": "hub",
        "AWS_S3_HOST": "127.0.0.1",
        "AWS_S3_PORT": str(free_ports(1)[0]),
        "AWS_S3_SCHEME": "http",
        "AWS_ACCESS_KEY_ID": "a",
        "AWS_SECRET_ACCESS_KEY": "b",
    }
    found = only(checks_network.check_bucket(settings(tmp_path, **environ)), "bucket")
    assert found.level == "bad"
    assert not list(checks_network.check_bucket(settings(tmp_path)))


async def test_a_check_that_times_out_on_a_running_node_fails(tmp_path, monkeypatch, transport):
    async def time_out(self, route, read=CheckInputs.read, **options):
        if route == "/backups":
            raise TimeoutError
        return await read(self, route, **options)

    monkeypatch.setattr(CheckInputs, "read", time_out)
    async with operated(tmp_path, transport) as node:
        output = await node("doctor", PORT=node.hub.url.rpartition(":")[2])
    assert "BAD   backups: not checked: timed out" in output.out
    assert output.code == 1
