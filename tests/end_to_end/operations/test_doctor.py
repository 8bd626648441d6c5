"""`hexhub doctor` on healthy and faulty nodes, its client script, and shell completion."""

from __future__ import annotations

import json
import os
import shutil
import stat
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from hexhub.snippets import Target, render
from tests.end_to_end.support.clean import Machine
from tests.end_to_end.support.mix import mix_home
from tests.ports import free_ports
from tests.support.node import Output, RunningNode, run

pytestmark = pytest.mark.subject("operations")


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[RunningNode]:
    running = RunningNode(tmp_path_factory.mktemp("node"), {})
    yield running
    running.stop()


def findings(node: RunningNode) -> tuple[int, dict[str, dict[str, str]]]:
    output = node.try_command("doctor", "--json")
    return output.code, {each["check"]: each for each in json.loads(output.stdout)["findings"]}


def test_a_healthy_node_passes_all_checks(node: RunningNode) -> None:
    code, found = findings(node)
    assert code == 0, found
    for about in (
        "settings",
        "disk",
        "secret",
        "keys",
        "dns",
        "node",
        "cluster",
        "tables",
        "storage",
    ):
        assert found[about]["level"] == "ok", found[about]
    assert found["backups"]["level"] == "note"


def test_problems_are_reported_with_their_fixes(tmp_path: Path) -> None:
    (tmp_path / "data").mkdir()
    secret = tmp_path / "data/secret"
    secret.write_text("s" * 64)
    secret.chmod(0o644)
    (port,) = free_ports(1)
    environment = {
        "PATH": os.environ["PATH"],
        "DATA_DIR": str(tmp_path / "data"),
        "PORT": str(port),
        "HEXHUB_HOST": "0.0.0.0",
        "HEXHUB_URL": "https://no-such-host.invalid",
        "UPSTREAM_ENABLED": "false",
    }
    import sys

    output = run(
        [sys.executable, "-m", "hexhub", "doctor"],
        cwd=Path(__file__).parents[3],
        environment=environment,
    )
    assert output.code == 1
    for words in (
        "BAD   settings: HEXHUB_HOST=0.0.0.0",
        f"fix: chmod 600 {secret}",
        "BAD   dns: no-such-host.invalid",
        "BAD   node: cannot reach a node",
    ):
        assert words in output.stdout, output.stdout


def machine(node: RunningNode, folder: Path, repos: str, **environ: str) -> Output:
    """Run the script on a machine whose mix knows these repositories."""
    script = folder / "doctor.sh"
    script.write_text(node.command("doctor", "client") + "\n")
    tools = folder / "bin"
    tools.mkdir(exist_ok=True)
    mix = tools / "mix"
    (folder / "repos").write_text(repos)
    mix.write_text(f"#!/bin/sh\ncat {folder}/repos\n")
    mix.chmod(mix.stat().st_mode | stat.S_IXUSR)
    path = f"{tools}:/usr/local/bin:/usr/bin:/bin"
    shell = shutil.which("dash") or "sh"
    return run([shell, str(script)], cwd=folder, environment={"PATH": path, **environ})


needs_curl = pytest.mark.skipif(  # in CI a missing tool is a failure
    shutil.which("curl") is None and os.environ.get("CI") != "true", reason="no curl here"
)


@needs_curl
def test_client_script_accepts_a_configured_machine(node: RunningNode, tmp_path: Path) -> None:
    output = machine(node, tmp_path, f"hub {node.url} public\n")
    assert output.code == 0, output
    assert f"ok    the hub is reachable at {node.url}" in output.stdout
    assert "mirror" not in output.stdout  # this hub has nothing of hex.pm
    assert "ok    mix is configured for the hub" in output.stdout
    if shutil.which("ssh-keygen"):
        assert f"ok    the hub's key is {node.fingerprint()}" in output.stdout


@needs_curl
def test_client_script_warns_only_about_the_project_at_hand(node, tmp_path):
    repos = f"hub {node.url} public\n"
    printed = machine(node, tmp_path, repos).stdout
    assert ("hex.pm" in printed, "rebar3" in printed) == (False, False)
    (tmp_path / "mix.exs").write_text("package: []")
    assert "add the publish guard" in machine(node, tmp_path, repos).stdout
    (tmp_path / "mix.exs").write_text('package: [], System.get_env("HEX_API_URL")')
    assert machine(node, tmp_path, repos).stdout == printed


@needs_curl
@pytest.mark.parametrize(
    ("repos", "environ", "fix"),
    [
        ("hexpm https://repo.hex.pm\n", {}, "run the laptop setup at {url}/setup"),
        ("oban {url}/upstreams/oban SHA256:vendor x\n", {}, "create a key with the permission"),
        ("other {url} x\n", {}, "mix hex.repo remove other; then add it as hub"),
        ("other {url}/repos/acme x\n", {}, "mix hex.repo remove other; then add it as acme"),
        (
            "hub {url}/nowhere x\n",
            {},
            "mix hex.repo remove hub; see {url}/setup for the correct URL",
        ),
        ("hexpm:acme {url}/repo/repos/acme x\n", {}, "mix hex.config api_url {url}/api"),
        ("hub {url}\n", {"HEX_MIRROR": "{url}"}, "unset HEX_MIRROR"),
        ("hub {url}\n", {"HEX_UNSAFE_REGISTRY": "1"}, "unset HEX_UNSAFE_REGISTRY"),
        (
            "hub {url}\n",
            {"HEX_MIRROR": "{url}/repo"},
            "unset HEX_MIRROR HEX_MIRROR_URL; mix hex.config mirror_url {url}",
        ),
        ("hub {url}\n", {"HEX_API_KEY": "no-such-key"}, "create a new key at {url}/dashboard/keys"),
        ("hub {url}\n", {"HEX_CACERTS_PATH": "/no/such"}, "set it to a CA certificate file"),
        ("hub {url} SHA256:other x\n", {}, "curl -fsSo hub.pem {url}/public_key && mix hex.repo "),
    ],
)
def test_client_script_prints_the_command_that_fixes_a_problem(
    node: RunningNode, tmp_path: Path, repos: str, environ: dict[str, str], fix: str
) -> None:
    given = {name: text.format(url=node.url) for name, text in environ.items()}
    output = machine(node, tmp_path, repos.format(url=node.url), **given)
    assert output.code == 1, output
    assert f"fix: {fix.format(url=node.url)}" in output.stdout


@needs_curl
@pytest.mark.mix
def test_client_script_accepts_every_documented_setup(node: RunningNode, tmp_path: Path) -> None:
    """The partial setups, with real mix. test_complete_setup.py covers the complete one."""
    target = Target("HUB", "acme")
    shown = [
        render("mix-repository", target),
        "mix hex.config api_url HUB/api\nmix hex.repo add hexpm HUB/repo --fetch-public-key FINGERPRINT",
    ]
    node.create_user("nora")
    node.create_organization("acme", "nora")
    key = node.create_key("nora", "repositories")
    words = {"HUB": node.url, "FINGERPRINT": node.fingerprint(), "KEY": key}
    every_organization = "mix hex.repo add hub HUB --fetch-public-key FINGERPRINT --auth-key KEY"
    for number, line in enumerate([*shown, every_organization]):
        for word, real in words.items():
            line = line.replace(word, real)
        folder = tmp_path / str(number)
        folder.mkdir()
        developer = Machine(tmp_path / "home", folder, {"MIX_HOME": mix_home()})
        developer.run(line)
        listed = developer.run("mix hex.repo list")
        output = machine(node, folder, listed)
        assert output.code == 0, (line, listed, output.stdout)


@needs_curl
def test_client_script_accepts_a_valid_key_and_never_prints_it(
    node: RunningNode, tmp_path: Path
) -> None:
    node.create_user("mara")
    key = node.create_key("mara", "api")
    repos = f"hub {node.url} {node.fingerprint()} x\n"
    output = machine(node, tmp_path, repos, HEX_API_KEY=key, HEX_API_URL=f"{node.url}/api")
    assert output.code == 0, output
    assert "ok    HEX_API_KEY is valid" in output.stdout
    assert "ok    HEX_API_URL is this hub" in output.stdout
    assert key not in output.text


@needs_curl
@pytest.mark.parametrize(("permission", "code"), [("api", 1), ("repositories", 0)])
def test_client_script_checks_the_repository_key(node, tmp_path, permission, code):
    name = f"org_{permission}"
    node.create_user(f"user_{permission}")
    node.create_organization(name, f"user_{permission}")
    key = node.create_key(f"user_{permission}", permission)
    output = machine(node, tmp_path, f"{name} {node.url}/repos/{name} {node.fingerprint()} {key}\n")
    assert output.code == code, output
    assert f"the key for {name} {'cannot' if code else 'can'} fetch packages" in output.stdout
    assert key not in output.text


@needs_curl
def test_client_script_reports_an_unreachable_hub(node: RunningNode, tmp_path: Path) -> None:
    script = node.command("doctor", "client", "--url", f"http://127.0.0.1:{free_ports(1)[0]}")
    done = subprocess.run(["sh", "-c", script], capture_output=True, text=True, check=False)
    assert done.returncode == 1
    assert "cannot connect to" in done.stdout


@pytest.mark.parametrize("shell", ["bash", "zsh", "fish"])
def test_shell_completion_scripts_are_generated(node: RunningNode, shell: str) -> None:
    assert "_HEXHUB_COMPLETE" in node.command("completion", shell)
