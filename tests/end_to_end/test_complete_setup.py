"""The blocks that /setup serves send a whole build through the hub.

Each runs in an empty home directory, without Hex. A proxy refuses every other host.
test_setup_isolation.py has a home directory that is in use.
"""

import re
import shutil
from contextlib import ExitStack, contextmanager

import pytest

from hexhub.formats.crypto import signing_key
from tests import programs
from tests.end_to_end import hex_clients, rebar3
from tests.end_to_end.blocking_proxy import blocking_proxy
from tests.end_to_end.clean import Builds, Machine
from tests.end_to_end.mix import write_project
from tests.end_to_end.person import Person
from tests.end_to_end.test_allowed_sources import nif_package
from tests.end_to_end.test_mirror import mirroring
from tests.end_to_end.test_signing_key_rotation import rotate
from tests.support import setup_page
from tests.support.node import PASSWORD, RunningNode
from tests.support.origins import Origin
from tests.support.packages import mix_project, rebar3_project, tarball
from tests.support.source_registry import PEM, Registry

ORIGINS = {
    "mirrored": "upstream",
    "hosted": "hexpm",
    "core": "acme",
    "forked": "acme",
    "tools": "zeta",
    "pro": "oban",
}
"""The repository that each dependency must come from. The upstream also has `forked`."""
LANGUAGES = {"ex": mix_project, "erl": rebar3_project}
BUILD = {"mix": "mix deps.get\nmix compile", "rebar3": "rebar3 compile"}


def packages(name, origin):
    """An Elixir and an Erlang package, with a file that names their repository."""
    for prefix, project in LANGUAGES.items():
        files = project(f"{prefix}_{name}", "1.0.0") | {"ORIGIN": origin.encode()}
        yield tarball(f"{prefix}_{name}", "1.0.0", files)


def selector(*organizations):
    entries = ", ".join(f'#{{name => <<"hexpm:{each}">>}}' for each in organizations)
    return f"{{hex, [{{repos, [{entries}]}}]}}.\n"


class Lab:
    """A hub with an upstream, two organizations and a vendor, and a member who reads /setup."""

    def __init__(self, stack, folder, version, anonymous_read, extra_packages=(), **own):
        self.folder, self.version = folder, version
        self.hex = hex_clients.require(version)
        self.builds = Builds(hex_home=self.hex.home)
        self.outside = stack.enter_context(blocking_proxy(folder))
        upstream, vendor = Registry("hexpm"), Registry("oban", key=signing_key.generate())
        for name in ("mirrored", "forked", "blocked"):
            for body in packages(name, "upstream"):
                upstream.add(body)
        for body in extra_packages:
            upstream.add(body)
        for body in packages("pro", "oban"):
            vendor.add(body)
        upstream.files |= self.builds.files
        (folder / "upstream.pem").write_bytes(PEM)
        settings = mirroring(stack.enter_context(upstream.build().serve()), folder / "upstream.pem")
        self.settings = settings | {"ANONYMOUS_READ": anonymous_read} | own
        self.node = node = RunningNode(folder, self.settings)
        stack.callback(node.stop)
        node.create_user("mara")
        publisher = node.create_key("mara", "api")
        for name in ("acme", "zeta"):
            node.create_organization(name, admin="mara")
        for prefix in LANGUAGES:
            node.command("package", "allow", f"acme/{prefix}_forked")
            node.command("rules", "deny", f"{prefix}_blocked")
        for name, origin in ORIGINS.items():
            for body in packages(name, origin) if origin in ("hexpm", "acme", "zeta") else ():
                node.must_publish(body, publisher, None if origin == "hexpm" else origin)
        url = stack.enter_context(vendor.build().serve())
        node.command(
            "upstream", "add", "oban", url, "--org", "zeta", "--fingerprint", vendor.fingerprint
        )
        self.browser = Person(node)
        self.browser.sign_in("mara", PASSWORD)

    def open_page(self):
        """Generate a key on the page, as a new member does."""
        self.page = self.browser.submit(self.browser.get("/setup"), "/setup/key").body.decode()
        self.key = self.block("New API key")

    def block(self, label):
        """The displayed commands, for a user who accepts the offered lines."""
        text = setup_page.block(self.page, label)
        return f"(\n{text}\n) <<< y" if "Laptop: Run once" in label else text

    def doctor(self):
        """The command that runs the diagnostic script."""
        (self.folder / "doctor.sh").write_text(self.node.command("doctor", "client") + "\n")
        return f"sh {self.folder}/doctor.sh"

    def machine(self, name, mix=(), erlang=(), gleam=""):
        """An empty home, and one project for all tools, with `ORIGINS` and these dependencies."""
        entries = [
            f'{{:ex_{each}, "~> 1.0", repo: "{origin.replace("upstream", "hexpm")}"}}'
            for each, origin in ORIGINS.items()
        ]
        deps = f"[{', '.join([*entries, *mix])}]"
        project = write_project(self.folder / name, "shop", "1.0.0", deps)
        (project / "src").mkdir()
        (project / "src/shop.app.src").write_text('{application,shop,[{vsn,"1.0.0"}]}.\n')
        deps = ", ".join([*(f"erl_{each}" for each in ORIGINS), *erlang])
        (project / "rebar.config").write_text(f"{{deps, [{deps}]}}.\n{selector('acme', 'zeta')}")
        toml = f'name = "shop"\nversion = "1.0.0"\n[dependencies]\n{gleam}\n'
        (project / "gleam.toml").write_text(toml)
        path = f"{self.hex.home / 'bin'}:{rebar3.path_with(self.version)}"
        temporary = self.folder / name / "tmp"  # an image's layer includes it
        temporary.mkdir()
        variables = self.outside.environment | {"PATH": path, "TMPDIR": str(temporary)}
        machine = Machine(self.folder / name / "home", project, variables)
        if machine.verifies_build_lists():
            (machine.home / "builds.pem").write_bytes(self.builds.public_key)
            machine.run("mix local.public_keys --force ~/builds.pem")
        return machine


@contextmanager
def running_lab(*arguments, **settings):
    with ExitStack() as stack:
        lab = Lab(stack, *arguments, **settings)
        yield lab
        assert lab.outside.requests == []
        assert "Traceback" not in lab.node.log_text()


def fetched(machine, tool):
    pattern = "deps/ex_*/ORIGIN" if tool == "mix" else "_build/default/lib/erl_*/ORIGIN"
    files = machine.directory.glob(pattern)
    return {file.parent.name.partition("_")[2]: file.read_text() for file in files}


def clear_caches(machine):
    machine.run("rm -rf deps _build *.lock ~/.hexhub/*/packages ~/.hexhub/*/cache*")


def files_with_credentials(lab, machine):
    files = (file for file in machine.home.parent.rglob("*") if file.is_file())
    script = lab.node.request("GET", "/hexhub-setup").body  # its source names the field
    files = (file for file in files if file.read_bytes() != script)
    pattern = re.compile(f"{lab.key}|access_token".encode())
    return [file for file in files if file.suffix != ".beam" and pattern.search(file.read_bytes())]


def replace_in(file, old, new):
    assert old in file.read_text()
    file.write_text(file.read_text().replace(old, new))


@pytest.mark.parametrize("anonymous_read", ["true", "mirror", "false"])
@pytest.mark.parametrize("version", ["oldest", "current"])
def test_a_laptop_builds_with_mix_and_rebar3(tmp_path, version, anonymous_read):
    tools = ["mix", "rebar3"][:: -1 if anonymous_read == "mirror" else 1]
    with running_lab(tmp_path, version, anonymous_read) as lab:
        lab.open_page()
        laptop = lab.machine("laptop")
        (setup,) = {lab.block(f"{tool}, Laptop: Run once") for tool in tools}

        laptop.run("\n".join([setup, *map(BUILD.get, tools)]))

        assert [fetched(laptop, tool) for tool in tools] == [ORIGINS, ORIGINS]
        assert list(laptop.home.glob(".mix/archives/hex-9.9.9*"))
        assert list(laptop.home.glob(".mix/**/rebar3"))
        assert "The profile can fetch" in laptop.run(lab.doctor())

        # Later commands run in a new shell.
        clear_caches(laptop)
        for file in ("mix.exs", "rebar.config"):
            replace_in(laptop.directory / file, "_mirrored", "_blocked")
        for tool in tools:
            refused = laptop.try_run(BUILD[tool])
            assert refused.code != 0
            assert "_blocked" in refused.text
            assert "blocked" not in fetched(laptop, tool)

        laptop.run(f"mix hex.config api_key {lab.key}")
        laptop.run(lab.block(f"{tools[0]}, Laptop, Undo"))
        assert files_with_credentials(lab, laptop) == []
        assert lab.node.url not in laptop.run("cd && mix hex.repo list && mix hex.config")


@pytest.mark.parametrize("version", ["oldest", "current"])
def test_a_laptop_that_was_configured_before(tmp_path, version):
    with running_lab(tmp_path, version, "false") as lab:
        lab.open_page()
        laptop, url = lab.machine("laptop"), lab.node.url
        # Mirrors, a key from 0.4.0, an own script, and a project that lists a repository itself.
        personal = {
            ".config/rebar3/rebar.config": "{hex, [{doc, edoc}]}.\n",
            ".config/rebar3/rebar.config.script": "CONFIG.\n",
            ".config/rebar3/hex.config": '#{<<"acme">> => #{repo_key => <<"from 0.4.0">>}}.\n',
            ".hex/hex.config": f'{{mirror_url, <<"{url}">>}}.\n{{api_url, <<"{url}/api">>}}.\n'
            '{trusted_mirror_url, <<"https://mirror.example.com">>}.\n',
        }
        for name, text in personal.items():
            (laptop.home / name).parent.mkdir(parents=True, exist_ok=True)
            (laptop.home / name).write_text(text)
        own = rebar3.Repository("acme", f"{url}/repos/acme", lab.node.public_key()).term()
        replace_in(laptop.directory / "rebar.config", '#{name => <<"hexpm:acme">>}', own)
        laptop.environment |= {"HEX_CDN": url, "HEX_MIRROR": url}
        diagnosis = laptop.try_run(f"MIX_HOME={lab.hex.home} {lab.doctor()}").text
        assert "BAD   Hex sends the hub's credentials" in diagnosis
        assert "BAD   HEX_MIRROR is set" in diagnosis
        build = "\n".join([lab.block("mix, Laptop: Run once"), *BUILD.values()])

        laptop.run(build)

        assert [fetched(laptop, tool) for tool in BUILD] == [ORIGINS, ORIGINS]
        assert {name: (laptop.home / name).read_text() for name in personal} == personal

        # After a rotation, every registry has a signature that the machine does not trust.
        rotate(lab.node)
        clear_caches(laptop)
        assert "Could not verify" in laptop.try_run(BUILD["mix"]).text
        assert laptop.try_run(BUILD["rebar3"]).code != 0
        assert {*fetched(laptop, "mix"), *fetched(laptop, "rebar3")} <= {"pro"}
        assert "signing key differs" in laptop.try_run(lab.doctor()).text

        renewed = rebar3.Repository("acme", f"{url}/repos/acme", lab.node.public_key()).term()
        replace_in(laptop.directory / "rebar.config", own, renewed)
        assert "signing key has changed" in laptop.run(build.replace(f"HUB_KEY={lab.key} ", ""))
        assert [fetched(laptop, tool) for tool in BUILD] == [ORIGINS, ORIGINS]

        replace_in(next(laptop.home.glob(".hexhub/*/profile.config")), lab.key, "revoked")
        diagnosis = laptop.try_run(lab.doctor())
        assert (diagnosis.code, "rejected the API key" in diagnosis.text) == (1, True)


def test_a_machine_with_only_erlang_receives_rebar3(tmp_path):
    with running_lab(tmp_path, "oldest", "false") as lab:
        lab.open_page()
        job = lab.machine("job")
        (tmp_path / "bin").mkdir()
        for name in ("bash", "basename", "curl", "dirname", "erl", "escript", "mv", "rm", "sed"):
            (tmp_path / "bin" / name).symlink_to(shutil.which(name))
        job.environment |= {"PATH": str(tmp_path / "bin"), "HUB_KEY": lab.key}

        job.run(lab.block("rebar3, CI: Run"))

        assert fetched(job, "rebar3") == ORIGINS


@pytest.mark.parametrize("version", ["oldest", "current"])
def test_rebar3_sends_no_key_to_a_vendor_that_the_project_names(tmp_path, version):
    vendor, received = Registry("oban"), []
    vendor.respond = lambda path, authorization: received.append(authorization) or (404, {}, b"")
    with running_lab(tmp_path, version, "true") as lab, vendor.serve() as url:
        lab.open_page()
        laptop = lab.machine("laptop")
        own = rebar3.Repository("oban", url, PEM.decode()).term()
        config = "{deps, [erl_core]}.\n" + selector("acme", "zeta").replace("[#", f"[{own}, #")
        (laptop.directory / "rebar.config").write_text(config)

        laptop.run(f"{lab.block('rebar3, Laptop: Run once')}\nrebar3 get-deps")

        assert fetched(laptop, "rebar3") == {"core": "acme"}
        assert set(received) == {None}


def gleam_project(name):
    return {
        "gleam.toml": f'name = "{name}"\nversion = "1.0.0"\n'.encode(),
        f"src/{name}.gleam": b"pub const answer = 42\n",
    }


@pytest.fixture(scope="module")
def with_sources(tmp_path_factory):
    """A closed hub with a Gleam package and cached sources. The sources' origin has stopped."""
    for program in ("gleam", "curl"):
        programs.require(program)
    folder = tmp_path_factory.mktemp("sources")
    with ExitStack() as origins:
        origin = origins.enter_context(Origin(folder / "origin").serve())
        repositories = {"ex_git": mix_project("ex_git", "1.0.0"), "glee": gleam_project("glee")}
        repositories["git_erl"] = rebar3_project("git_erl", "1.0.0")
        for name, files in repositories.items():
            origin.repository(f"acme/{name}").commit(files, tag="v1")
        with running_lab(folder, "current", "false", [nif_package(origin, "rusty")]) as lab:
            node, url = lab.node, f"{origin.url}/acme"
            files = gleam_project("my_package")
            package = tarball("my_package", "1.0.0", files, build_tools=["gleam"])
            node.must_publish(package, node.create_key("mara", "api", name="gleam"), "acme")
            node.command("mirror", "source", "add", url)
            lab.open_page()
            lab.dependencies = {
                "mix": ['{:rusty, "~> 1.0"}', f'{{:ex_git, git: "{url}/ex_git.git", tag: "v1"}}'],
                "erlang": [f'{{git_erl, {{git, "{url}/git_erl.git", {{tag, "v1"}}}}}}'],
                "gleam": f'glee = {{ git = "{url}/glee.git", ref = "v1" }}\n'
                + lab.block("Gleam, Laptop, Add a dependency"),
            }
            # The first developer creates the lock files, and the second fills the hub's cache.
            lab.first = lab.machine("first", **lab.dependencies)
            for tool in ("mix", "rebar3", "Gleam"):
                fetch = lab.block(f"{tool}, Laptop: Fetch in a project")
                lab.first.run(f"{lab.block(f'{tool}, Laptop: Run once')}\n{fetch}\n{fetch}")
            origins.close()
            yield lab


def checkout(lab, name):
    machine = lab.machine(name, **lab.dependencies)
    for lock in ("mix.lock", "rebar.lock", "manifest.toml"):
        shutil.copy(lab.first.directory / lock, machine.directory)
    return machine


def assert_builds(machine, tool, prefix):
    """Compile without the key, in a new shell."""
    if tool == "Gleam":
        machine.run("gleam check && test -d build/packages/glee -a -d build/packages/my_package")
    else:
        machine.run(f"{prefix} && {tool} compile")
        assert fetched(machine, tool) == ORIGINS


@pytest.mark.parametrize("tool", ["mix", "rebar3", "Gleam"])
def test_a_docker_build_fetches_everything_and_stores_no_key(with_sources, tool):
    lab = with_sources
    image, secret = checkout(lab, f"docker-{tool}"), lab.folder / "hub_key"
    secret.write_text(lab.key)

    *steps, variables = setup_page.docker_steps(lab.block(f"{tool}, Docker") + "\nRUN true", secret)
    for step in steps:
        image.run(f"exec sh -c \"$(cat <<'STEP'\n{step}\nSTEP\n)\"")
        assert files_with_credentials(lab, image) == []

    assert_builds(image, tool, variables)


@pytest.mark.parametrize("tool", ["mix", "rebar3", "Gleam"])
def test_a_ci_job_fetches_everything(with_sources, tool):
    lab = with_sources
    job = checkout(lab, f"ci-{tool}")
    if tool == "mix":
        replace_in(job.directory / "mix.exs", 'repo: "zeta"', 'organization: "zeta"')
        (job.home / ".hex").mkdir(exist_ok=True)  # as restored from a CI cache
        (job.home / ".hex/hex.config").write_text(
            '{trusted_mirror_url, <<"https://mirror.example.com">>}.\n'
            '{api_key, <<"for hex.pm">>}.\n'
            '{\'$repos\', #{<<"hexpm:old">> => #{auth_key => <<"for hex.pm">>}}}.\n'
        )

    job.run(f"export HUB_KEY={lab.key}\n{lab.block(f'{tool}, CI: Run at the start')}")

    assert_builds(job, tool, ". ~/.hexhub/*/env.sh")
    if tool == "mix":
        assert "for hex.pm" not in next(job.home.glob(".hexhub/*/hex.config")).read_text()


def test_allowed_sources_leave_the_git_configuration_unchanged(with_sources):
    lab = with_sources
    lab.first.run(lab.block("Gleam, Laptop, Undo"))

    assert lab.first.run("git config --global --list") == ""
    assert "covers only Git dependencies" in lab.page
