"""Runs "Expand the production setup" verbatim on three machines, and then restores that cluster."""

import re
import subprocess
import textwrap
from contextlib import ExitStack

import pytest

from tests.end_to_end.test_backup import archive_blocks
from tests.end_to_end.test_production_pages import (
    CA,
    assert_serves,
    hub as hub,
    read_page,
    shared as shared,
)
from tests.support.debian_machine import HOST, debian_machine
from tests.support.own_network import own_network

pytestmark = pytest.mark.timeout(900)  # the fixtures install packages

SECTION = (
    read_page("cluster.md").partition("## Expand the production setup")[2].partition("\n## ")[0]
)
LISTEN, JOIN, PREPARE = map(textwrap.dedent, re.findall(r"```sh\n(.*?) *```", SECTION, re.S))
SECOND, THIRD = re.findall(r"HEXHUB_NODE_NAME=.*?:5000", SECTION)


def connect(machines):
    """Give the machines the page's IP addresses, on a bridge in the current network."""
    script = "ip link add lan up type bridge\n"
    for number, machine in enumerate(machines, 1):
        script += (
            f"ip link add m{number} up master lan type veth peer name eth0 netns {machine.pid}\n"
        )
    subprocess.run(["sh", "-ec", script], check=True)
    for number, machine in enumerate(machines, 1):
        machine.run(f"ip addr add 10.0.0.{number}/24 dev eth0; ip link set eth0 up")


@pytest.fixture(scope="module")
def machines(hub, shared, tmp_path_factory):
    with ExitStack() as stack:
        stack.enter_context(own_network())
        others = [
            stack.enter_context(debian_machine(tmp_path_factory.mktemp("layers"), shared))
            for _ in range(2)
        ]
        connect([hub, *others])
        hub.run(LISTEN.replace("gen-config caddy", "gen-config caddy --tls-internal"))
        hub.run("cp -r /etc/hexhub settings; tar cf installation.tar -C /opt hexhub")
        for machine, own in zip(others, (SECOND, THIRD), strict=True):
            machine.run("tar xf installation.tar -C /opt; cp -r settings ~/hexhub-settings")
            machine.run(PREPARE + JOIN.replace(SECOND, own))
        yield [hub, *others]


def assert_one_hub(machines):
    first = machines[0]
    for number, machine in enumerate(machines, 1):
        machine.run("hexhub cluster status --wait")
        assert_serves(machine, first.key, f"10.0.0.{number}:4000")
        doctor = machine.run("hexhub doctor").stdout
        assert "the members agree" in doctor
        assert "new hub" not in doctor
    first.run(
        f"until curl -sfo /dev/null --cacert {CA} https://{HOST}/health/ready; do sleep 0.2; done"
    )
    for _ in range(2 * len(machines)):
        assert_serves(first, first.key, f"--cacert {CA} https://{HOST}")


def test_the_expanded_setup_is_one_hub(machines):
    assert_one_hub(machines)


@pytest.mark.parametrize("number", [1, 2, 3])
def test_a_restore_on_any_machine_after_the_empty_ones_have_started(machines, number):
    restored = machines[number - 1]
    fingerprint = restored.run("hexhub public-key --fingerprint").stdout
    restored.run("hexhub backup run")
    for machine in machines:
        machine.run("systemctl stop hexhub; find /var/lib/hexhub -mindepth 1 -delete")
    for machine in machines:
        if machine is not restored:
            machine.run("rm -rf /var/backups/hexhub/{*,.hexhub-backup}")
            machine.run("systemctl start hexhub; hexhub health live --wait 60")
            assert machine.try_run("hexhub health read --wait 3").code == 6

    _, restore, start, take_over = archive_blocks()
    restored.run(restore.replace("/backup/hub.tar.gz", "/var/backups/hexhub") + start)
    for machine in machines:
        assert fingerprint in machine.run(start).stdout
    restored.run(take_over + "hexhub backup run")
    assert_one_hub(machines)
