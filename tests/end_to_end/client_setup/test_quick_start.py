"""The commands of the README and the installation guide work verbatim in an empty environment.

From a checkout, and from a built package in an empty folder. Libraries are those of the tests: an
installation that fetches them is tried by hand, as it needs an index.
"""

from __future__ import annotations

import os
import re
import shlex
import socket
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import click
import pytest

from tests.deploy.manual import blocks
from tests.end_to_end.support import hex_clients
from tests.end_to_end.support.clean import Checkout, Machine, blocks as page_blocks
from tests.end_to_end.support.first_run import FORM, first_run
from tests.end_to_end.support.mirror_settings import mirroring
from tests.end_to_end.support.mix import mix_home, require_mix
from tests.programs import require
from tests.support.node import ROOT
from tests.support.own_network import own_network
from tests.support.packages import mix_project, tarball
from tests.support.source_registry import PEM, Registry
from tests.support.wheel import build_wheel

pytestmark = [pytest.mark.mix, pytest.mark.subject("setup")]

README = (ROOT / "README.md").read_text()
START, CONNECT, FETCH, PACKAGE, PUBLISH, DEPENDENCY = (
    text for _, text in page_blocks(README, "## Quick start")
)
GUIDE = "operations/install.md"
VERIFY, _ = blocks(GUIDE, "Verify the installation")
TRIAL, UNDO = blocks(GUIDE, "Publish and fetch a private package")
_, CLUSTER = blocks("operations/cluster.md", "Create a cluster")
(IN_CHECKOUT,) = set(re.findall(r"`(export PATH=.*?)`", (ROOT / "docs" / GUIDE).read_text()))
SERVED = "for i in $(seq 100); do hexhub health live && break || sleep 0.3; done"


@pytest.fixture(scope="module", autouse=True)
def network() -> Iterator[None]:
    require_mix()
    with own_network():
        yield


def _machine(folder: Path, directory: Path) -> Machine:
    """Only that hex.pm is out of reach here is told to the node, and where Hex is installed."""
    machine = Machine(folder / "home", directory, {"UPSTREAM_ENABLED": "false"})
    machine.environment["MIX_HOME"] = mix_home()
    return machine


def paste(machine, shell, text):
    """An interactive shell differs from a script in its comments and history expansion."""
    if not shell.startswith("bash"):  # which runs the test script itself
        require(shell.split()[0])
    return machine.run(f"{shell} -i <<'PASTED'\nset -e; {{\n{text}\n}} </dev/null\nPASTED")


@pytest.mark.parametrize("shell", ["bash --norc", "zsh -f"], ids=["bash", "zsh"])
def test_the_quick_start_works_from_a_checkout(tmp_path: Path, shell: str) -> None:
    machine = _machine(tmp_path, Checkout(tmp_path / "hub").root)
    try:
        greeted = machine.run(START)
        assert len(greeted.splitlines()) <= 12, greeted
        machine.run(first_run(greeted))
        output = paste(machine, shell, f"{IN_CHECKOUT}\n{TRIAL}ls deps/acme_hello && cat mix.lock")
        assert "mix.exs" in output
        assert "hexhub: target" not in output
        assert '{:hex, :acme_hello, "0.1.0"' in output
        assert not (tmp_path / "home/.hex/hex.config").exists()
    finally:
        machine.run("./scripts/cluster.sh stop")


@pytest.mark.parametrize("shell", ["bash --norc", "zsh -f"], ids=["bash", "zsh"])
def test_the_trial_uses_a_private_package_and_removes_its_profile(tmp_path, shell):
    machine = _machine(tmp_path, Checkout(tmp_path / "hub").root)
    try:
        with socket.create_server(("127.0.0.1", 4000)):  # Phoenix
            assert "set HEXHUB_PORT" in machine.try_run(START).text
            (other_port,) = re.findall(r"`export HEXHUB_PORT=(\d+)`", README)
            machine.environment["HEXHUB_PORT"] = other_port
            machine.run(first_run(machine.run(START)))
            output = paste(machine, shell, f"{IN_CHECKOUT}\n{TRIAL}{UNDO}ls scripts/cluster.sh")
    finally:
        machine.run("./scripts/cluster.sh stop")
    assert "Hello, world" in output
    assert re.search(r"mix.exs:\d+: # Select the HexHub profile", output)
    assert "mix deps.unlock --unused" in output
    assert list(machine.home.glob(".hexhub/*")) == []


def test_the_quick_start_works_against_a_cluster(tmp_path: Path) -> None:
    machine = _machine(tmp_path, Checkout(tmp_path / "hub").root)
    stop_one = "HEXHUB_NODE_NAME=hex_hub2 ./scripts/cluster.sh stop"
    stop_all = "./scripts/cluster.sh stop --all"
    try:
        started = machine.run(CLUSTER)
        assert started.count("healthy") == 3
        (link,) = re.findall(r"http\S+/first-run\?token=\S+", started)
        assert "password" in machine.run(f"curl -fsS -H 'Accept: text/html' '{link}'")
        machine.run(first_run(started))
        assert "Hello, world" in machine.run(f"{IN_CHECKOUT}\n{TRIAL}")
        assert "hex_hub3" in machine.run(".venv/bin/hexhub cluster status")
        assert " on hex_hub1." in machine.run(".venv/bin/hexhub doctor").splitlines()[-1]
        refused = machine.try_run(".venv/bin/hexhub cluster drain")
        assert (refused.code, "several nodes are running" in refused.stderr) == (2, True)

        machine.run(stop_one)
        status = machine.try_run("./scripts/cluster.sh status")
        assert (status.code, bool(re.search("hex_hub2 +stopped", status.stdout))) == (0, True)
        machine.run(".venv/bin/hexhub org create other --admin mara")

        machine.run("PORT=4003 NODE_NAME=unrelated ./scripts/cluster.sh start --detach")
        assert machine.try_run(".venv/bin/hexhub org list").code == 2
    finally:
        machine.run(stop_all)


def new_project(name, position, lines):
    """Return the commands that enter a new project, with lines before a text in its mix.exs."""
    edit = f"sed -i {shlex.quote(f's|{position}|{lines.strip()} &|')} mix.exs"
    return f"cd ~ && mix new {name} && cd {name} && {edit}\n"


def test_the_readme_fetches_publishes_and_survives_an_outage(tmp_path: Path) -> None:
    machine = _machine(tmp_path, Checkout(tmp_path / "hub").root)
    client = hex_clients.require("current")
    path = f"{client.home / 'bin'}:{os.environ['PATH']}"
    machine.environment |= {"MIX_HOME": str(client.home), "PATH": path}
    upstream, key = Registry("hexpm"), tmp_path / "upstream.pem"
    upstream.add(tarball("jason", "1.0.0", mix_project("jason", "1.0.0")))
    key.write_bytes(PEM)
    connect = f"exec 2>&1\n{CONNECT}"  # each run has an empty client cache
    deps = "# {:dep_from_hexpm"
    try:
        with upstream.build().serve() as url:
            machine.environment |= mirroring(url, key)
            machine.run(first_run(machine.run(START)))
            output = machine.run(
                connect
                + new_project("blog", deps, '{:jason, "~> 1.0"},')
                + FETCH
                + new_project("acme_hello", "deps: deps()", PACKAGE)
                + f"echo y | {PUBLISH}"
                + new_project("shop", deps, DEPENDENCY)
                + f"{FETCH}mix run -e 'IO.puts(\"Hello, #{{AcmeHello.hello()}}\")'"
            )
        assert "Getting jason" in output
        assert output.endswith("Hello, world\n")
        assert not re.search(r"(?i)\b(warn(ing)?|error)\b|hexhub: target", output), output
        assert not (machine.home / ".hex/hex.config").exists()
        assert "Getting jason" in machine.run(f"{connect}cd ~/blog && rm -r deps mix.lock\n{FETCH}")
    finally:
        machine.run("./scripts/cluster.sh stop")


@pytest.fixture(scope="module")
def program(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The `bin` of an environment into which a built package was installed."""
    folder = tmp_path_factory.mktemp("installed")
    pip = [sys.executable, "-m", "pip", "--disable-pip-version-check", "-q"]
    wheel = build_wheel(tmp_path_factory)
    subprocess.run([sys.executable, "-m", "venv", "--without-pip", folder / "venv"], check=True)
    (packages,) = (folder / "venv").glob("lib/python*/site-packages")
    (packages / "libraries.pth").write_text(f"{Path(click.__file__).parents[1]}\n")
    python = str(folder / "venv" / "bin" / "python")
    into = ["--python", python, "install", "--no-deps", "--no-index", "--force-reinstall"]
    subprocess.run([*pip, *into, str(wheel)], check=True, cwd=folder)
    return folder / "venv" / "bin"


def test_the_quick_start_works_from_an_installed_package(program: Path, tmp_path: Path) -> None:
    (tmp_path / "empty").mkdir()
    machine = _machine(tmp_path, tmp_path / "empty")
    machine.environment["PATH"] = f"{program}:{os.environ['PATH']}"
    serve = f"hexhub serve >serve.log 2>&1 &\n{SERVED}\n"
    data = tmp_path / "home" / ".local" / "share" / "hexhub"
    link = f"$(grep -o 'http.*token=[^ ]*' {data}/hex_hub1/first-run)"
    guide = f"curl -fsS -d '{FORM}' {link}\n{VERIFY}{TRIAL}cat mix.lock\n{UNDO}"
    printed = machine.run(f"{serve}{{\n{guide}}} 2>&1\nkill %1; wait %1")
    assert '{:hex, :acme_hello, "0.1.0"' in printed
    assert not re.search(r"(?i)\b(warn(ing)?|error)\b", printed), printed
    assert sorted(os.listdir(tmp_path / "empty")) == ["serve.log"]
    assert (data / "hex_hub1" / "cluster").is_dir()
    # Started again, from elsewhere: the same hub.
    (tmp_path / "elsewhere").mkdir()
    machine.directory = tmp_path / "elsewhere"
    printed = machine.run(f"{serve}hexhub org list\nkill %1; wait %1")
    assert "acme" in printed
    output = machine.try_run("hexhub user list")
    assert output.code == 6
    assert "start one with `hexhub serve`" in output.stderr
    assert "cluster.sh" not in output.text
