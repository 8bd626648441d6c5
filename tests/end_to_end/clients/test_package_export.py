"""With the hub stopped, real clients build locked projects from an export behind the manual's nginx."""

import re
import shutil
from dataclasses import dataclass
from pathlib import Path

import pytest

from bench.support import nginx
from tests import programs
from tests.end_to_end.support import hex_clients
from tests.end_to_end.support.blocking_proxy import blocking_proxy
from tests.end_to_end.support.clean import blocks
from tests.end_to_end.support.mix import Mix, write_project
from tests.end_to_end.support.rebar3 import Rebar3Project, Repository
from tests.support.node import ROOT, RunningNode, request
from tests.support.packages import Requirement, mix_project, rebar3_project, tarball
from tests.support.source_registry import PEM, Registry

pytestmark = [pytest.mark.subject("clients"), pytest.mark.mix]

PAGE = (ROOT / "docs/operations/package-export.md").read_text()
KEY = "0123456789abcdef" * 4
STYLES = {"repo": "acme", "organization": "hexpm:acme"}
REBAR3_DEPS = '[{trunk, "~> 1.0"}]'


@dataclass
class Export:
    folder: Path
    port: int
    pem: str

    def client_setup(self, client):
        texts = [text for _, text in blocks(PAGE, "## Fetch from an export")]
        text = texts[["repo", "conversion", "organization", "rebar3"].index(client)]
        text = text.replace("https://hex.example.com", f"http://127.0.0.1:{self.port}")
        return text.replace("KEY", KEY).replace("PEM", self.pem)

    def mix_setup(self, style, client):
        """The page's commands for this Hex, and the style that the project then has."""
        is_rejected = style == "organization" and hex_clients.require(client).version >= (2, 8)
        if style == "conversion" or is_rejected:
            return self.client_setup("conversion") + self.client_setup("repo"), "repo"
        return self.client_setup(style), style


def publish(node, key):
    # No lock file selects `extra`, so the export lacks the entry of an optional dependency.
    needs = {"core": Requirement("~> 1.0"), "extra": Requirement("~> 1.0", optional=True)}
    for name, project, requirements in (
        ("core", mix_project, {}),
        ("extra", mix_project, {}),
        ("web", mix_project, needs),
        ("soil", rebar3_project, {}),
        ("trunk", rebar3_project, {"soil": Requirement("~> 1.0")}),
    ):
        body = tarball(name, "1.0.0", project(name, "1.0.0"), requirements=requirements)
        node.must_publish(body, key, "acme")
    retirement = {"package": "core", "version": "1.0.0", "reason": "security", "message": "Unsafe"}
    node.operator("POST", "/import/retirement?repository=acme", **retirement)


def lock_projects(node, key, folder):
    (folder / "hub.pem").write_text(node.public_key())
    for style, name in STYLES.items():
        project = write_project(
            folder / style, "shop", "1.0.0", f'[{{:web, "~> 1.0", {style}: "acme"}}]'
        )
        add = f"mix hex.repo add {name} {node.url}/repos/acme --public-key ../../hub.pem"
        mix = Mix(folder / style / "home", hex_clients.require("oldest").environment)
        mix.shell(project, f"{add} --auth-key {key}\nmix deps.get")
        yield project / "mix.lock"
    repository = Repository("acme", f"{node.url}/repos/acme", node.public_key(), key)
    project = Rebar3Project(folder / "rebar3", REBAR3_DEPS, [repository])
    output = project.run("get-deps")
    assert output.code == 0, output.text
    yield project.directory / "rebar.lock"


@pytest.fixture(scope="module")
def export(tmp_path_factory):
    programs.require("nginx")
    folder, node = (
        tmp_path_factory.mktemp("export"),
        RunningNode(tmp_path_factory.mktemp("node"), {}),
    )
    try:
        node.create_user("mara")
        node.create_organization("acme", "mara")
        key = node.create_key("mara", "api", "repositories")
        publish(node, key)
        locks = [f"--lock={each}" for each in lock_projects(node, key, folder)]
        node.command("package", "export", str(folder / "hex"), *locks)
    finally:
        node.stop()
    server = dict(blocks(PAGE, "## Serve an export with nginx"))["nginx"]
    locations = server[server.index("location") : server.rindex("}")]
    locations = locations.replace("KEY", KEY).replace("/srv/hex", str(folder / "hex"))
    hexpm = Registry("hexpm")
    hexpm.add(tarball("leaf", "1.0.0", mix_project("leaf", "1.0.0")))
    with (
        hexpm.build().serve() as url,
        nginx.serving(folder / "nginx", locations.replace("https://repo.hex.pm", url)) as running,
    ):
        yield Export(folder, running.port, (folder / "hex/repos/acme/public_key").read_text())


def test_nginx_requires_the_key_and_hides_the_record(export):
    def status(path, **headers):
        return request(export.port, "GET", path, headers=headers).status

    assert status("/repos/acme/names", authorization=KEY) == 200
    assert status("/repos/acme/names") == status("/repos/acme/names", authorization="x") == 403
    assert status("/.hexhub-export/files.db", authorization=KEY) == 302


@pytest.mark.parametrize("style", [*STYLES, "conversion"])
@pytest.mark.parametrize("client", hex_clients.WITH_EXTRA)
def test_mix_builds_and_reports_a_retirement(export, client, style, tmp_path):
    original = export.folder / style.replace("conversion", "organization") / "shop"
    project = shutil.copytree(original, tmp_path / "shop", ignore=shutil.ignore_patterns("deps"))
    (project / "acme.pem").write_text(export.pem)
    setup, final_style = export.mix_setup(style, client)
    with blocking_proxy(tmp_path) as proxy:
        mix = Mix(tmp_path / "home", hex_clients.require(client).environment | proxy.environment)
        mix.shell(
            project,
            f"{setup}(mix deps.get --check-locked && mix compile) > log 2>&1 || (cat log; false)",
        )
    output = (project / "log").read_text()
    assert "RETIRED" in output
    assert "(security) Unsafe" in output
    assert re.findall(r"Failed to fetch record for \S+/(\w+)", output) == ["extra"]
    assert (project / "_build/dev/lib/web/ebin/Elixir.Web.beam").exists()
    assert (project / "mix.lock").read_bytes() == (
        export.folder / final_style / "shop/mix.lock"
    ).read_bytes()
    assert proxy.possible_leaks() == []


@pytest.mark.parametrize("client", hex_clients.WITH_EXTRA)
def test_the_organization_setup_still_fetches_public_packages(export, client, tmp_path):
    project = write_project(tmp_path, "shop", "1.0.0", '[{:leaf, "~> 1.0"}]')
    (project / "acme.pem").write_text(export.pem)
    (project / "hexpm.pem").write_bytes(PEM)
    fetch = "mix hex.repo set hexpm --public-key hexpm.pem && mix deps.get"
    mix = Mix(tmp_path / "home", hex_clients.require(client).environment)
    mix.shell(project, export.client_setup("organization") + fetch)
    assert (project / "deps/leaf/mix.exs").exists()


@pytest.mark.parametrize("client", hex_clients.VERSIONS)
def test_rebar3_builds(export, client, tmp_path):
    project, lock = (
        Rebar3Project(tmp_path, REBAR3_DEPS, [], client),
        export.folder / "rebar3/project/rebar.lock",
    )
    shutil.copy(lock, project.directory)
    (project.directory / "rebar.config").write_text(f"{{deps, {REBAR3_DEPS}}}.")
    config = tmp_path / "home/.config/rebar3/rebar.config"
    config.parent.mkdir(parents=True)
    config.write_text(export.client_setup("rebar3"))
    output = project.run("compile")
    assert output.code == 0, output.text
    assert project.compiled("trunk")
    assert project.compiled("soil")
    assert project.lock() == lock.read_text()
