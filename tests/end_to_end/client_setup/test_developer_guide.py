"""The errors in the developer and publishing guides are what mix prints for the stated causes."""

from __future__ import annotations

import pytest

from hexhub.snippets import Target, render
from tests.end_to_end.support.clean import Machine, blocks
from tests.end_to_end.support.mix import mix_home, write_project
from tests.ports import free_ports
from tests.support.node import ROOT
from tests.support.packages import mix_project, tarball

pytestmark = [pytest.mark.subject("setup"), pytest.mark.mix]

GUIDES = ("docs/developers.md", "docs/publishing.md")
PAGE = "".join((ROOT / guide).read_text("utf-8") for guide in GUIDES)


@pytest.fixture(scope="module")
def target(node, mara):
    node.create_organization("acme", admin="mara")
    node.must_publish(
        tarball("my_package", "1.0.0", mix_project("my_package", "1.0.0")), mara, "acme"
    )
    return Target(node.url, "acme", node.fingerprint())


@pytest.fixture
def machine(outside, tmp_path):
    return Machine(tmp_path / "home", tmp_path, {"MIX_HOME": mix_home(), **outside.environment})


def check(machine, command, *messages):
    output = machine.try_run(f"{command} </dev/null")
    assert output.code != 0, output.text
    for message in messages:
        assert message in output.text
        assert f"`{message}`" in PAGE


def test_mix_prints_the_documented_fetch_errors(node, target, machine):
    machine.directory = write_project(
        machine.directory, "my_app", "0.1.0", f"[{render('mix-dependency', target)}]"
    )
    add = render("mix-repository", target)
    machine.run(f"mix hex.repo set hexpm --url {node.url}")
    check(machine, "mix deps.get", 'Unknown repository "acme"')

    machine.run(add.replace("KEY", node.create_key("mara", "api", name="api-only")))
    check(
        machine,
        "mix deps.get",
        "Failed to fetch record for acme/my_package",
        "No package with name my_package (from: mix.exs) in registry",
    )

    machine.run(add.replace("KEY", node.create_key("mara", "repositories", name="fetch")))
    machine.run("mix deps.get && rm -r deps ~/.hex/packages")
    node.command("rules", "deny", "my_package", "--repository", "acme")
    try:
        check(machine, "mix deps.get", "Unknown package version my_package 1.0.0 in lockfile")
    finally:
        node.command("rules", "remove", "deny my_package", "--repository", "acme")
    machine.run("mix deps.get && rm -r deps ~/.hex/packages")
    node.command("key", "revoke", "fetch", "--user", "mara")
    check(machine, "mix deps.get", "Package fetch failed and no cached copy available")


def test_a_failed_repository_setup_is_repaired_by_repeating_it(node, target, machine):
    add = render("mix-repository", target).replace("KEY", "0" * 32)
    (unused_port,) = free_ports(1)
    unreachable = add.replace(node.url, f"http://127.0.0.1:{unused_port}")
    check(machine, unreachable, ":failed_connect", ":econnrefused", "Downloading public key failed")
    assert node.url in machine.run(f"{add} && mix hex.repo list")


def test_mix_prints_the_documented_publish_errors(node, mara, target, machine):
    machine.directory = write_project(machine.directory, "my_package", "1.0.0")
    publish = render("mix-publish", target)
    for key, message in (
        ("0" * 32, "invalid API key"),
        (
            node.create_key("mara", "repositories", name="read"),
            "key not authorized for this action",
        ),
        (mara, "must include the --replace flag to update an existing release"),
    ):
        check(machine, publish.replace("=KEY", f"={key}"), message)

    node.create_user("outsider")
    command = publish.replace("=KEY", f"={node.create_key('outsider', 'api')}")
    check(machine, command, "There is no organization acme, or you are not a member")

    machine.run("mix new without_docs")
    command = f"cd without_docs && {publish.replace('=KEY', f'={mara}')}"
    check(machine, command, 'The task "docs" could not be found')


def test_the_documented_metadata_is_enough_to_publish(node, mara, target, machine):
    metadata = dict(blocks(PAGE, "## Publish a package"))["elixir"]
    machine.run(f"mix hex.repo set hexpm --url {node.url} && mix new billing")
    machine.directory /= "billing"
    project = machine.directory / "mix.exs"
    project.write_text(project.read_text().replace("app: :billing,", f"app: :billing,{metadata}"))
    publish = render("mix-publish", target).replace("=KEY", f"={mara}")
    publish = publish.replace("hex.publish", "hex.publish package")
    machine.run(publish)

    node.create_organization("zenith", admin="mara")
    node.must_publish(tarball("ledger", "1.0.0", mix_project("ledger", "1.0.0")), mara, "zenith")
    add = render("mix-repository", Target(node.url, "zenith", node.fingerprint()))
    machine.run(add.replace("KEY", node.create_key("mara", "repositories", name="zenith")))
    other = 'deps: [{:ledger, "~> 1.0", repo: "zenith"}]'
    project.write_text(project.read_text().replace("deps: deps()", other))
    machine.run("mix deps.get")
    check(machine, f"{publish} --replace", "dependencies can only belong to public repository")


def test_only_a_requirement_that_names_a_pre_release_selects_it(node, target, machine, tmp_path):
    key = node.create_key("mara", "api", "repositories", name="pre-release")
    machine.run(render("mix-repository", target).replace("KEY", key))
    publish = render("mix-publish", target).replace("=KEY", f"={key}")
    for version in ("1.0.0", "1.1.0-rc.1"):
        machine.directory = write_project(tmp_path / version, "candidate", version, "[]")
        machine.run(publish.replace("hex.publish", "hex.publish package"))

    ((_, named),) = blocks(PAGE, "## Publish a pre-release")
    for dependency, version in ((render("mix-dependency", target), "1.0.0"), (named, "1.1.0-rc.1")):
        deps = f"[{dependency.replace('my_package', 'candidate')}]"
        machine.directory = write_project(tmp_path / version, "shop", "0.1.0", deps)
        assert f':candidate, "{version}"' in machine.run("mix deps.get && cat mix.lock")
