"""The recipes of docs/mirror.md as they stand there, with mix and rebar3 as a clean machine has them.

They run in a network of their own, where `hub` is a name and every port is free.

The upstream is a node with a key of its own, and builds of Hex and rebar3 that are signed by a key
that the clients were told to trust: what hex.pm signs cannot be had here. No container is made; the
lines of the image and of the workflow run in an empty directory with an empty environment.
"""

from __future__ import annotations

import re
import shutil
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest
import yaml

from tests.end_to_end.between import Between, between
from tests.end_to_end.clean import Builds, Checkout, Machine, blocks
from tests.end_to_end.mix import mix_home, require_mix
from tests.end_to_end.rebar3 import Repository, require_rebar3
from tests.end_to_end.test_mirror import mirroring
from tests.support.node import ROOT, RunningNode, request
from tests.support.own_network import own_network
from tests.support.packages import mix_project, rebar3_project, tarball

PAGE = (ROOT / "docs" / "mirror.md").read_text()
START, CLIENTS = "./scripts/cluster.sh start", "mix local.hex"
PROJECT = (
    "defmodule Consumer.MixProject do\n  use Mix.Project\n"
    '  def project, do: [app: :consumer, version: "0.1.0", deps: [{:elm, "~> 1.0"}]]\n'
    "  def application, do: []\nend\n"
)


@dataclass
class Lab:
    """An upstream, the way to it, builds of the clients, and a place for machines."""

    upstream: RunningNode
    upstream_key: str
    way: Between
    builds: Builds
    folder: Path
    hosts: Path

    def hub(self, name: str) -> Hub:
        """A machine with a checkout and nothing running."""
        checkout = Checkout(self.folder / name / "hub")
        key = self.folder / name / "upstream.pem"
        key.write_text(self.upstream_key)
        home = self.folder / name / "home"
        machine = Machine(home, checkout.root, mirroring(self.way.url, key))
        machine.hosts = self.hosts
        return Hub(machine)

    def client(self, name: str) -> Machine:
        """A machine that trusts the upstream, with a project that needs `elm` and `trunk`."""
        project = self.folder / name / "project"
        (project / "src").mkdir(parents=True)
        (project / "mix.exs").write_text(PROJECT)
        (project / "src" / "consumer.app.src").write_text(
            '{application,consumer,[{vsn,"0.1.0"},{applications,[kernel,stdlib]}]}.\n'
        )
        repository = Repository("hexpm", "http://unused", self.upstream_key).term()
        (project / "rebar.config").write_text(
            f'{{deps, [{{trunk, "~> 1.0"}}]}}.\n{{hex, [{{repos, replace, [{repository}]}}]}}.\n'
        )
        machine = Machine(self.folder / name / "home", project, {})
        machine.hosts = self.hosts
        machine.trusts(self.builds.public_key, self.upstream_key)
        return machine


@dataclass
class Hub:
    """A checkout from which one node runs."""

    machine: Machine

    def run(self, text: str) -> str:
        return self.machine.run(text)

    def stop(self) -> None:
        self.machine.try_run("./scripts/cluster.sh stop --all")


@pytest.fixture(scope="module")
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Lab]:
    require_rebar3()
    require_mix()
    folder = tmp_path_factory.mktemp("lab")
    hosts = folder / "hosts"
    hosts.write_text("127.0.0.1 localhost hub\n")
    with own_network():
        yield from _lab(tmp_path_factory, folder, hosts)


def _lab(factory: pytest.TempPathFactory, folder: Path, hosts: Path) -> Iterator[Lab]:
    upstream = RunningNode(factory.mktemp("upstream"), {})
    try:
        upstream.create_user("author")
        key = upstream.create_key("author", "api")
        elm = tarball("elm", "1.0.0", mix_project("elm", "1.0.0"), build_tools=["mix"])
        upstream.must_publish(elm, key)
        upstream.must_publish(tarball("trunk", "1.0.0", rebar3_project("trunk", "1.0.0")), key)
        with between(upstream.port) as way:
            builds = Builds()
            way.files |= builds.files
            yield Lab(upstream, upstream.public_key(), way, builds, folder, hosts)
    finally:
        upstream.stop()


@pytest.fixture(scope="module")
def hub(lab: Lab) -> Iterator[Hub]:
    """The hub of the firewall's recipe, started as it says."""
    found = lab.hub("outside")
    (start, *_) = [text for _, text in blocks(PAGE, "### Behind a firewall") if START in text]
    try:
        found.run(start)
        yield found
    finally:
        found.stop()


def _fetched(machine: Machine, directory: Path | None = None) -> None:
    """Everything was fetched, by a Hex and a rebar3 that came through the hub."""
    assert ((directory or machine.directory) / "deps" / "elm" / "mix.exs").exists()
    assert list((machine.home / ".mix" / "archives").glob("hex-9.9.9*/*/ebin"))
    assert list((machine.home / ".mix").rglob("rebar3"))


def test_behind_a_firewall(lab: Lab, hub: Hub) -> None:
    client = lab.client("developer")
    (lines,) = [text for _, text in blocks(PAGE, "### Behind a firewall") if CLIENTS in text]
    client.run(lines)
    _fetched(client)
    assert (client.directory / "_build/default/lib/trunk/src/trunk.erl").exists()


def test_in_an_image(lab: Lab, hub: Hub) -> None:
    """The instructions in order, in a directory with the project's files."""
    client = lab.client("image")
    ((language, text),) = blocks(PAGE, "### Docker")
    assert language == "dockerfile"
    for line in text.replace("https://hub.example.com", "http://hub:4000").splitlines():
        instruction, _, rest = line.partition(" ")
        if instruction == "ENV":
            client.environment |= dict(re.findall(r"(\w+)=(\S+)", rest))
        else:
            assert instruction == "RUN", line
            client.run(rest)
    _fetched(client)


def test_in_a_workflow(lab: Lab, hub: Hub) -> None:
    """The steps of the job with its variables; the checkout is the project's directory."""
    client = lab.client("runner")
    ((language, text),) = blocks(PAGE, "### GitHub Actions")
    assert language == "yaml"
    workflow: dict[Any, Any] = yaml.safe_load(text)
    client.environment |= workflow["env"]
    ran = 0
    for step in workflow["jobs"]["test"]["steps"]:
        if "run" in step:
            client.run(step["run"])
            ran += 1
        else:
            assert step["uses"].startswith("actions/checkout@")
    assert ran == 2
    _fetched(client)


def test_over_an_air_gap(lab: Lab, hub: Hub) -> None:
    """The upstream is out of reach before the inside begins, and nobody asks for it."""
    outside, inside = (text for kind, text in blocks(PAGE, "## Air gap") if kind == "sh")
    client = lab.client("outside_client")
    client.run(f"HEX_MIRROR=http://127.0.0.1:4000 MIX_HOME={mix_home()} mix deps.get")
    shutil.copy(client.directory / "mix.lock", hub.machine.directory)
    hub.machine.environment["HOME"] = str(client.home)
    hub.run(outside)
    hub.stop()  # It polls the upstream's lists.
    lab.way.requests.clear()
    far = lab.hub("inside")
    shutil.copy(hub.machine.directory / "mirror.tar", far.machine.directory)
    index, start, take, *rest = inside.splitlines(keepends=True)
    isolated = lab.client("inside_client")
    with own_network():
        try:
            far.run(index + start + take)
            isolated.run("".join(rest))
            assert request(4000, "GET", "/packages/oak").status == 503
        finally:
            far.stop()
    _fetched(isolated)
    assert lab.way.requests.total() == 0


@pytest.mark.long  # skipped with the Elixir version that CI installs
def test_mix_rejects_builds_signed_with_an_untrusted_key(lab: Lab, hub: Hub) -> None:
    stranger = Machine(lab.folder / "stranger", lab.folder, {})
    if not stranger.verifies_build_lists():
        pytest.skip("this Elixir version does not verify the signature of build lists")
    mirror = "HEX_MIRROR=http://127.0.0.1:4000"
    for command in ("mix local.hex --force", "mix local.rebar --force"):
        output = stranger.try_run(f"{mirror} {command}")
        assert output.code != 0, output.text
    assert not (stranger.home / ".mix" / "archives").exists()
