"""The blocks that /setup serves send a whole build through the hub.

Each runs in an empty home directory, without Hex. A proxy refuses every other host.
test_setup_isolation.py has a home directory that is in use.
"""

import re
import shutil
from contextlib import ExitStack

import pytest

from tests import programs
from tests.end_to_end.support import hex_clients, rebar3
from tests.end_to_end.support.nif_packages import nif_package
from tests.end_to_end.support.setup_lab import (
    ORIGINS,
    assert_builds,
    fetched,
    replace_in,
    running_lab,
    selector,
)
from tests.end_to_end.support.signing_keys import rotate
from tests.support import setup_page
from tests.support.origins import Origin
from tests.support.packages import mix_project, rebar3_project, tarball
from tests.support.source_registry import PEM, Registry

pytestmark = pytest.mark.subject("setup")

BUILD = {"mix": "mix deps.get\nmix compile", "rebar3": "rebar3 compile"}


def clear_caches(machine):
    machine.run("rm -rf deps _build *.lock ~/.hexhub/*/packages ~/.hexhub/*/cache*")


def files_with_credentials(lab, machine):
    files = (file for file in machine.home.parent.rglob("*") if file.is_file())
    script = lab.node.request("GET", "/hexhub-setup").body  # its source names the field
    files = (file for file in files if file.read_bytes() != script)
    pattern = re.compile(f"{lab.key}|access_token".encode())
    return [file for file in files if file.suffix != ".beam" and pattern.search(file.read_bytes())]


@pytest.mark.parametrize("anonymous_read", ["true", "mirror", "false"])
@pytest.mark.parametrize("version", hex_clients.VERSIONS)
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


@pytest.mark.parametrize("version", hex_clients.VERSIONS)
def test_the_setup_works_on_a_previously_configured_laptop(tmp_path, version):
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


@pytest.mark.parametrize("version", hex_clients.VERSIONS)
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
