"""A complete build, with a proxy or a read replica between the client and the voters."""

import shutil
import time
from contextlib import ExitStack, contextmanager

import pytest

from hexhub.formats.network import time_budgets
from tests.end_to_end.support import balancers
from tests.end_to_end.support.nif_packages import nif_package
from tests.end_to_end.support.setup_lab import ORIGINS, assert_builds, fetched, running_lab
from tests.ports import free_ports
from tests.support import setup_page
from tests.support.node import RunningNode
from tests.support.origins import Origin
from tests.support.packages import mix_project
from tests.support.polling import until

pytestmark = pytest.mark.subject("deploy")

SLOW_S = 3 * time_budgets.READ_ATTEMPT_S + 2
"""Longer than all attempts of an ordinary read."""
PROFILE = ". ~/.hexhub/*/env.sh"


@contextmanager
def hub_with_sources(folder, **settings):
    with Origin(folder / "origin").serve() as origin:
        origin.repository("acme/ex_git").commit(mix_project("ex_git", "1.0.0"), tag="v1")
        packages, url = [nif_package(origin, "rusty")], f"{origin.url}/acme"
        with running_lab(folder, "current", "false", packages, **settings) as lab:
            for source in (url, f"{url}/ex_git"):
                lab.node.command("mirror", "source", "add", source)
            lab.open_page()
            lab.origin = origin
            lab.mix = ['{:rusty, "~> 1.0"}', f'{{:ex_git, git: "{url}/ex_git.git", tag: "v1"}}']
            yield lab


def build(lab, machine, url):
    """Run the displayed CI commands with another URL of the hub."""
    commands = lab.block("mix, CI: Run at the start").replace(lab.node.url, url)
    printed = machine.run(f"export HUB_KEY={lab.key}\n{commands}")
    assert f"Hub:           {url}\n" in printed
    assert "NIF archives and tools in place" in printed
    assert_builds(machine, "mix", PROFILE)
    assert all("HexHub" in headers["User-Agent"] for headers in lab.origin.headers)


@pytest.mark.timeout(600)
@pytest.mark.parametrize("program", ["haproxy", "nginx", "caddy"])
def test_a_build_with_a_slow_origin_passes_behind_each_proxy(tmp_path, program):
    (port,) = free_ports(1)
    url, pending = f"http://127.0.0.1:{port}", {"git-upload-pack", ".tar.gz"}
    settings = {"HEXHUB_ALTERNATE_URLS": url, "BEHIND_PROXY": "127.0.0.1"}
    with (
        hub_with_sources(tmp_path, **settings) as lab,
        balancers.in_front_of(program, [lab.node], tmp_path / "proxy", port),
    ):
        respond = lab.origin.respond

        def respond_slowly(request):
            for ending in [each for each in pending if request.path.endswith(each)]:
                pending.remove(ending)
                time.sleep(SLOW_S)
            return respond(request)

        lab.origin.respond = respond_slowly
        build(lab, lab.machine("job", lab.mix), url)

    assert pending == set()


@pytest.mark.timeout(600)
def test_a_cached_build_passes_on_a_replica_whose_voters_are_stopped(tmp_path):
    shared = {"SECRET_KEY_BASE": "5" * 64, "CLUSTER_ADVERTISE": "127.0.0.1"}
    with hub_with_sources(tmp_path, **shared) as lab, ExitStack() as stack:
        voter = lab.node
        own = {"NODE_NAME": "replica1", "HEXHUB_ALTERNATE_URLS": "http://127.0.0.1:{port}"}
        (tmp_path / "replica").mkdir()
        replica = RunningNode(tmp_path / "replica", lab.settings | own | {"HEXHUB_URL": voter.url})
        stack.callback(replica.kill)
        address = f"hex_hub1@127.0.0.1:{voter.environment['CLUSTER_PORT']}"
        replica.command("cluster", "join", address, "--replica")
        until(lambda: replica.request("GET", "/health/ready").status == 200, "the replica is ready")

        # This machine commits the selectors, and then moves from the voters to the replica.
        first = lab.machine("first", lab.mix)
        first.run(lab.block("mix, Laptop: Run once"))
        build(lab, first, replica.url)
        first.run("rebar3 get-deps")
        assert voter.url not in first.run("mix hex.repo list")

        voter.stop()
        lab.origin.statuses["/"] = 503
        job, image = lab.machine("job"), lab.machine("image")
        for machine in (job, image):
            fetched_files = shutil.ignore_patterns("deps", "_build")
            shutil.copytree(
                first.directory, machine.directory, ignore=fetched_files, dirs_exist_ok=True
            )
        build(lab, job, replica.url)

        (tmp_path / "hub_key").write_text(lab.key)
        for tool in ("mix", "rebar3"):
            lines = lab.block(f"{tool}, Docker").replace(voter.url, replica.url)
            for step in setup_page.docker_steps(lines, tmp_path / "hub_key"):
                image.run(step)
            assert fetched(image, tool) == ORIGINS


def test_the_first_update_after_a_repository_became_private_warns(tmp_path):
    with hub_with_sources(tmp_path) as lab:
        laptop, run = lab.machine("laptop", lab.mix), "escript ~/.hexhub/*/hexhub-setup run"
        laptop.run(lab.block("mix, Laptop: Run once"))
        assert "private or deleted" not in laptop.run(f"{run} mix deps.get")

        lab.origin.statuses["/acme/ex_git"] = 401

        assert "private or deleted" in laptop.run(f"{run} mix deps.update ex_git")
