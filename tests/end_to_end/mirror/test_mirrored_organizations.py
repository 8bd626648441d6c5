"""Real mix and rebar3 fetch a mirrored hex.pm organization with the hub's key."""

import shutil
import sys
from contextlib import ExitStack

import pytest

from hexhub.formats.crypto import signing_key
from hexhub.snippets import Target, Vendor, render
from tests.end_to_end.mirror.vendor_setup import prepare
from tests.end_to_end.support import hex_clients, rebar3
from tests.end_to_end.support.clean import Machine
from tests.end_to_end.support.mirror_settings import mirroring
from tests.end_to_end.support.mix import write_project
from tests.support.node import RunningNode, run
from tests.support.packages import Requirement, rebar3_project, tarball
from tests.support.polling import until
from tests.support.setup_page import without_installation
from tests.support.source_registry import PEM, Registry
from tests.upgrade import releases

pytestmark = pytest.mark.subject("mirror", "setup")

PINNING_RELEASE = "3aaaa392911de533aa530a988d170950d50c65d7"
"""0.6.0, whose profiles have hex.pm's key for an organization."""


def package(name, **repositories):
    needs = {each: Requirement("~> 1.0", repository=at) for each, at in repositories.items()}
    return tarball(name, "1.0.0", rebar3_project(name, "1.0.0"), requirements=needs)


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    folder = tmp_path_factory.mktemp("hub")
    hexpm, globex = Registry("hexpm"), Registry("globex", "/repos/globex")
    vendor = Registry("oban", key=signing_key.generate())
    hexpm.add(package("jason"))
    vendor.add(package("pro"))
    globex.add(package("billing", ledger="globex", jason="hexpm"))
    globex.add(package("ledger"))
    globex.add(package("reports"))
    hexpm.files |= globex.build().files
    (folder / "hexpm.pem").write_bytes(PEM)
    with ExitStack() as stack:
        public, paid = (stack.enter_context(each.build().serve()) for each in (hexpm, vendor))
        settings = mirroring(public, folder / "hexpm.pem")
        node = RunningNode(folder, settings | {"HEXHUB_README_PICTURES": "false"})
        stack.callback(node.stop)
        node.key = prepare(node)
        for each, url in ((globex, f"{public}/repos/globex"), (vendor, paid)):
            options = ("--org", "acme", "--fingerprint", each.fingerprint)
            node.command("upstream", "add", each.name, url, *options)
        yield node


def create_machine(folder, node, version, dependencies):
    project = write_project(folder, "shop", "1.0.0", dependencies)
    (project / "rebar.config").write_text("{deps, [billing, pro]}.\n")
    home = hex_clients.require(version).home
    path = f"{home / 'bin'}:{rebar3.path_with(version)}"
    variables = {"PATH": path, "MIX_HOME": str(home), "HUB_KEY": node.key}
    variables["MIX_REBAR3"] = shutil.which("rebar3", path=path)
    return Machine(folder / "home", project, variables)


def render_old_script(node):
    code = "import sys; from hexhub.snippets.setup_script import render; print(render(*sys.argv[1:]), end='')"
    command = [sys.executable, "-c", code, node.url, node.request("GET", "/public_key").body]
    return run(command, cwd=releases.check_out(PINNING_RELEASE), environment={}).stdout


def fetch(machine, node, route):
    """Fetch with each client, which must use the route. Return the lock files."""
    expected = [f"{route}/globex/tarballs/{name}-1.0.0.tar" for name in ("billing", "ledger")]
    expected += [f"{route}/oban/tarballs/pro-1.0.0.tar", "/repo/tarballs/jason-1.0.0.tar"]
    for command in ("mix deps.get", "rebar3 get-deps"):
        start = len(node.log_text())
        machine.run(
            f". ~/.hexhub/*/env.sh\nrm -rf deps _build\nfind ~/.hexhub -name '*.tar' -delete\n{command}"
        )
        until(
            lambda start=start: all(each in node.log_text()[start:] for each in expected),
            f"{command} downloads {expected}",
        )
    return [(machine.directory / name).read_text() for name in ("mix.lock", "rebar.lock")]


@pytest.mark.parametrize("version", hex_clients.VERSIONS)
def test_repeating_the_setup_moves_an_old_profile_and_retains_the_locks(node, tmp_path, version):
    dependencies = (
        '[{:billing, "~> 1.0", repo: "globex"}, {:reports, "~> 1.0", organization: "globex"},'
        ' {:pro, "~> 1.0", repo: "oban"}]'
    )
    machine = create_machine(tmp_path, node, version, dependencies)
    (machine.home / "old-setup").write_text(render_old_script(node))
    machine.run("escript ~/old-setup acme --machine --no-install")
    locks = fetch(machine, node, "/upstreams")
    setup = without_installation(render("profile-machine", Target(node.url, "acme")))

    machine.run(setup)
    assert fetch(machine, node, "/repo/repos") == locks

    machine.run(f"rm -r ~/.hexhub *.lock\n{setup}")
    assert fetch(machine, node, "/repo/repos") == locks
    machine.run(". ~/.hexhub/*/env.sh\nescript ~/.hexhub/*/hexhub-setup status")


def test_the_setup_without_a_profile_uses_the_key_of_the_hub(node, tmp_path):
    machine = create_machine(tmp_path, node, "current", '[{:ledger, "~> 1.0", repo: "globex"}]')
    vendors = (Vendor("globex", "acme", is_organization=True),)
    target = Target(
        node.url, "acme", node.fingerprint(), read_key=node.key, vendors=vendors, has_upstream=False
    )

    machine.run(f"{render('mix-laptop', target)}\nmix deps.get")

    assert (machine.directory / "deps/ledger").is_dir()
    (machine.home / "doctor.sh").write_text(node.command("doctor", "client") + "\n")
    assert "the key for globex can fetch packages" in machine.run("sh ~/doctor.sh")
