"""mix and rebar3 do not install a blocked or removed package from their own caches."""

import shutil
from itertools import count

import pytest

from tests.end_to_end.mix import Mix, write_project
from tests.end_to_end.rebar3 import Rebar3Project, Repository
from tests.support.node import RunningNode
from tests.support.packages import mix_project, rebar3_project, tarball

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


@pytest.mark.parametrize("version", ["oldest", "current"])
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
