"""Runs the production, cluster, upgrade and backup pages verbatim on three machines."""

import json
import re
import shutil
import subprocess
import sys

import pytest

from hexhub import __version__
from tests.deploy.manual import blocks
from tests.deploy.systemd.client import Client
from tests.deploy.systemd.installation import PRODUCTION, image as image, machines as machines
from tests.end_to_end.support.backup_page import archive_blocks
from tests.end_to_end.support.expansion_page import CHECK, EXPAND, JOIN, inline_command, private
from tests.end_to_end.support.production_install import (
    collect_packages,
    installation,
    section,
    shared as shared,
)
from tests.support.polling import until
from tests.upgrade import releases

pytestmark = pytest.mark.long

PROGRAM = installation()[0].partition("/opt/hexhub/bin/hexhub")[0]
"""The installation commands up to and including `pip install`."""
STEPS = {
    releases.VERSIONS[each]: each for each in releases.ALL[releases.ALL.index(releases.V0_11_0) :]
}
"""From 0.12.0, a node shares a cluster only with the previous release."""


@pytest.fixture(scope="module")
def ring_page(shared, tmp_path_factory):
    """Put 0.6.0 into `ring` and each step into a folder of its version. Return 0.6.0's expansion."""
    for name, release in {"ring": releases.V0_6_0, **STEPS}.items():
        source, folder = tmp_path_factory.mktemp(name) / "source", shared / name
        shutil.copytree(releases.check_out(release), source)
        pip = [sys.executable, "-m", "pip", "-q", "wheel", "--no-deps", "--no-build-isolation"]
        subprocess.run([*pip, "-w", folder, source], check=True)
        shutil.copy(source / "constraints.txt", folder)
        collect_packages(folder)
    page = (releases.check_out(releases.V0_6_0) / "docs/operations/cluster.md").read_text()
    return page.partition("## Expand the production setup")[2].partition("\n## ")[0]


def assert_one_hub(machines, client):
    for machine in machines:
        checked = machine.run(CHECK).text
        assert "the members agree" in checked
        assert not re.search("new hub|member list", checked)
        assert len(json.loads(machine.run("hexhub cluster status --json").stdout)["members"]) == 3
    client.assert_complete(machines)


def erase(machine):
    machine.run("systemctl stop hexhub; find /var/lib/hexhub -mindepth 1 -delete")


def test_a_ring_is_upgraded_and_then_converted_to_host_names(ring_page, machines, tmp_path):
    first, _, third = machines
    listen, join, prepare = re.findall(r"```sh\n(.*?) *```", ring_page, re.S)
    names = re.findall(r"HEXHUB_NODE_NAME=.*?:5000", ring_page)
    with_archives = PRODUCTION.replace(" --backup-type incremental", "")
    first.run(f"cd ring\n{with_archives}{private(listen)}hexhub health ready --wait 60")
    client = Client(first, tmp_path)
    for machine, own in zip(machines[1:], names, strict=True):
        copy = "scp -r 10.0.0.1:/etc/hexhub ~/hexhub-settings\n"
        machine.run(f"cd ring\n{PROGRAM}{copy}{prepare}{join.replace(names[0], own)}")
        assert "0.6.0" in machine.run("hexhub version").stdout

    back_up, upgrade, wait, status, _ = blocks(
        "operations/upgrade.md", "Upgrade a cluster without downtime"
    )
    with client.load("backup"):
        first.run(back_up)
    for version in (*STEPS, __version__):
        folder = version if version in STEPS else "."
        with client.load(f"upgrade to {version}"):
            for machine in reversed(machines):
                machine.run(f"cd {folder}\n{upgrade.replace(__version__, version)}{wait}")
        until(lambda: "no migration is pending" in first.run(status).stdout, "the migration")
    erase(third)  # the unchanged ring still leads an empty node to the hub
    first.run("hexhub cluster remove hub3")
    third.run("systemctl start hexhub; hexhub health ready --wait 120")
    assert_one_hub(machines, client)

    install, proxy = EXPAND.replace("10.0.0.", "machine").split("\n", 1)
    with client.load("conversion"):
        for machine in machines:
            machine.run(f"{install} --no-start\nsystemctl reload hexhub")
            machine.run(f"{install}\n{wait}systemctl reload hexhub")
    assert "10.0.0.1:4000 machine2:4000" in first.run(f"{proxy}cat /etc/caddy/Caddyfile").stdout
    erase(third)
    first.run("hexhub cluster remove hub3")
    assert "HEXHUB_HOST=10.0.0.3" in third.run(JOIN).stdout
    assert_one_hub(machines, client)


def test_a_new_hub_is_expanded_rebooted_repaired_and_restored(machines, tmp_path):
    first, second, third = machines
    first.run(PRODUCTION + section("production.md", "## Turn off anonymous access")[0])
    client = Client(first, tmp_path)
    check_reload(first)
    drill = first.run("hexhub backup run\n" + section("production.md", "## Test a restore")[0])
    assert re.search("/manifests/.* 0 damaged", drill.stdout, re.S)

    for machine in (second, third):
        machine.run(PROGRAM)
    with client.load("first machine", has_downtime=True):
        first.run(EXPAND)
    with client.load("joins"):
        second.run(JOIN)
        third.run(JOIN)
    assert_one_hub(machines, client)

    for machine in (first, second):
        with client.load(f"reboot of {machine.name}", has_downtime=machine is first):
            machine.reboot()
            machine.run("hexhub cluster status --wait")

    with client.load("replacement"):
        second.replace()
        first.run("hexhub health ready --wait 60")  # it may have been the leader
        first.run(inline_command("Replace a dead node", "cluster remove"))
        second.run(PROGRAM + JOIN.replace("10.0.0.1", third.address))
        first.run(inline_command("Replace a dead node", "cluster status"))
        first.run(inline_command("Replace a dead node", "backup run"))
    assert_one_hub(machines, client)

    for is_incremental in (False, True):
        restore_on_a_new_third_machine(machines, is_incremental)
        assert_one_hub(machines, client)


def check_reload(machine):
    process = "systemctl show hexhub --property=MainPID"
    before = machine.run(process).stdout
    machine.run("echo 'log_level = \"wrong\"' >> /etc/hexhub/hexhub.toml")
    assert machine.try_run("systemctl reload hexhub").code == 1
    machine.run('sed -i \'s/"wrong"/"warning"/\' /etc/hexhub/hexhub.toml; systemctl reload hexhub')
    assert "nothing changed" in machine.run("hexhub config reload").stdout
    machine.run("echo HEXHUB_LOG_LEVEL=error >> /etc/hexhub/hexhub.env")
    assert machine.try_run("systemctl reload hexhub").code == 1
    assert "HEXHUB_LOG_LEVEL needs a restart" in machine.try_run("hexhub config reload").stdout
    machine.run("sed -i /LOG_LEVEL/d /etc/hexhub/hexhub.env; systemctl reload hexhub")
    assert machine.run(process).stdout == before
    machine.run("echo REGISTRATION=closed >> /etc/hexhub/hexhub.env; hexhub service install")
    machine.run("sed -i /REGISTRATION/d /etc/hexhub/hexhub.env")
    assert "REGISTRATION needs a restart" in machine.try_run("hexhub config reload").stdout
    machine.run("hexhub service install")


def restore_on_a_new_third_machine(machines, is_incremental):
    *others, third = machines
    create, restore, start, take_over = archive_blocks()
    fingerprint = third.run("hexhub public-key --fingerprint").stdout
    if is_incremental:
        create = "hexhub backup run\ncp -r /var/backups/hexhub /backup/copy\n"
        restore = restore.replace("hub.tar.gz", "copy")
    third.run(f"{create}cp -r /backup /etc/hexhub .")
    third.replace()
    for machine in others:
        erase(machine)
    for machine in others:
        machine.run("systemctl start hexhub; hexhub health live --wait 60")
        assert machine.try_run("hexhub health read --wait 5").code == 6
    prepare = inline_command("Prepare a new machine", "service install", "backup.md")
    third.run(f"{PROGRAM}cp -r backup /; cp -r hexhub /etc/\n{prepare}\n{restore}{start}")
    for machine in machines:
        assert fingerprint in machine.run(start).stdout
    for machine in reversed(machines):  # each voter has its own backup directory
        machine.run(take_over)
    third.run("hexhub backup run")
