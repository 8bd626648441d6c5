"""Real clients and cluster members follow a signing key rotation."""

from __future__ import annotations

import shutil
import signal

import pytest

from hexhub.formats.crypto import signing_key
from hexhub.formats.repository import envelope
from tests.end_to_end.support.mix import Mix, write_project
from tests.end_to_end.support.rebar3 import Rebar3Project, Repository, require_rebar3
from tests.end_to_end.support.signing_keys import rotate
from tests.support import members
from tests.support.packages import rebar3_project, tarball
from tests.support.polling import until

pytestmark = pytest.mark.subject("clients")


def publish(node, key, name, version, organization=None):
    node.must_publish(tarball(name, version, rebar3_project(name, version, [])), key, organization)


@pytest.mark.mix
def test_mix_keeps_its_lock_file_and_credentials(node, mara, tmp_path):
    node.create_organization("acme", admin="mara")
    reader = node.create_key("mara", "repositories")
    publish(node, mara, "soil", "1.0.0")
    publish(node, mara, "vault", "1.0.0", "acme")
    require_rebar3()
    mix = Mix(tmp_path / "home", {"MIX_REBAR3": shutil.which("rebar3")})
    deps = '[{:soil, "~> 1.0"}, {:vault, "~> 1.0", repo: "acme"}]'
    project = write_project(tmp_path, "consumer", "0.1.0", deps)
    (project / "old.pem").write_text(node.public_key())
    mix.shell(
        project,
        f"mix hex.repo set hexpm --url {node.url}/repo --public-key old.pem\n"
        f"mix hex.repo add acme {node.url}/repos/acme --public-key old.pem --auth-key {reader}\n"
        f"mix hex.config api_url {node.url}/api\n"
        f"mix hex.organization auth acme --key {reader}\n"
        "mix deps.get",
    )
    lock = (project / "mix.lock").read_text()

    rotate(node)  # a user may miss a rotation
    printed = rotate(node)["snippets"]
    publish(node, mara, "vault", "1.1.0", "acme")
    shutil.rmtree(project / "deps")
    rejected = mix.try_run(project, "deps.get")
    # From Hex 2.5, it then uses its cache and exits with 0.
    assert "Could not verify authenticity" in rejected.text

    mix.shell(project, printed["mix-replace-key"])
    assert mix.run(project, "hex.repo", "list").count(node.fingerprint()) == 3
    assert "using cache" not in mix.run(project, "deps.get")
    assert (project / "mix.lock").read_text() == lock
    assert {path.name for path in (project / "deps").iterdir()} == {"soil", "vault"}
    assert "1.0.0 => 1.1.0" in mix.run(project, "deps.update", "vault")


@pytest.mark.rebar3
def test_rebar3_keeps_its_lock_file(node, mara, tmp_path):
    publish(node, mara, "moss", "1.0.0")
    old = node.public_key()
    repository = Repository("hexpm", f"{node.url}/repo", old)
    project = Rebar3Project(tmp_path, '[{moss, "~> 1.0"}]', [repository])
    assert project.run("get-deps").code == 0
    lock = project.lock()

    printed = rotate(node)["snippets"]
    publish(node, mara, "moss", "1.1.0")
    assert "Failed to fetch updates" in project.run("update").text

    new = printed["rebar3-repository"].split('repo_public_key => <<"')[1].split('">>')[0]
    config = project.directory / "rebar.config"
    config.write_text(config.read_text().replace(old.replace("\n", "\\n"), new))
    refreshed = project.run(*printed["rebar3-refresh"].split()[1:])
    assert (refreshed.code, "Failed" in refreshed.text) == (0, False), refreshed.text
    shutil.rmtree(project.directory / "_build")
    assert project.run("get-deps").code == 0
    assert (project.fetched(), project.lock()) == ({"moss"}, lock)
    assert project.run("upgrade", "moss").code == 0
    assert "1.1.0" in project.lock()


def test_every_member_signs_with_the_new_key_without_a_restart(tmp_path):
    cluster = members.start(tmp_path, 3)
    try:
        cluster.wait_until_healthy()
        leader = cluster.leader
        follower, frozen = cluster.others(leader)
        for node in cluster:
            until(lambda n=node: n.request("GET", "/names").status == 200, "the registry")
        frozen.process.send_signal(signal.SIGSTOP)
        try:
            until(lambda: leader.healthy_among(2), "an unreachable member")
            rotated = rotate(leader)
        finally:
            frozen.process.send_signal(signal.SIGCONT)
        assert rotated["unreachable"] == [frozen.name]
        names = follower.request("GET", "/names").body
        envelope.unseal(names, signing_key.load_public_key(rotated["pem"].encode()), size_max=4096)
        until(lambda: frozen.request("GET", "/names").body == names, "the new signature")
    finally:
        cluster.stop()
