"""The commands of docs/operations/docker.md, with Docker and real containers."""

import json
import re
import resource
import shutil

import pytest
import yaml

from hexhub import __version__
from tests.deploy import manual
from tests.deploy.containers import machine
from tests.deploy.containers.client import ALLOW_PUBLIC, CREATE_KEY, Client
from tests.support.node import ROOT
from tests.upgrade.releases import PREVIOUS, PREVIOUS_VERSION, check_out

pytestmark = pytest.mark.long

DIAGNOSE = """docker ps --all
    docker compose --profile cluster logs --tail 300 | grep -v '"request"' | tail -n 60"""
NODES = ("hub1", "hub2", "hub3")


def section(heading):
    return manual.blocks("operations/docker.md", heading)


@pytest.fixture(scope="module")
def socket(archives):
    machine.require_programs("dockerd", "docker", "docker-compose", "iptables")
    with machine.running("docker.sh", archives) as state:
        yield state / "docker.sock"


@pytest.fixture
def shell(socket, tmp_path):
    """A directory with the Compose file, whose nodes contact no upstream."""
    folder = tmp_path / "hexhub"
    (folder / ".docker/cli-plugins").mkdir(parents=True)
    (folder / ".docker/cli-plugins/docker-compose").symlink_to(shutil.which("docker-compose"))
    shutil.copy(ROOT / "docker-compose.yml", folder)
    override = {
        "environment": {"UPSTREAM_ENABLED": "false", "HEXHUB_README_PICTURES": "false"},
        # A runtime inside a container cannot raise its own limit.
        "ulimits": {"nofile": min(65536, resource.getrlimit(resource.RLIMIT_NOFILE)[1])},
    }
    services = {"services": dict.fromkeys(("hexhub", *NODES), override)}
    (folder / "docker-compose.override.yml").write_text(yaml.safe_dump(services))
    environment = {"DOCKER_HOST": f"unix://{socket}", "HEXHUB_VERSION": __version__}
    shell = machine.Shell(folder, environment, DIAGNOSE)
    yield shell
    print(shell.diagnosis())
    shell("docker compose --profile cluster down --volumes --timeout 0")


def connect(shell, service):
    shell.until(f"docker compose exec {service} hexhub health ready")
    shell(f"docker compose exec {service} hexhub user create mara --email mara@example.org --admin")
    shell(f"docker compose exec {service} {ALLOW_PUBLIC}")
    return Client("127.0.0.1", 4000, shell(f"docker compose exec {service} {CREATE_KEY}"))


def start_cluster(shell, version=__version__):
    """Create the two files as the Compose file's first lines describe, and start the cluster."""
    checkout = ROOT if version == __version__ else check_out(PREVIOUS)
    header = (checkout / "docker-compose.yml").read_text()
    shell(re.search(r"\((mkdir .*)\)", header)[1])
    shell(f"docker run --rm hexhub:{version} {re.search('hexhub gen-config .*', header)[0]}")
    shell.environment["HEXHUB_VERSION"] = version
    shell(section("Docker Compose")[1].replace(__version__, version))
    return connect(shell, "hub1")


def test_a_single_node_keeps_its_data_through_an_upgrade(shell):
    start = section("Docker Compose")[0]
    shell(start.replace(__version__, PREVIOUS_VERSION))
    client = connect(shell, "hexhub")
    shell(start)
    client.assert_hub_is_whole()
    assert shell("docker compose exec hexhub hexhub --version") == f"hexhub {__version__}\n"


def test_an_upgrade_from_the_last_release_fails_no_fetch(shell):
    client = start_cluster(shell, PREVIOUS_VERSION)
    shell(*section("Back up with Compose"))
    with client.traffic("upgrade") as (fetches, _):
        shell(*section("Upgrade with Compose"))
    assert not fetches.failures
    status = json.loads(shell("docker compose exec hub1 hexhub cluster status --json"))
    assert [each["version"] for each in status["members"]] == [__version__] * 3


def test_the_proxy_starts_without_a_node_and_finds_its_replacement(shell):
    client = start_cluster(shell)
    shell("docker compose rm --stop --force hub2; docker volume rm hexhub_data2")
    shell("docker compose restart proxy")
    client.assert_hub_is_whole()

    # This container takes the former address of hub2.
    shell("docker run --detach --name occupant --network hexhub_inside pause:1")
    try:
        with client.traffic("lost volume") as (fetches, _):
            shell(*section("Replace a lost volume with Compose"))
        assert not fetches.failures
        fetched = "docker compose logs hub2 | grep /tarballs/oak"
        # Package affinity sends each name to one node.
        shell.until(f"curl -s 'localhost:4000/tarballs/oak[1-30]-9.0.0.tar'; {fetched}")
    finally:
        shell("docker rm --force occupant")


def test_a_backup_from_before_a_rotation_restores_the_hub(shell):
    client = start_cluster(shell)
    shell(*section("Back up with Compose"))
    backed_up, old = client.published.copy(), shell("cat secrets/secret_key_base")
    with client.traffic("rotation"):
        shell(*section("Rotate the root secret with Compose"))
    assert shell("docker compose exec hub3 cat /run/secrets/secret_key_base") != old

    shell("docker compose --profile cluster down --volumes")
    shell(section("Docker Compose")[1])  # the nodes form an empty hub
    shell.until("docker compose exec hub3 hexhub health ready")
    shell("".join(section("Restore with Compose")))
    members = "docker compose exec hub1 hexhub cluster status --json | jq -e '.members[2]'"
    shell.until(members)
    client.published = backed_up
    client.assert_hub_is_whole()
