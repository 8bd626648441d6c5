"""The manual's table of routes, with real clients that verify the mock's key chain."""

import re
from datetime import timedelta
from itertools import count

import pytest

from scripts.signing_chain import ROOTS
from tests.end_to_end.support import hex_clients, rebar3
from tests.end_to_end.support.mix import Mix, write_project
from tests.support.chained_upstream import Phase, serving_on_thread
from tests.support.node import RunningNode
from tests.support.packages import mix_project, rebar3_project, tarball
from tests.support.shared_clock import SharedClock

pytestmark = pytest.mark.subject("clients", "mirror")


class Builds:
    """Fetches a package, each time with an empty client cache."""

    def __init__(self, folder, node):
        self._folders, self._node = (folder / str(number) for number in count()), node

    def _mix(self, setup, name):
        folder = next(self._folders)
        project = write_project(folder, "shop", "1.0.0", f'[{{:{name}, "~> 1.0"}}]')
        for number, key in enumerate(ROOTS):
            (project / f"root{number}.pem").write_bytes(key.pem)
        mix = Mix(folder / "home", hex_clients.require("current").environment)
        mix.shell(project, setup)
        return mix.try_run(project, "deps.get")

    def mix_merged(self, name):
        url, fingerprint = f"{self._node.url}/repo", self._node.fingerprint()
        return self._mix(f"mix hex.repo add hexpm {url} --fetch-public-key {fingerprint}", name)

    def mix_transparent(self, name):
        roots = " ".join(f"--root-key root{number}.pem" for number in range(len(ROOTS)))
        trust = f"mix hex.repo set hexpm {roots} --root-threshold 2"
        return self._mix(f"{trust}\nmix hex.config mirror_url {self._node.url}", name)

    def rebar3_transparent(self, name):
        project = rebar3.Rebar3Project(next(self._folders), f"[{name}]", [], "current")
        roots = ", ".join(f'<<"{key.pem.decode()}">>' for key in ROOTS)
        entry = f'#{{name => <<"hexpm">>, repo_root_keys => [{roots}], repo_root_threshold => 2}}'
        config = f"{{deps, [{name}]}}.\n{{hex, [{{repos, [{entry}]}}]}}.\n"
        (project.directory / "rebar.config").write_text(config)
        return project.run("get-deps", HEX_CDN=self._node.url)


@pytest.fixture
def world(tmp_path):
    clock = SharedClock(tmp_path / "clock")
    with serving_on_thread(phase=Phase.NO_RSA) as upstream:
        for name in ("oak", "elm"):
            files = mix_project(name, "1.0.0") | rebar3_project(name, "1.0.0")
            body = tarball(name, "1.0.0", files, build_tools=["mix", "rebar3"])
            upstream.publish(name, "1.0.0", body=body)
        node = RunningNode(tmp_path, upstream.environment(tmp_path) | clock.settings)
        try:
            yield upstream, clock, Builds(tmp_path / "builds", node)
        finally:
            node.stop()


def assert_passes(output):
    assert (output.code, re.findall("Failed to (?:fetch|update)", output.text)) == (0, []), (
        output.text
    )


def test_the_merged_repository_survives_40_days_of_an_outage(world):
    upstream, clock, builds = world
    assert_passes(builds.mix_merged("oak"))

    upstream.enter(Phase.OUTAGE)
    clock.advance(timedelta(days=40))

    assert_passes(builds.mix_merged("oak"))


@pytest.mark.parametrize("tool", ["mix", "rebar3"])
def test_a_new_client_verifies_the_chain_through_the_transparent_mirror(world, tool):
    has_root_keys = {
        "mix": hex_clients.require("current").version >= (2, 8),
        "rebar3": rebar3.has_root_keys("current"),
    }
    if not has_root_keys[tool]:
        pytest.skip(f"this {tool} predates the key chain: see TEST_HEX_ARCHIVES and TEST_REBAR3")
    upstream, clock, builds = world
    fetch = getattr(builds, f"{tool}_transparent")
    assert_passes(fetch("oak"))

    for tier in ("signing", "freshness"):
        upstream.replace_key(tier)
    upstream.ahead = clock.advance(timedelta(seconds=10))
    assert_passes(fetch("elm"))

    upstream.enter(Phase.OUTAGE)
    assert_passes(fetch("elm"))
