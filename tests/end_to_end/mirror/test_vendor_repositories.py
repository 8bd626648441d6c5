"""Real mix installs public, private, vendor and hex.pm organization packages through a cluster."""

from contextlib import ExitStack

import pytest

from hexhub.formats.crypto import signing_key
from hexhub.snippets import Target, render
from tests.end_to_end.mirror.vendor_setup import package, prepare
from tests.end_to_end.support import balancers, hex_clients
from tests.end_to_end.support.mirror_settings import mirroring
from tests.end_to_end.support.mix import Mix, write_project
from tests.ports import free_port
from tests.support import members
from tests.support.node import RunningNode
from tests.support.packages import Requirement
from tests.support.setup_page import without_installation
from tests.support.source_registry import PEM, Registry

pytestmark = [pytest.mark.subject("mirror"), pytest.mark.mix]

DEPENDENCIES = (
    '[{:oban_pro, "~> 1.0", repo: "oban"}, {:billing, "~> 1.0", organization: "globex"},'
    ' {:core, "~> 1.0", organization: "acme"}]'
)


def registries():
    """hex.pm with two organizations, and a vendor with its own key and no lists."""
    hexpm, vendor = Registry("hexpm"), Registry("oban", key=signing_key.generate())
    hexpm.add(package("jason"))
    for name, release in (("globex", "billing"), ("acme", "core")):
        organization = Registry(name, f"/repos/{name}")
        organization.add(package(release))
        hexpm.files |= organization.build().files
    vendor.add(package("oban_pro", jason=Requirement("~> 1.0", repository="hexpm")))
    vendor.secret = "license"
    del vendor.build().files["/names"], vendor.files["/versions"]
    return hexpm.build(), vendor


def install(folder, project, client, url, fingerprint, key, vendor):
    """Follow the manual on a new machine. The lock file must stay as it is."""
    mix, lock = Mix(folder, hex_clients.require(client).environment), project / "mix.lock"
    before = lock.read_bytes()
    commands = [
        f"export HUB_KEY={key}",
        without_installation(render("profile-machine", Target(url, "acme"))),
        render("mix-upstream", Target(url, "oban", fingerprint, read_key=key)),
        "rm -rf deps",
        "mix deps.get --check-locked",
        f"mix hex.repo add oban {url}/upstreams/oban --fetch-public-key {vendor.fingerprint} --auth-key {key}",
        "rm -rf deps",
        "mix deps.get --check-locked",
    ]
    mix.shell(project, "\n".join(commands))
    assert lock.read_bytes() == before
    assert {each.name for each in (project / "deps").iterdir()} == {
        "oban_pro",
        "jason",
        "billing",
        "core",
    }


def test_original_lock_file_installs_with_the_vendor_up_down_and_behind_an_air_gap(tmp_path):
    hexpm, vendor = registries()
    project = write_project(tmp_path, "shop", "1.0.0", DEPENDENCIES)
    for name, content in (("hexpm.pem", PEM), ("oban.pem", vendor.files["/public_key"])):
        (tmp_path / name).write_bytes(content)
    with ExitStack() as stack:
        origins = stack.enter_context(ExitStack())
        hexpm_url, url = (origins.enter_context(each.serve()) for each in (hexpm, vendor))
        Mix(tmp_path / "direct", hex_clients.require("oldest").environment).shell(
            project,
            f"mix hex.repo set hexpm --url {hexpm_url} --public-key {tmp_path}/hexpm.pem\n"
            f"mix hex.repo add oban {url} --public-key {tmp_path}/oban.pem --auth-key license\n"
            "mix deps.get",
        )
        settings = mirroring(hexpm_url, tmp_path / "hexpm.pem")
        (tmp_path / "cluster").mkdir()
        port = free_port()
        hub = f"http://127.0.0.1:{port}"
        cluster = members.start(tmp_path / "cluster", 3, HEXHUB_URL=hub, **settings)
        stack.callback(cluster.stop)
        cluster.wait_until_healthy()
        first = cluster.nodes[0]
        key = prepare(first)
        oban = ("upstream", "add", "oban", url, "--org", "acme", "--package", "oban_pro")
        globex = ("upstream", "add", "globex", f"{hexpm_url}/repos/globex", "--org", "acme")
        first.command(
            *oban, "--fingerprint", vendor.fingerprint, "--key-file", "-", stdin="license"
        )
        first.command(*globex, "--fingerprint", hexpm.fingerprint)
        stack.enter_context(balancers.in_front_of("haproxy", cluster.nodes, tmp_path / "lb", port))
        install(tmp_path / "online", project, "current", hub, first.fingerprint(), key, vendor)
        assert hexpm.count("oban_pro") == hexpm.requests["/packages/billing"] == 0

        export = str(tmp_path / "mirror.tar")
        first.command("mirror", "add", "--lock", str(project / "mix.lock"))
        first.command("mirror", "export", export, "--upstream", "oban", "--upstream", "globex")
        origins.close()
        install(tmp_path / "outage", project, "oldest", hub, first.fingerprint(), key, vendor)

        (tmp_path / "inside").mkdir()
        inside = RunningNode(tmp_path / "inside", settings | {"OFFLINE": "true"})
        stack.callback(inside.stop)
        key = prepare(inside)
        inside.command(*oban, "--public-key", str(tmp_path / "oban.pem"))
        inside.command(*globex, "--public-key", str(tmp_path / "hexpm.pem"))
        inside.command("mirror", "import", export)
        install(tmp_path / "gap", project, "current", inside.url, inside.fingerprint(), key, vendor)
        assert not any("Traceback" in node.log_text() for node in (*cluster, inside))
