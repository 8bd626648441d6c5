"""A developer's day on the company hub without its upstream, in a network without a route.

No client has requested any of the packages before, and the hub has not yet noticed the outage.
"""

import urllib.request
from dataclasses import replace

import pytest

from hexhub.formats.crypto import signing_key
from hexhub.formats.repository import envelope, registry as wire
from hexhub.snippets import Target, render
from scripts.signing_chain import SigningChain
from tests import programs
from tests.end_to_end.support import gleam, hex_clients, rebar3
from tests.end_to_end.support.clean import Builds, Machine
from tests.end_to_end.support.mix import write_project
from tests.end_to_end.support.rebar3_hex import Rebar3Hex
from tests.support import company_hub, generated_upstream, setup_page
from tests.support.generated_registry import FIRST_RELEASE
from tests.support.own_network import own_network
from tests.support.packages import mix_project, rebar3_project, tarball
from tests.support.source_registry import Registry

pytestmark = [pytest.mark.subject("mirror"), pytest.mark.mix, pytest.mark.rebar3]

PROFILE = ". ~/.hexhub/*/env.sh"
SEED = {
    "gleam.toml": b'name = "seed"\nversion = "1.0.0"\n',
    "src/seed.gleam": b"pub fn answer() -> Int {\n  42\n}\n",
}


def extra_packages():
    for name, versions in {
        "money": ("1.0.0", "1.1.0"),
        "preview": ("0.1.0-rc.1", "0.1.0-rc.2"),
        "generator": ("1.0.0",),
        "scripted": ("1.0.0",),
        "imaged": ("1.0.0",),
    }.items():
        yield from (tarball(name, each, mix_project(name, each)) for each in versions)
    yield tarball("money", "2.0.0", mix_project("money", "2.0.0"), licenses=["AGPL-3.0-only"])
    yield tarball("money", "2.1.0", mix_project("money", "2.1.0"))
    yield from (tarball("cow", each, rebar3_project("cow", each)) for each in ("1.0.0", "1.1.0"))
    yield tarball("seed", "1.0.0", SEED, build_tools=["gleam"])


def add_packages(upstream, folder):
    """Add packages that the generator cannot produce, and list them beside the generated ones."""
    key = signing_key.load_private_key((folder / "private.pem").read_bytes())
    extra = Registry("hexpm", key=key, chain=SigningChain())
    for body in extra_packages():
        extra.add(body)
    for releases in extra.releases.values():  # old enough for the cooldown
        releases |= {v: replace(each, published_at=FIRST_RELEASE) for v, each in releases.items()}
    files = {path: body for path, body in extra.build().files.items() if "/api/" not in path}
    for path, decode, encode in (
        ("/names", wire.decode_names, wire.encode_names),
        ("/versions", wire.decode_versions, wire.encode_versions),
    ):
        with urllib.request.urlopen(upstream.url + path) as response:
            parts = (response.read(), files[path])
        lists = (decode(envelope.read_unverified(each, size_max=1 << 20)) for each in parts)
        entries = sorted((one for each in lists for one in each.packages), key=lambda one: one.name)
        files[path] = extra.chain.seal(path, encode("hexpm", entries))
    upstream.add_files(files)


class Day:
    def __init__(self, folder, node):
        self.folder, self.node = folder, node
        (folder / "hosts").write_text(f"127.0.0.1 localhost {' '.join(gleam.HOSTS)}\n")

    def machine(self, name, deps="[]", **variables):
        """An empty home without Hex, and a mix project."""
        path = f"{hex_clients.require('current').home / 'bin'}:{rebar3.path_with('current')}"
        project = write_project(self.folder / name, "shop", "1.0.0", deps)
        variables["PATH"] = f"{self.folder / 'bin'}:{path}"
        machine = Machine(self.folder / name / "home", project, variables)
        machine.hosts = self.folder / "hosts"
        return machine


def use_mix(laptop):
    def run(command):
        return " ".join(laptop.run(f"{PROFILE}\n{command}").split())

    def depend_on(deps):
        manifest.write_text(original.replace("deps: []", f"deps: [{deps}]"))

    manifest = laptop.directory / "mix.exs"
    original = manifest.read_text()
    run('test -z "${HEX_MIRROR:-}"')
    run("mix local.hex --force && mix local.rebar --force")
    assert "money A package of the end-to-end tests 2.1.0" in run("mix hex.package search mon")
    assert "preview" in run("mix hex.package search preview")
    about = run("mix hex.info money")
    assert '{:money, "~> 2.1"}' in about
    assert ("1.1.0" in about, "Apache-2.0" in about, "example.org/money" in about) == (True,) * 3
    assert '{:preview, "~> 0.1.0-rc.2"}' in run("mix hex.info preview")
    assert "lib0 ~> 1.0" in run("mix hex.info liblarge 1.8.0")
    assert "money v2.1.0" in run("cd && mix hex.package fetch money")
    run("cd && mix hex.package fetch preview 0.1.0-rc.2")
    assert laptop.try_run(f"{PROFILE}; cd && mix hex.package fetch money 2.0.0").code != 0
    assert "generator-1.0.0" in run(
        "cd && mix archive.install hex generator --force && mix archive"
    )
    script = "Mix.install([:scripted]); IO.puts(Scripted.answer())"
    assert "scripted 1.0.0" in run(f"cd && elixir -e '{script}'")

    depend_on('{:money, "1.0.0"}, {:preview, "~> 0.1.0-rc"}, {:liblarge, "~> 1.0"}')
    assert "preview 0.1.0-rc.2" in run("mix deps.get")
    outdated = laptop.try_run(f"{PROFILE}; mix hex.outdated")
    assert "money 1.0.0 2.1.0" in " ".join(outdated.text.split()), outdated.text
    run("mix hex.audit")


def use_rebar3(laptop, node):
    (laptop.directory / "src").mkdir()
    (laptop.directory / "src/shop.app.src").write_text('{application,shop,[{vsn,"1.0.0"}]}.\n')
    assert "Versions: 1.1.0, 1.0.0" in laptop.run(f"{PROFILE}; rebar3 pkgs cow")
    (found,) = Rebar3Hex(node, None).call("GET", "/packages?search=cow").term
    assert (found["name"], found["downloads"]) == ("cow", {})
    (laptop.directory / "rebar.config").write_text('{deps, [{cow, "1.0.0"}]}.\n')
    assert "cow v1.0.0" in laptop.run(f"{PROFILE}; rebar3 compile")
    (laptop.directory / "rebar.config").write_text("{deps, [cow]}.\n")
    assert "1.1.0" in laptop.run(f"{PROFILE}; rebar3 upgrade cow")


def build_image(day):
    """Phoenix's steps after the manual's edit, which leaves no `mix local.hex` of its own."""
    image = day.machine("image", '[{:imaged, "~> 1.0"}, {:cow, "~> 1.0"}]')
    recipe = render("mix-docker", Target(day.node.url, "hexpm"))
    (secret := day.folder / "hub_key").write_text(day.node.create_key("mara", "repositories"))
    for step in setup_page.docker_steps(f"{recipe}\nRUN mix deps.compile", secret):
        image.run(step)
    assert (image.directory / "_build/dev/lib/imaged/ebin/Elixir.Imaged.beam").exists()


def use_gleam(day, upstream):
    gleam.copy_with_key(upstream.public_key.strip().encode(), day.folder / "bin/gleam")
    with gleam.relaying_https(day.folder, day.node.port) as certificate:
        laptop = day.machine("gleam", GLEAM_CACERTS_PATH=str(certificate))
        laptop.run("rm -r ./*; mkdir src")
        (laptop.directory / "gleam.toml").write_text('name = "garden"\nversion = "1.0.0"\n')
        code = "import seed\n\npub fn main() {\n  seed.answer()\n}\n"
        (laptop.directory / "src/garden.gleam").write_text(code)
        laptop.run("gleam add seed && gleam check && gleam deps outdated && gleam update")
        assert "seed 1.0.0" in " ".join(laptop.run("gleam deps list").split())


@pytest.mark.parametrize("outage", ["hang", "403", "offline"])
def test_every_command_works_without_the_upstream(tmp_path, outage, monkeypatch):
    programs.require("gleam")
    monkeypatch.setenv("PATH", rebar3.path_with("current"))  # `Builds` offers this rebar3
    with own_network(), generated_upstream.serving(tmp_path / "upstream", 5, large=45) as upstream:
        add_packages(upstream, tmp_path / "upstream")
        upstream.add_files(Builds(hex_home=hex_clients.require("current").home).files)
        with company_hub.running(tmp_path / "hub", upstream) as (node,):
            node.create_user("mara")
            node.command("mirror", "complete", "status", "--wait")
            upstream.configure(**{"delay_s": 3600} if outage == "hang" else {"status": 403})
            if outage == "offline":
                node.stop()
                node.environment["OFFLINE"] = "true"
                node.restart()

            day = Day(tmp_path, node)
            laptop = day.machine("laptop")
            laptop.run(
                f"cd && curl -fsSO {node.url}/hexhub-setup && escript hexhub-setup --public --machine"
            )
            use_mix(laptop)
            use_rebar3(laptop, node)
            build_image(day)
            use_gleam(day, upstream)

            assert "Traceback" not in node.log_text()
