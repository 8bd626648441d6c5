"""mix and rebar3 do not install a blocked or removed package from their own caches."""

import shutil
from contextlib import ExitStack
from itertools import count

import pytest

from tests.end_to_end.support import hex_clients
from tests.end_to_end.support.mirror_settings import mirroring
from tests.end_to_end.support.mix import Mix, write_project
from tests.end_to_end.support.rebar3 import Rebar3Project, Repository
from tests.support.node import RunningNode
from tests.support.packages import mix_project, rebar3_project, tarball
from tests.support.source_registry import PEM, Registry

pytestmark = pytest.mark.subject("mirror")

NUMBERS = count()


@pytest.fixture(scope="module")
def hub(tmp_path_factory):
    node = RunningNode(tmp_path_factory.mktemp("hub"), {})
    try:
        node.create_user("mara")
        node.command("org", "create", "acme", "--admin", "mara")
        yield node, node.create_key("mara", "api", "repositories")
    finally:
        node.stop()


def assert_blocks_apply(hub, name, fetch, files, message):
    def assert_fails():
        output = fetch()
        assert output.code != 0
        assert message in output.text, output.text

    node, key = hub
    node.must_publish(
        tarball(name, "1.0.0", files(name, "1.0.0"), build_tools=["mix", "rebar3"]), key, "acme"
    )
    assert fetch().code == 0
    node.command("rules", "deny", f"acme/{name}")
    assert_fails()
    assert_fails()
    node.command("rules", "remove", f"deny {name}", "--repository", "acme")
    assert fetch().code == 0
    node.command("package", "remove", f"acme/{name}", "--reason", "Malware", "--yes")
    assert_fails()


@pytest.mark.mix
def test_mix_does_not_install_its_cached_copy(hub, tmp_path):
    (node, key), mix, name = hub, Mix(tmp_path / "home"), f"core{next(NUMBERS)}"
    project = write_project(tmp_path, "shop", "1.0.0", f'[{{:{name}, "1.0.0", repo: "acme"}}]')
    options = ("--fetch-public-key", node.command("public-key", "--fingerprint"), "--auth-key", key)
    mix.run(tmp_path, "hex.repo", "add", "acme", f"{node.url}/repos/acme", *options)

    def fetch():
        shutil.rmtree(project / "deps", ignore_errors=True)
        return mix.try_run(project, "deps.get")

    assert_blocks_apply(hub, name, fetch, mix_project, "Unknown package version")


@pytest.mark.rebar3
@pytest.mark.parametrize("version", hex_clients.VERSIONS)
def test_rebar3_does_not_install_its_cached_copy(hub, tmp_path, version):
    (node, key), name = hub, f"core{next(NUMBERS)}"
    repository = Repository("acme", f"{node.url}/repos/acme", node.command("public-key"), key)
    project = Rebar3Project(tmp_path, f'[{{{name}, "1.0.0"}}]', [repository], version)

    def fetch():
        shutil.rmtree(project.directory / "_build", ignore_errors=True)
        output = project.run("get-deps")
        assert not (project.directory / "rebar3.crashdump").exists(), "it would contain the key"
        return output

    assert_blocks_apply(hub, name, fetch, rebar3_project, "BLOCKED BY THE HUB")


@pytest.mark.rebar3
@pytest.mark.parametrize(
    ("repository", "route"), [("hexpm", "/repo"), ("hexpm", ""), ("oban", "/repo/repos/oban")]
)
def test_clients_with_a_cached_upstream_release_see_its_block(tmp_path, repository, route):
    def fetch(expected_line, *, is_blocked):
        shutil.rmtree(project / "deps", ignore_errors=True)
        output = mix.try_run(project, "deps.get")
        lines = [each for each in output.text.splitlines() if "API warning" in each]
        assert [expected_line in each for each in lines] == [True] * bool(expected_line), (
            output.text
        )
        assert bool(output.code) == (is_blocked and bool(route)), output.text
        shutil.rmtree(erlang.directory / "_build", ignore_errors=True)
        output = erlang.run("get-deps")
        assert (bool(output.code), "BLOCKED BY THE HUB" in output.text) == (is_blocked, is_blocked)

    upstream, key_file = Registry(repository), tmp_path / "upstream.pem"
    for version in ("1.0.0", "1.1.0"):
        files = mix_project("pine", version) | rebar3_project("pine", version)
        upstream.add(tarball("pine", version, files, build_tools=["mix", "rebar3"]))
    key_file.write_bytes(PEM)
    with ExitStack() as stack:
        origin = stack.enter_context(ExitStack())
        url = origin.enter_context(upstream.build().serve())
        is_public, key = repository == "hexpm", None
        node = RunningNode(tmp_path, mirroring(url, key_file) if is_public else {})
        stack.callback(node.stop)
        if not is_public:
            node.create_user("mara")
            node.command("org", "create", "acme", "--admin", "mara")
            node.command("upstream", "add", "oban", url, "--org=acme", f"--public-key={key_file}")
            key = node.create_key("mara", "repositories")
        (pem := tmp_path / "client.pem").write_text(node.public_key() if route else PEM.decode())
        mix = Mix(tmp_path / "mix", hex_clients.require("current").environment)
        where = ("set", "hexpm", "--url") if is_public else ("add", "--auth-key", key, "oban")
        mix.run(tmp_path, "hex.repo", *where, node.url + route, "--public-key", str(pem))
        project = write_project(
            tmp_path, "shop", "1.0.0", f'[{{:pine, "1.1.0", repo: "{repository}"}}]'
        )
        source = Repository(repository, node.url + route, pem.read_text(), key)
        erlang = Rebar3Project(tmp_path / "rebar3", '[{pine, "1.1.0"}]', [source], "current")

        node.command("rules", "deny", f"{repository}/*", "--version", "< 1.1.0")
        fetch("", is_blocked=False)
        node.command("rules", "remove", f"deny {repository}/* < 1.1.0")
        node.command("rules", "deny", f"{repository}/pine", "--version=1.1.0", "--reason=Malware")
        for _ in range(2):  # the second entry is a 304
            fetch("The hub blocks pine 1.1.0 (Malware)", is_blocked=True)
        if route:  # for a relayed entry, mix would repeat its request after the 503
            origin.close()
            node.command("mirror", "evict", "pine", "--upstream", repository, "--yes")
            fetch("a deny rule may block its cached versions", is_blocked=True)
