"""Real mix builds one table of dependencies with the hub, without it, and without their origins."""

import hashlib
import json
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path

import pytest

from hexhub.formats.dependencies.build_downloads import PLATFORMS
from hexhub.snippets import Target, render
from tests import programs
from tests.end_to_end.support import hex_clients
from tests.end_to_end.support.mirror_settings import mirroring
from tests.end_to_end.support.mix import Mix, write_project
from tests.support.node import RunningNode
from tests.support.origins import Origin
from tests.support.packages import mix_project, tarball
from tests.support.setup_page import without_installation
from tests.support.source_registry import PEM, Registry

pytestmark = [pytest.mark.subject("mirror"), pytest.mark.mix]

LINUX = ("linux-x64", "linux-arm64")
INCOMPLETE = {"outside", "lib_pro", "password", "foreign_submodule", "outside_nif", "guessed_nif"}
"""The dependencies that need their origin, which prefetch must therefore list."""


def nif_files(origin, name, folder, *, code="", library="rustler_precompiled"):
    """Like the real libraries, compiling uses the cached archive, or else downloads it."""
    if library == "elixir_make":
        checksums, cache, pattern = "checksum.exs", library, "{}-nif-2.16-{}-{}-1.0.0.tar.gz"
    else:
        checksums, cache = "checksum-Elixir.Nif.exs", f"{library}/precompiled_nifs"
        pattern = "lib{}-v1.0.0-nif-2.15-{}-unknown-{}.so.tar.gz"
    archives = [pattern.format(name, *PLATFORMS[each]) for each in LINUX]
    origin.files |= {f"{folder}/{each}": name.encode() for each in archives}
    digest = hashlib.sha256(name.encode()).hexdigest()
    entries = ",".join(f'"{each}" => "sha256:{digest}"' for each in archives)
    # The URL is reversed, so that the hub finds only those in `code`.
    load = f"""{code}
    cache = :filename.basedir(:user_cache, "{cache}")
    content =
      case Enum.filter({json.dumps(archives)}, &File.exists?(Path.join(cache, &1))) do
        [file] -> File.read!(Path.join(cache, file))
        [] ->
          url = String.reverse("{f"{origin.url}{folder}/{archives[0]}"[::-1]}")
          {{body, 0}} = System.cmd("curl", ["-fsS", url])
          body
      end
    File.write!("loaded", content)
    """
    return mix_project(name, "1.0.0") | {
        checksums: f"%{{{entries}}}".encode(),
        "lib/load.ex": load.encode(),
    }


@dataclass
class World:
    folder: Path
    origin: Origin
    hexpm: Registry
    version: str
    origins: ExitStack
    hexpm_url: str = ""
    node: RunningNode = None
    key: str = ""

    def __post_init__(self):
        self.dependencies, self.repositories = {}, {}

    def git(self, name, path, options="", files=None, *, user=""):
        repository = self.repositories[name] = self.origin.repository(path.removesuffix(".git"))
        commit = repository.commit(files or {"optimized/a": name.encode(), "b": b""}, tag="v1")
        self.depend(name, f"http://{user}{self.origin.host}/{path}", options, compiled=bool(files))
        return commit

    def depend(self, name, url, options, *, compiled=False):
        more = [options] * bool(options) + ["app: false, compile: false"] * (not compiled)
        self.dependencies[name] = f"{{{', '.join([f':{name}', f'git: {json.dumps(url)}', *more])}}}"

    def package(self, name, owner, tag="v1.0.0", **more):
        files = nif_files(self.origin, name, f"/{owner}/{name}/releases/download/{tag}", **more)
        self.dependencies[name] = f'{{:{name}, "~> 1.0"}}'
        return tarball(name, "1.0.0", files, pages={"GitHub": f"{self.origin.url}/{owner}/{name}"})

    def project(self, label, names, lock=None):
        listed = f"[{', '.join(self.dependencies[name] for name in names)}]"
        project = write_project(self.folder / label, "shop", "1.0.0", listed)
        if lock is not None:
            (project / "mix.lock").write_text(lock)
        return project

    def build(self, project, *, with_hub, update=False):
        """Build on the project's own machine, and return the dependencies' files."""
        url = self.node.url if with_hub else self.hexpm_url
        steps = [f"mix hex.repo set hexpm --url {url} --public-key {self.folder / 'hexpm.pem'}"]
        steps.append(
            f"mix hex.repo add acme {self.node.url}/repos/acme --auth-key {self.key}"
            f" --fetch-public-key {self.node.fingerprint()}"
        )
        target = Target(url, "acme", read_key=self.key, has_sources=with_hub)
        if with_hub:
            setup = without_installation(render("profile-machine", target))
            steps = [f"export HUB_KEY={self.key}", setup, "unset HUB_KEY"]
        steps += ["mix deps.unlock --all"] * update
        steps += [render("mix-project", target) if with_hub else "mix deps.get", "mix compile"]
        environment = hex_clients.require(self.version).environment
        Mix(project.parent / "home", environment).shell(project, "\n".join(steps))
        return {
            str(file.relative_to(project)): file.read_bytes()
            for file in [project / "mix.lock", *(project / "deps").rglob("*")]
            if file.is_file() and not {".git", ".fetch"} & set(file.parts)
        }


def add_git_dependencies(world):
    origin = world.origin
    world.git("lib", "acme/lib", 'branch: "trunk"')
    world.git("rewritten", "acme/rewritten.git")
    world.git("icons", "acme/icons.git", 'tag: "v1", sparse: "optimized", depth: 1')
    world.git("username", "acme/username.git", user="git@")
    world.git("password", "acme/password.git", user="mara:secret@")
    world.git("outside", "other/outside.git")
    world.git("lib_pro", "acme/lib-pro.git", user="mara:secret@")
    origin.private = ("/acme/lib-pro",)

    world.git("proposed", "acme/proposed.git")
    commit = world.repositories["proposed"].commit({"b": b"proposed"})
    world.repositories["proposed"].git("update-ref", "refs/pull/7/head", commit)
    world.repositories["proposed"].git("reset", "--hard", "HEAD~")
    world.depend("proposed", f"{origin.url}/acme/proposed.git", f'ref: "{commit}", depth: 1')

    for name, owner in (("submodule", "acme"), ("foreign_submodule", "other")):
        commit = origin.repository(f"{owner}/inner").commit({"x.c": name.encode()})
        world.git(name, f"acme/{name}.git", "submodules: true")
        world.repositories[name].add_submodule(f"../../{owner}/inner.git", commit)

    files = nif_files(origin, "git_nif", "/acme/git_nif/releases/download/v1.0.0")
    files = {f"elixir/{name}": content for name, content in files.items()}
    world.git("git_nif", "acme/git_nif.git", 'subdir: "elixir"', files)


def add_public_packages(world):
    computed = '_ = fn home, v -> "#{home}/releases/download/hex/v#{v}" end'
    for package in (
        world.package("rusty", "acme"),
        world.package("made", "acme", library="elixir_make"),
        world.package("computed_nif", "acme", "hex/v1.0.0", code=computed),
        world.package("outside_nif", "other"),
        world.package("guessed_nif", "acme", "nightly"),
    ):
        world.hexpm.add(package)


@pytest.fixture(params=hex_clients.VERSIONS)
def world(request, tmp_path):
    programs.require("curl")
    (tmp_path / "hexpm.pem").write_bytes(PEM)
    with ExitStack() as stack:
        origins = stack.enter_context(ExitStack())
        origin = origins.enter_context(Origin(tmp_path / "origin").serve())
        world = World(tmp_path, origin, Registry("hexpm"), request.param, origins)
        add_git_dependencies(world)
        add_public_packages(world)
        world.hexpm_url = origins.enter_context(world.hexpm.build().serve())
        settings = mirroring(world.hexpm_url, tmp_path / "hexpm.pem")
        # A loaded machine must not turn a revalidation into the documented stale response.
        node = world.node = RunningNode(tmp_path, settings | {"HEXHUB_UPSTREAM_WAIT": "30000"})
        stack.callback(node.stop)
        node.command("mirror", "source", "add", f"{origin.url}/acme")
        node.create_user("mara")
        node.create_organization("acme", "mara")
        world.key = node.create_key("mara", "api", "repositories")
        node.must_publish(world.package("own_nif", "acme"), world.key, "acme")
        world.dependencies["own_nif"] = '{:own_nif, "~> 1.0", repo: "acme"}'
        yield world
        assert "Traceback" not in node.log_text()


def test_a_build_has_the_same_files_with_and_without_the_hub(world):
    def compare(direct, mirrored, **more):
        expected = world.build(direct, with_hub=False, **more)
        assert world.build(mirrored, with_hub=True, **more) == expected
        return expected

    names = list(world.dependencies)
    first = compare(world.project("direct", names), world.project("mirrored", names))
    assert sum(name.endswith("/loaded") for name in first) == 7

    world.repositories["lib"].commit({"b": b"newer"})
    projects = [world.project(each, names, first["mix.lock"].decode()) for each in ("a", "b")]
    assert compare(*projects) == first
    assert "/sources/" not in (projects[1] / "mix.lock").read_text()

    world.repositories["rewritten"].commit({"b": b"amended"}, "--amend")
    world.repositories["icons"].commit({"optimized/a": b"moved"}, tag="v1")
    world.repositories["lib_pro"].commit({"b": b"private"})
    updated = compare(*projects, update=True)
    changed = ("lib/b", "rewritten/b", "icons/optimized/a", "lib_pro/b")
    assert all(updated[f"deps/{each}"] != first[f"deps/{each}"] for each in changed)


def test_whatever_prefetch_reports_as_complete_builds_without_its_origin(world):
    expected = world.build(world.project("direct", world.dependencies), with_hub=False)
    lines = {each.split('"')[1]: each for each in expected["mix.lock"].decode().splitlines()[1:-1]}
    complete, platforms = {}, [f"--platform={each}" for each in LINUX]
    for name, line in lines.items():
        (world.folder / "mix.lock").write_text(f"%{{\n{line}\n}}\n")
        lock = f"--lock={world.folder / 'mix.lock'}"
        output = world.node.try_command("mirror", "add", lock, *platforms, "--json")
        assert "secret" not in output.text
        if output.code == 0 and "external" not in json.loads(output.stdout):
            complete[name] = line
    assert set(world.dependencies) - set(complete) == INCOMPLETE
    world.origins.close()

    lock = "\n".join(["%{", *complete.values(), "}\n"])
    built = world.build(world.project("outage", complete, lock), with_hub=True)

    retained = {
        name: expected[name] for name in expected if name.split("/")[1:2] in [[n] for n in complete]
    }
    assert built == retained | {"mix.lock": lock.encode()}
