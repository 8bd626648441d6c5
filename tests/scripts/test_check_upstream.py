"""scripts/check_upstream.sh with real clients, against a mock upstream that serves their builds."""

import hashlib
import os
import re
from pathlib import Path
from types import SimpleNamespace

import pytest

from hexhub.formats.crypto import signing_key
from scripts import check_upstream, temporary_clients, temporary_hub, upstream_checks
from tests import programs
from tests.end_to_end.support import hex_clients, rebar3
from tests.end_to_end.support.clean import Builds, Machine
from tests.support.chained_upstream import Phase, serving_on_thread
from tests.support.node import ROOT
from tests.support.packages import rebar3_project, tarball
from tests.support.source_registry import KEY, PEM, Registry

ENTRY, TARBALL = "/packages/telemetry", "/tarballs/telemetry-1.0.0.tar"
PLUGIN = b"""-module(pc).
-export([init/1, do/1]).
init(State) ->
    Provider = providers:create([{name, compile}, {namespace, pc}, {module, pc}, {deps, []}]),
    {ok, rebar_state:add_provider(State, Provider)}.
do(State) -> {ok, State}.
"""


@pytest.fixture
def builds(monkeypatch):
    """The current Hex and rebar3."""
    rebar3.path_with("current")
    with monkeypatch.context() as patch:
        patch.setenv("PATH", str(Path(os.environ["CURRENT_REBAR3_HOME"], "escript")))
        return Builds(hex_home=hex_clients.require("current").home).files


def check(folder, builds, key=KEY, pem=PEM):
    """Return the output and the results of the four public fetches. The user's own directories must stay empty."""
    programs.require("curl")
    upstream = Registry("hexpm", key=key)
    upstream.add(tarball("telemetry", "1.0.0", rebar3_project("telemetry", "1.0.0")))
    plugin = rebar3_project("pc", "1.0.0") | {"src/pc.erl": PLUGIN}
    for body in (tarball("pc", "1.0.0", plugin), *rebar3.plugin_packages()):
        upstream.add(body)
    upstream.files |= builds
    (folder / "upstream.pem").write_bytes(pem)
    home = folder / "home"
    own = dict.fromkeys(("MIX_HOME", "HEX_HOME", "HEXHUB_DATA_DIR", "TMPDIR"), str(home))
    machine = Machine(home, folder, hex_clients.require("current").environment | own)
    with upstream.build().serve() as url:
        output = machine.try_run(
            f"'{ROOT}/scripts/check_upstream.sh' --upstream {url} --public-key upstream.pem"
        )
    assert list(home.iterdir()) == []
    assert "Traceback" not in output.text
    print(output.text)
    return output, re.findall(r"(?m)^(?:mix|rebar3) +(?:transparent|/repo) +(.*)", output.stdout)


def test_both_clients_fetch_through_both_routes(tmp_path, builds):
    output, results = check(tmp_path, builds)

    assert results == [f"passed: the hub served {each}{TARBALL}" for each in ("", "/repo")] * 2
    assert output.code == 0
    passed = re.findall(r"(?m)^\w+ +(\S+) +passed", output.stdout)
    optional = {
        "publish": bool(rebar3.plugin_packages()),
        "--wait": hex_clients.require("current").version >= (2, 7),
    }
    required = ["setup", "setup", "repo:", "organization:", "plain", "blocked", "blocked", "plugin"]
    assert passed[4:] == required + [name for name, can_run in optional.items() if can_run]
    skipped = re.findall(r"(?m)^(?:mix|rebar3) +(\S+) +skipped", output.stdout)
    assert skipped == [name for name, can_run in optional.items() if not can_run]
    assert re.search(r"\nElixir 1\..*\nHex 2\..*\nrebar 3\.", output.stdout)


def test_an_invalid_signature_fails_every_fetch(tmp_path, builds):
    output, results = check(tmp_path, builds, key=signing_key.generate())

    assert (output.code, results) == (1, ["FAILED"] * 4)
    assert re.search(r"(?m)^hub: .*signature", output.stdout)


@pytest.mark.parametrize(
    ("pem", "reason"),
    [(PEM, "the clients were not installed"), (b"no key", "the hub did not start")],
    ids=["builds", "hub"],
)
def test_a_fetch_that_cannot_run_does_not_pass(tmp_path, pem, reason):
    output, results = check(tmp_path, {}, pem=pem)

    assert (output.code, results) == (1, ["NOT RUN"] * 4)
    assert reason in output.stderr


MIX_WITH_WAIT = """#!/bin/sh -e
echo "$*" | grep -q -e --wait
request() { curl -fsS -H "Authorization: $HEX_API_KEY" -H 'Accept: application/json' "$@"; }
request -H 'Content-Type: application/octet-stream' --data-binary @../release.tar \\
  "$HEX_API_URL/repos/acme/publish"
status=$HEX_API_URL/repos/acme/packages/hexhub_check_private/releases/2.0.0/staged
"""
"""A stand-in for Hex 2.7, which can also exit without waiting."""


@pytest.mark.parametrize("waits", [True, False])
def test_the_wait_check_passes_only_if_the_client_waits(tmp_path, waits):
    programs.require("curl")
    name = upstream_checks.PRIVATE_PACKAGE
    (tmp_path / "release.tar").write_bytes(tarball(name, "2.0.0", rebar3_project(name, "2.0.0")))
    poll = """until request "$status" | grep '"approved"'; do sleep 1; done"""
    (tmp_path / "bin").mkdir()
    (tmp_path / "bin/mix").write_text(MIX_WITH_WAIT + (poll if waits else ""))
    (tmp_path / "bin/mix").chmod(0o755)
    with (
        temporary_hub.start_hub(tmp_path / "hub", {"HEXHUB_UPSTREAM_ENABLED": "false"}) as hub,
        temporary_hub.reserve_port() as closed_port,
    ):
        machine = temporary_clients.Machine(tmp_path, os.environ["PATH"], closed_port)
        lab = upstream_checks.Lab(machine, hub, None, "Hex 2.7.0")
        if waits:
            assert upstream_checks.check_wait(lab).startswith("passed")
        else:
            with pytest.raises(temporary_hub.StepFailed, match="before the release was approved"):
                upstream_checks.check_wait(lab)


def test_a_missing_program_is_named(monkeypatch, tmp_path):
    monkeypatch.setenv("PATH", str(tmp_path))
    with pytest.raises(temporary_hub.StepFailed, match="elixir was not found"):
        temporary_clients.find_programs()


@pytest.mark.parametrize(
    ("statuses", "locked", "reason"),
    [
        ({ENTRY: 200}, b"served", "bypassed"),
        ({ENTRY: 502, TARBALL: 200}, b"served", "bypassed"),
        ({f"/repo{ENTRY}": 200, f"/repo{TARBALL}": 200}, b"served", "bypassed"),
        ({ENTRY: 200, TARBALL: 200}, b"other", "checksum"),
    ],
)
def test_files_from_elsewhere_do_not_pass(statuses, locked, reason):
    hub = SimpleNamespace(download=lambda path: b"served")
    records = [{"path": path, "status": status} for path, status in statuses.items()]
    with pytest.raises(temporary_hub.StepFailed, match=reason):
        upstream_checks.verify_origin(hub, records, "", hashlib.sha256(locked).hexdigest())


def test_the_hub_inherits_the_verification_setting_but_no_storage(monkeypatch, tmp_path):
    monkeypatch.setenv("HEXHUB_UPSTREAM_VERIFY", "no-freshness")
    monkeypatch.setenv("HEXHUB_S3_BUCKET", "production")
    environment = temporary_hub.build_environment(tmp_path, {})
    assert environment["HEXHUB_UPSTREAM_VERIFY"] == "no-freshness"
    assert "HEXHUB_S3_BUCKET" not in environment


def test_the_key_chain_needs_no_client_and_names_a_failed_check(tmp_path):
    with serving_on_thread(tls=False) as upstream:
        upstream.publish("pine", "1.0.0")
        assert check_upstream.check_chain(upstream.environment(tmp_path)).startswith("passed")
        upstream.enter(Phase.RSA_ONLY)
        result = check_upstream.check_chain(upstream.environment(tmp_path))
    assert re.fullmatch(r"FAILED: .*key_list_unavailable.*key ID.*local time.*", result)
