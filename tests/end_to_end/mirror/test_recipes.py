"""The recipes of docs/mirror.md and docs/air-gap.md, with mix and rebar3 on a clean machine.

They run in a private network, where `hub` resolves and every port is free. The upstream is a node
with its own key. Files signed by hex.pm are unavailable, so the clients trust a test key for the
builds of Hex and rebar3. The commands of the image and the workflow run without a container, in an
empty directory with an empty environment.
"""

from __future__ import annotations

import json
import re
import shutil
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest
import yaml

from hexhub.snippets import Target, render
from tests.end_to_end.mirror.between import UpstreamProxy, upstream_proxy
from tests.end_to_end.support.clean import Builds, Checkout, Machine, blocks
from tests.end_to_end.support.mirror_settings import mirroring
from tests.end_to_end.support.mix import mix_home, require_mix
from tests.end_to_end.support.rebar3 import Repository, require_rebar3
from tests.support.advisories import record
from tests.support.node import ROOT, RunningNode, request
from tests.support.origins import Origin
from tests.support.own_network import own_network
from tests.support.packages import Requirement, mix_project, rebar3_project, tarball

pytestmark = [pytest.mark.mix, pytest.mark.subject("clients", "mirror")]

PAGE = (ROOT / "docs" / "mirror.md").read_text()
AIR_GAP = (ROOT / "docs" / "air-gap.md").read_text()
START = "./scripts/cluster.sh start"
RULES = ".venv/bin/hexhub rules advisory high --repository acme"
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
    way: UpstreamProxy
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
        with upstream_proxy(upstream.port) as way:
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


def test_the_firewall_recipe_fetches_dependencies(lab: Lab, hub: Hub) -> None:
    client = lab.client("developer")
    setup, rebar3, builds = (
        re.findall(rf"<!-- snippet: {name} hexpm -->\n```sh\n(.*?)```", PAGE, re.DOTALL)[0]
        for name in ("mirror", "mirror-rebar3", "mirror-builds")
    )
    lines = f"{builds}{setup}mix deps.get\n{rebar3}"
    client.run(lines.replace("https://hub.example.com", "http://hub:4000"))
    _fetched(client)
    assert (client.directory / "_build/default/lib/trunk/src/trunk.erl").exists()


def test_the_docker_recipe_fetches_dependencies(lab: Lab, hub: Hub) -> None:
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


def test_the_ci_workflow_recipe_fetches_dependencies(lab: Lab, hub: Hub) -> None:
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


def _transfer(source: Hub, target: Hub) -> None:
    shutil.copy(source.machine.directory / "mirror.tar", target.machine.directory)
    shutil.rmtree(target.machine.directory / "hosted", ignore_errors=True)
    shutil.copytree(source.machine.directory / "hosted", target.machine.directory / "hosted")


def _change_security_facts(hub: Hub) -> None:
    """Add an advisory for elm and billing, and retire billing, which the project then stops using."""
    (hub.machine.directory / "osv.json").write_text(
        json.dumps(record("A-1", "elm", "acme/billing"))
    )
    hub.run(f"""
        {RULES}
        .venv/bin/hexhub advisory import osv.json
        key=$(.venv/bin/hexhub key create retire --user nora --permission api --permission repositories)
        curl -fsS -H "Authorization: $key" -d reason=security -d message=Update \\
            localhost:4000/api/repos/acme/packages/billing/releases/1.0.0/retire
        sed -i /billing/d mix.lock
    """)


def _lock_mixed_project(lab: Lab, hub: Hub, origin: Origin) -> Machine:
    """Return a client whose project has a public, a private and a Git dependency."""
    origin.repository("acme/vine").commit(mix_project("vine", "1.0.0"), tag="v1")
    key = hub.run("""
        .venv/bin/hexhub user create nora --email nora@example.com >/dev/null 2>&1
        .venv/bin/hexhub org create acme --admin nora >/dev/null 2>&1
        .venv/bin/hexhub key create all --user nora --permission api --permission repositories 2>/dev/null
    """).strip()
    client = lab.client("outside_client")
    files = mix_project("billing", "1.0.0", '[{:elm, "~> 1.0"}]')
    body = tarball("billing", "1.0.0", files, requirements={"elm": Requirement("~> 1.0")})
    (client.home / "billing.tar").write_bytes(body)
    added = (
        f'{{:billing, "~> 1.0", repo: "acme"}}, {{:vine, git: "{origin.url}/acme/vine", tag: "v1"}}'
    )
    (client.directory / "mix.exs").write_text(PROJECT.replace("deps: [", f"deps: [{added}, "))
    client.run(f"""
        export HEX_MIRROR=http://127.0.0.1:4000 MIX_HOME={mix_home()}
        curl -fsS -H 'Authorization: {key}' -H 'Content-Type: application/octet-stream' \\
            --data-binary @$HOME/billing.tar $HEX_MIRROR/api/repos/acme/publish
        curl -fsSo ~/hub.pem $HEX_MIRROR/public_key
        mix hex.repo add acme $HEX_MIRROR/repos/acme --public-key ~/hub.pem --auth-key {key}
        mix deps.get
    """)
    return client


def test_the_air_gap_recipe_builds_without_the_upstream(lab: Lab, hub: Hub) -> None:
    """The upstream is out of reach before the inside begins, and nobody asks for it."""
    with Origin(lab.folder / "origin").serve() as origin:
        page = AIR_GAP.replace("https://github.com", origin.url)
        export, start, import_, build = re.findall(r"```sh\n(.*?)```", page, re.DOTALL)
        client = _lock_mixed_project(lab, hub, origin)
        shutil.copy(client.directory / "mix.lock", hub.machine.directory)
        hub.machine.environment["HOME"] = str(client.home)
        assert "hexhub package export" in hub.run(export)
        far, isolated = lab.hub("inside"), lab.client("inside_client")
        _transfer(hub, far)
        _change_security_facts(hub)
        hub.run(export)
    hub.stop()  # It polls the upstream's lists.
    lab.way.requests.clear()
    for name in ("mix.exs", "mix.lock"):
        shutil.copy(client.directory / name, isolated.directory)
    selector = render("mix-selector", Target("https://connected.example.com", "acme"))
    with (isolated.directory / "mix.exs").open("a") as file:
        file.write(f"\n{selector}\n")
    with own_network():
        try:
            started = far.machine.try_run(start)
            assert started.code == 0, started.text
            isolated.environment["HUB_KEY"] = started.stdout.split()[-1]
            assert "no differences" in far.run(import_)
            isolated.run(build)
            far.stop()
            far.run(f"{START} --detach\n{RULES}")
            assert request(4000, "GET", "/packages/oak").status == 503
            assert "offline" in far.run("curl -s localhost:4000/packages/oak")

            _transfer(hub, far)
            assert "no differences" in far.run(import_)
            create = "key create gate --user mara --permission api:read --permission repositories"
            key = far.machine.try_run(f".venv/bin/hexhub {create}").stdout.strip()
            check = (
                f"curl -s -H 'Authorization: {key}' -X POST -T mix.lock localhost:4000/api/check"
            )
            findings = json.loads(isolated.try_run(check).stdout)["findings"]
            kinds = [{one["kind"] for one in each["reasons"]} for each in findings]
            assert sorted("retired" in each for each in kinds if "advisory" in each) == [
                False,
                True,
            ]
            fetch = 'curl -fsS -H "Authorization: $HUB_KEY" localhost:4000/repos/acme/tarballs/billing-1.0.0.tar'
            assert "error: 403" in isolated.try_run(fetch).text
        finally:
            far.stop()
    _fetched(isolated)
    compiled = {path.name for path in isolated.directory.glob("_build/dev/lib/*/ebin/*.beam")}
    assert compiled == {"Elixir.Elm.beam", "Elixir.Billing.beam", "Elixir.Vine.beam"}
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
