"""A hub that was created in any documented way discloses nothing after the natural mistakes."""

import getpass
import shlex
import tomllib
from contextlib import contextmanager

import pytest
import yaml

from hexhub.cli.common import node_files
from hexhub.cli.server import service_install
from tests.deploy import chart
from tests.end_to_end.support.clean import Checkout, Machine, blocks as page_blocks
from tests.end_to_end.support.first_run import first_run
from tests.end_to_end.support.mirror_settings import mirroring
from tests.end_to_end.support.mix import Mix, write_project
from tests.end_to_end.support.production_install import installation
from tests.hexhub.cli.local_machine import machine as machine
from tests.ports import free_port
from tests.support.node import ROOT, RunningNode, request
from tests.support.packages import mix_project, tarball
from tests.support.source_registry import PEM, Registry

pytestmark = [pytest.mark.mix, pytest.mark.subject("operations")]

LOCATIONS = ("HEXHUB_URL", "URL", "CLUSTER_DISCOVERY_TYPE", "CLUSTER_DNS_HOSTNAME")
"""Settings that name other machines."""
PRIVATE = ("ledger", "payroll")


def service_settings(request):
    """The file that the production guide's `service install` writes, without a system user."""
    machine, patch = request.getfixturevalue("machine"), request.getfixturevalue("monkeypatch")
    account = node_files.find_account(getpass.getuser())
    for name in ("require_root", "_check_program", "run_program"):
        patch.setattr(service_install, name, lambda *_: None)
    patch.setattr(service_install, "_create_user", lambda: account)
    patch.setattr(service_install, "LINK", machine.folder / "link")
    patch.setattr(service_install.generated, "HIDDEN", ())
    patch.setattr(service_install.generated, "find_program", lambda: "/opt/hexhub/bin/hexhub")
    (line,) = [each for each in "".join(installation()).splitlines() if "service install" in each]
    line = line.replace("/var/backups", str(machine.folder))
    done = machine.run(*shlex.split(line)[1:], "--no-start")
    assert done.code == 0, done.err
    written = tomllib.loads((machine.etc / "hexhub.toml").read_text())
    return {f"HEXHUB_{name.upper()}": str(value) for name, value in written.items()}


def compose_settings(_):
    return yaml.safe_load((ROOT / "docker-compose.yml").read_text())["services"]["hexhub"][
        "environment"
    ]


def chart_settings(_):
    rendered = chart.objects({"url": "https://hub.example.com", "replicas": 1})
    (settings,) = [each["data"] for (kind, _), each in rendered.items() if kind == "ConfigMap"]
    return settings | {"SECRET_KEY_BASE": "s" * 64, "CLUSTER_ADVERTISE": "127.0.0.1"}


@contextmanager
def configured_hub(folder, settings):
    """Yield the port and the command line of a hub whose administrator followed the guide."""
    node = RunningNode(folder, {name: settings[name] for name in settings.keys() - LOCATIONS})
    try:
        node.operator("GET", "/users")
        node.command("user", "create", "mara", "--email", "mara@example.org", "--admin")
        node.command("org", "create", "acme", "--admin", "mara")
        yield node.port, lambda line: node.command(*line.split())
    finally:
        node.stop()


@contextmanager
def readme_hub(folder, settings):
    port = free_port()
    shell = Machine(folder / "home", Checkout(folder / "hub").root, settings | {"PORT": str(port)})
    try:
        (_, start), *_ = page_blocks((ROOT / "README.md").read_text(), "## Quick start")
        shell.run(first_run(shell.run(start)))
        yield port, lambda line: shell.run(f".venv/bin/hexhub {line}").strip()
    finally:
        shell.run("./scripts/cluster.sh stop")


@pytest.mark.parametrize(
    "way",
    [None, service_settings, compose_settings, chart_settings],
    ids=["readme", "service", "compose", "chart"],
)
def test_the_natural_mistakes_disclose_nothing(tmp_path, request, way):
    upstream, key_file = Registry("hexpm"), tmp_path / "upstream.pem"
    upstream.add(tarball("jason", "1.0.0", mix_project("jason", "1.0.0")))
    key_file.write_bytes(PEM)
    folder = tmp_path / "node"
    folder.mkdir()
    with upstream.build().serve() as url:
        settings = mirroring(url, key_file) | {"HEXHUB_README_PICTURES": "false"}
        settings |= way(request) if way else {}
        with (configured_hub if way else readme_hub)(folder, settings) as (port, hexhub):
            key = hexhub("key create laptop --user mara --permission api --permission repositories")
            make_mistakes(tmp_path, f"http://127.0.0.1:{port}", key, key_file)
            hexhub("user create otto --email otto@example.org")
            outsider = hexhub(
                "key create own --user otto --permission api --permission repositories"
            )
            assert request_text(port, "/repos/acme/tarballs/ledger-1.0.0.tar", key)[0] == 200
            for caller in (None, outsider):
                assert_nothing_is_disclosed(port, caller)
    assert not [path for path in upstream.requests if any(name in path for name in PRIVATE)]


def make_mistakes(folder, url, key, key_file):
    mix = Mix(folder / "laptop", {"HEX_API_URL": f"{url}/api", "HEX_API_KEY": key})
    ledger = write_project(folder, "ledger", "1.0.0")
    mix.run(ledger, "hex.config", "mirror_url", url)
    mix.run(ledger, "hex.repo", "set", "hexpm", "--public-key", str(key_file))

    without_organization = mix.try_run(ledger, "hex.publish", "--yes")
    assert without_organization.code != 0
    assert "`organization:`" in without_organization.text
    assert "hexhub package public allow" in without_organization.text

    publish = ("hex.publish", "--yes", "--organization", "acme")
    (ledger / "lib/key.ex").write_text(f"# {key}\n")
    assert "active API key" in mix.try_run(ledger, *publish).text
    (ledger / "lib/key.ex").unlink()
    mix.run(ledger, *publish)

    for name in PRIVATE:  # one is published, and one is not yet
        shop = write_project(folder / name / "user", "shop", "1.0.0", f'[{{:{name}, "~> 1.0"}}]')
        assert mix.try_run(shop, "deps.get").code != 0
    mix.run(write_project(folder, "blog", "1.0.0", '[{:jason, "~> 1.0"}]'), "deps.get")


def request_text(port, path, key):
    response = request(port, "GET", path, key=key, headers={"accept": "text/html, */*"})
    return response.status, response.body.decode("latin-1")


def assert_nothing_is_disclosed(port, key):
    for prefix in ("", "/repo", "/repos/acme"):
        for path in ("/tarballs/ledger-1.0.0.tar", "/packages/ledger"):
            assert request_text(port, prefix + path, key)[0] != 200, (prefix, path)
    for path in ("/docs/ledger/", "/api/packages/ledger", "/api/repos/acme/packages/ledger"):
        assert request_text(port, path, key)[0] != 200, path
    pages = ("/", "/packages", "/users/mara", "/api/users/mara", "/api/packages", "/metrics")
    for path in (*pages, "/orgs/acme", "/api/users/acme", "/api/packages?search=ledg"):
        _, text = request_text(port, path, key)
        assert "ledger" not in text, path
        assert key or "mara@example.org" not in text, path
    assert key or request_text(port, "/api/users/mara@example.org", key)[0] == 404
