"""The manual's mix and rebar3 setups work in one shell, which both clients read differently."""

import re

import pytest

from hexhub.snippets import Target, render
from tests.end_to_end import hex_clients, rebar3
from tests.end_to_end.clean import Machine
from tests.end_to_end.mix import write_project
from tests.end_to_end.test_mirror import mirroring
from tests.support.node import RunningNode
from tests.support.packages import mix_project, rebar3_project, tarball

VERSIONS = ("oldest", "current")


def erlang_package(name, origin):
    return tarball(name, "1.0.0", rebar3_project(name, "1.0.0") | {"ORIGIN": origin.encode()})


@pytest.fixture(scope="module")
def upstream(tmp_path_factory):
    running = RunningNode(tmp_path_factory.mktemp("upstream"), {})
    try:
        running.create_user("author")
        key = running.create_key("author", "api")
        for name in ("soil", "forked"):
            running.must_publish(erlang_package(name, "upstream"), key)
        running.must_publish(tarball("elm", "1.0.0", mix_project("elm", "1.0.0")), key)
        yield running
    finally:
        running.stop()


@pytest.fixture(scope="module")
def upstream_key(upstream, tmp_path_factory):
    file = tmp_path_factory.mktemp("key") / "upstream.pem"
    file.write_text(upstream.public_key())
    return file


@pytest.fixture(scope="module")
def settings(upstream, upstream_key):
    return mirroring(upstream.url, upstream_key)


@pytest.fixture(scope="module")
def target(node, mara):
    node.create_organization("acme", admin="mara")
    node.command("package", "allow", "acme/forked")
    for name in ("core", "forked"):
        node.must_publish(erlang_package(name, "acme"), mara, "acme")
    key = node.create_key("mara", "repositories", name="laptop")
    return Target(node.url, "acme", node.fingerprint(), node.public_key(), read_key=key)


def laptop(folder, version, target, upstream_key):
    """A machine with both clients. Only the key for `hexpm` is not from the manual."""
    hex_client = hex_clients.require(version)
    path = f"{hex_client.home / 'bin'}:{rebar3.path_with(version)}"
    project = write_project(folder / "project", "consumer", "0.1.0", '[{:elm, "~> 1.0"}]')
    machine = Machine(folder / "home", project, hex_client.environment | {"PATH": path})
    (project / "src").mkdir()
    (project / "src/shop.app.src").write_text('{application,shop,[{vsn,"1.0.0"}]}.\n')
    hexpm = rebar3.Repository("hexpm", target.url, upstream_key).term()
    repositories = re.sub(
        r"\]\}\]\}\.$", lambda end: f", {hexpm}{end[0]}", render("rebar3-repository", target)
    )
    (project / "rebar.config").write_text(f"{{deps, [core, forked, soil]}}.\n{repositories}\n")
    (machine.home / ".config/rebar3").mkdir(parents=True)
    (machine.home / ".config/rebar3/hex.config").write_text(render("rebar3-key", target) + "\n")
    (machine.home / "upstream.pem").write_text(upstream_key)
    return machine


@pytest.mark.parametrize("order", [1, -1], ids=["mix-first", "rebar3-first"])
@pytest.mark.parametrize("version", VERSIONS)
def test_each_package_comes_from_its_own_repository(target, upstream, tmp_path, version, order):
    machine = laptop(tmp_path, version, target, upstream.public_key())
    setups = [render("mirror", target), render("rebar3-environment", target)][::order]
    trust = 'mix hex.repo set hexpm --public-key "$HOME/upstream.pem"'

    machine.run("\n".join([*setups, trust, "mix deps.get", "rebar3 get-deps"]))

    assert (machine.directory / "deps/elm/mix.exs").exists()
    files = machine.directory.glob("_build/default/lib/*/ORIGIN")
    origins = {file.parent.name: file.read_text() for file in files}
    assert origins == {"core": "acme", "forked": "acme", "soil": "upstream"}


@pytest.mark.parametrize("version", VERSIONS)
def test_a_registry_with_another_signature_is_rejected(target, tmp_path, version):
    machine = laptop(tmp_path, version, target, upstream_key=target.public_key)
    setup = render("mirror", target)

    assert "Could not verify" in machine.try_run(f"{setup}\nmix deps.get").text
    assert "soil" in machine.try_run(f"{setup}\nrebar3 get-deps").text

    assert not list(machine.directory.glob("deps/*/mix.exs"))
    assert not (machine.directory / "_build/default/lib/soil/ORIGIN").exists()


@pytest.mark.parametrize("version", VERSIONS)
def test_the_diagnostic_script_reports_an_exported_mirror(
    node, target, upstream, tmp_path, version
):
    machine = laptop(tmp_path, version, target, upstream.public_key())
    (machine.directory / "doctor.sh").write_text(node.command("doctor", "client") + "\n")
    machine.run(f"{render('mirror', target)}\n{render('mix-repository', target)}")

    assert "ok    the mirror is this hub" in machine.run("sh doctor.sh")
    output = machine.try_run(f"HEX_MIRROR={node.url} sh doctor.sh")
    assert output.code == 1
    assert "BAD   HEX_MIRROR is set: rebar3" in output.text
