"""Real clients build a project with Git dependencies, NIFs and tools while only the hub runs.

The fixture packages look for their files where the real libraries do.
"""

import gzip
import hashlib
import io
import json
import zipfile
from contextlib import ExitStack

import pytest

from hexhub.formats.dependencies.build_downloads import tool_url
from hexhub.snippets import Target, render
from tests import programs
from tests.end_to_end.support import balancers, hex_clients
from tests.end_to_end.support.mirror_settings import mirroring
from tests.end_to_end.support.mix import Mix, write_project
from tests.end_to_end.support.nif_packages import LINUX, NIFS, nif_package
from tests.hexhub.packages import plain_tar
from tests.support import members
from tests.support.node import RunningNode
from tests.support.origins import Origin
from tests.support.packages import mix_project, rebar3_project, tarball
from tests.support.source_registry import PEM, Registry

pytestmark = [pytest.mark.subject("mirror"), pytest.mark.mix]

SCRIPT = b"#!/bin/sh\necho works\n"
TOOLS = {"esbuild": "Esbuild", "tailwind": "Tailwind", "dart_sass": "DartSass", "bun": "Bun"}


def tool_package(name):
    module = f"""defmodule {TOOLS[name]} do
      def configured_version, do: Application.fetch_env!(:{name}, :version)
      def bin_path, do: Path.join(Path.dirname(Mix.Project.build_path()), "{name}")
      def bin_paths, do: [bin_path(), bin_path() <> ".snapshot"]
    end"""
    return tarball(name, "1.0.0", mix_project(name, "1.0.0") | {f"lib/{name}.ex": module.encode()})


def tool_export(file):
    """The tools' hosts are fixed, so the connected hub receives them as an export."""
    archive = io.BytesIO()
    with zipfile.ZipFile(archive, "w") as zipped:
        zipped.writestr("bun-linux/bun", SCRIPT)
    sass = {"dart-sass/src/dart": SCRIPT, "dart-sass/src/sass.snapshot": b"snapshot"}
    content = {
        "esbuild": gzip.compress(plain_tar({"package/bin/esbuild": SCRIPT})),
        "tailwind": SCRIPT,
        "dart_sass": gzip.compress(plain_tar(sass)),
        "bun": archive.getvalue(),
    }
    rows = [
        {
            "kind": "file",
            "path": tool,
            "url": tool_url(tool, "4.0.0", platform).url,
            "sha256": hashlib.sha256(data).hexdigest(),
            "fetched_at": "2026-01-01T00:00:00Z",
        }
        for tool, data in content.items()
        for platform in LINUX
    ]
    manifest = json.dumps({"format": 2, "files": [], "sources": rows}).encode()
    file.write_bytes(plain_tar({"hexhub-mirror.json": manifest} | content))
    return str(file)


def create_projects(folder, origin):
    icons, lib = origin.repository("acme/icons"), origin.repository("acme/lib")
    icons.commit({"optimized/a.svg": b"<svg/>", "src/a.ai": b"source"}, tag="v2")
    lib.commit(mix_project("lib", "1.0.0"))
    origin.repository("acme/erl").commit(rebar3_project("erl", "1.0.0"), tag="v1")
    origin.repository("acme/glee").commit({"gleam.toml": b'name = "glee"\nversion = "1.0.0"\n'})
    url = f"{origin.url}/acme"
    dependencies = [
        *(f'{{:{name}, "~> 1.0"}}' for name in (*NIFS, *TOOLS)),
        f'{{:lib, git: "{url}/lib", branch: "trunk"}}',
        f'{{:icons, git: "{url}/icons.git", tag: "v2", sparse: "optimized", depth: 1,'
        " app: false, compile: false}",
    ]
    project = write_project(folder, "shop", "1.0.0", f"[{', '.join(dependencies)}]")
    (project / "config").mkdir()
    versions = "".join(f'config :{name}, version: "4.0.0"\n' for name in TOOLS)
    (project / "config/config.exs").write_text(f"import Config\n{versions}")
    (project / "config/runtime.exs").write_text('raise "needs DATABASE_URL"')
    for name, file, text in (
        (
            "erlang",
            "rebar.config",
            f'{{deps, [{{erl, {{git, "{url}/erl.git", {{tag, "v1"}}}}}}]}}.',
        ),
        (
            "gleam",
            "gleam.toml",
            f'name = "app"\nversion = "1.0.0"\n[dependencies]\nglee = {{ git = "{url}/glee", ref = "trunk" }}',
        ),
    ):
        (folder / name).mkdir()
        (folder / name / file).write_text(text)
    return project


def build(home, project, url, hexpm_key, version):
    """Follow the manual on a new machine."""
    mix, target = Mix(home, hex_clients.require(version).environment), Target(url, "hexpm")
    before = (project / "mix.lock").read_bytes()
    commands = [
        "rm -rf deps _build",
        f"mix hex.repo set hexpm --url {url} --public-key {hexpm_key}",
        render("sources-git", target),
        "mix deps.get --check-locked",
        render("sources-install", target),
        "mix compile",
        *(f'test "$(_build/{name})" = works' for name in TOOLS),
        "test -f deps/icons/optimized/a.svg && test ! -e deps/icons/src",
    ]
    mix.shell(project, "\n".join(commands))
    assert (project / "mix.lock").read_bytes() == before
    other_clients(home, project.parent)


def other_clients(home, folder):
    script = (
        "cd erlang && rm -rf _build && rebar3 get-deps && test -d _build/default/lib/erl/src\n"
        "cd ../gleam && rm -rf build && gleam deps download && test -f build/packages/glee/gleam.toml"
    )
    Mix(home).shell(folder, script)


def test_project_builds_with_every_origin_stopped_and_behind_an_air_gap(tmp_path):
    for program in ("rebar3", "gleam", "curl"):
        programs.require(program)
    hexpm, key = Registry("hexpm"), tmp_path / "hexpm.pem"
    key.write_bytes(PEM)
    with ExitStack() as stack:
        origins = stack.enter_context(ExitStack())
        origin = origins.enter_context(Origin(tmp_path / "origin").serve())
        for body in (*(nif_package(origin, name) for name in NIFS), *map(tool_package, TOOLS)):
            hexpm.add(body)
        hexpm_url = origins.enter_context(hexpm.build().serve())
        project = create_projects(tmp_path, origin)
        direct = Mix(tmp_path / "direct", hex_clients.require("current").environment)
        direct.shell(
            project, f"mix hex.repo set hexpm --url {hexpm_url} --public-key {key}\nmix deps.get"
        )
        other_clients(tmp_path / "direct", tmp_path)

        settings = mirroring(hexpm_url, key)
        (tmp_path / "cluster").mkdir()
        cluster = members.start(tmp_path / "cluster", 3, **settings)
        stack.callback(cluster.stop)
        cluster.wait_until_healthy()
        first = cluster.nodes[0]
        sources = (
            f"{origin.url}/acme",
            "https://github.com",
            "https://registry.npmjs.org/@esbuild",
        )
        (tmp_path / "hub.yaml").write_text(json.dumps({"sources": sources}))
        first.command("apply", "-f", str(tmp_path / "hub.yaml"))
        first.command("mirror", "import", tool_export(tmp_path / "tools.tar"))
        locks = (
            project / "mix.lock",
            tmp_path / "erlang/rebar.lock",
            tmp_path / "gleam/manifest.toml",
        )
        options = [*(f"--lock={each}" for each in locks), *(f"--platform={each}" for each in LINUX)]
        result = json.loads(first.command("mirror", "add", *options, "--json"))
        assert {each["status"] for each in result["files"]} == {"had", "fetched"}
        first.command("mirror", "export", str(tmp_path / "mirror.tar"))
        origins.close()

        balancer = stack.enter_context(
            balancers.in_front_of("haproxy", cluster.nodes, tmp_path / "lb")
        )
        build(tmp_path / "outage", project, f"http://127.0.0.1:{balancer.port}", key, "current")
        assert not any("Traceback" in node.log_text() for node in cluster)
        cluster.stop()

        (tmp_path / "inside").mkdir()
        inside = RunningNode(tmp_path / "inside", settings | {"OFFLINE": "true"})
        stack.callback(inside.stop)
        inside.command("apply", "-f", str(tmp_path / "hub.yaml"))
        inside.command("mirror", "import", str(tmp_path / "mirror.tar"))
        build(tmp_path / "gap", project, inside.url, key, "oldest")


@pytest.mark.parametrize("version", hex_clients.VERSIONS)
def test_the_install_script_reports_an_unavailable_file_and_installs_the_others(tmp_path, version):
    programs.require("curl")
    hexpm, key = Registry("hexpm"), tmp_path / "hexpm.pem"
    key.write_bytes(PEM)
    with ExitStack() as stack:
        origin = stack.enter_context(Origin(tmp_path / "origin").serve())
        hexpm.add(nif_package(origin, "rusty", variants=("--cuda", "")))
        for path in origin.files:
            if "--cuda" in path:
                origin.statuses[path] = 503
        node = RunningNode(tmp_path, mirroring(stack.enter_context(hexpm.build().serve()), key))
        stack.callback(node.stop)
        node.command("mirror", "source", "add", f"{origin.url}/acme")
        script = f"""
            mix hex.repo set hexpm --url {node.url} --public-key {key}
            mix deps.get
            if ({render("sources-install", Target(node.url, "hexpm"))}) 2> errors; then exit 1; fi
            mix compile
        """
        project = write_project(tmp_path, "shop", "1.0.0", '[{:rusty, "~> 1.0"}]')

        Mix(tmp_path / "home", hex_clients.require(version).environment).shell(project, script)

        assert "1 of 2 downloads failed" in (project / "errors").read_text()
