"""Runs "Expand the production setup" verbatim on three machines, and then restores that cluster."""

import re
import subprocess
from contextlib import ExitStack

import pytest

from tests.end_to_end.support.backup_page import archive_blocks
from tests.end_to_end.support.expansion_page import CHECK, EXPAND, JOIN, commands_of, inline_command
from tests.end_to_end.support.production_install import (
    CA,
    assert_serves,
    hub as hub,
    shared as shared,
)
from tests.support.debian_machine import HOST, debian_machine
from tests.support.own_network import own_network

pytestmark = [
    pytest.mark.subject("operations", "storage"),
    pytest.mark.timeout(900),
]  # the fixtures install packages


SCP = "scp() { cp -r settings/hexhub /etc/; }\n"
"""These machines have no SSH server. tests/deploy/systemd runs the real command."""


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
        hub.run(EXPAND)
        hub.doctor_before_joins = hub.try_run(CHECK)
        hub.run(
            "install -m 600 /dev/null /etc/hexhub/previous-secret\n"
            "mkdir settings; cp -r /etc/hexhub settings; tar cf installation.tar -C /opt hexhub"
        )
        for machine in others:
            machine.run(f"tar xf installation.tar -C /opt\n{SCP}{JOIN}hexhub health ready")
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


def test_the_expansion_takes_at_most_ten_commands():
    commands = EXPAND + 2 * JOIN + CHECK
    assert len(commands.splitlines()) <= 10
    assert not re.search(r"[;&|]|\$\(", commands)


def test_members_that_have_not_joined_are_reported(machines):
    checked = machines[0].doctor_before_joins
    assert checked.code != 0
    assert "hub3 is listed, but has not joined" in checked.stdout
    assert "hub3 is listed, but has not joined" in checked.stderr  # from `cluster status`


def test_the_service_can_read_only_the_copied_files_that_it_uses(machines):
    readable = machines[1].run("cd /etc/hexhub; find * -group hexhub -o -perm /o=r").stdout
    assert readable.split() == ["hexhub.env", "hexhub.toml", "passphrase", "secret"]


def test_repeating_the_commands_changes_no_setting(machines):
    for machine, commands in zip(machines, (EXPAND, SCP + JOIN), strict=False):
        before = machine.run("sort /etc/hexhub/*").stdout
        machine.run(f"{commands}systemctl reload hexhub")
        assert machine.run("sort /etc/hexhub/*").stdout == before
    assert_one_hub(machines)


def test_a_new_member_list_does_not_fail_a_reload(machines):
    second, file = machines[1], "/etc/hexhub/hexhub.env"
    second.run(f"cp {file} ~/saved.env; {EXPAND.splitlines()[0]},hub4@10.0.0.4 --no-start")
    reloaded = second.try_run("systemctl reload hexhub && hexhub config reload")
    pending = second.try_run(f"echo HEXHUB_LOG_LEVEL=error >> {file}; hexhub config reload")
    second.run(f"cat ~/saved.env > {file}")
    assert reloaded.code == 0, reloaded
    assert (pending.code, pending.stdout) == (10, "HEXHUB_LOG_LEVEL needs a restart\n")


def test_a_member_is_not_restarted_with_another_hubs_secret(machines):
    second = machines[1]
    second.run("cp /etc/hexhub/secret ~/secret; printf %064d 0 > /etc/hexhub/secret")
    results = [second.try_run(f"hexhub service install {each}") for each in ("--join", "")]
    second.run("cat ~/secret > /etc/hexhub/secret")
    for refused in results:
        assert (refused.code, "Do not restart it" in refused.stderr) == (5, True), refused
    assert_one_hub(machines)


def test_a_replacement_recovers_from_a_copy_with_an_outdated_secret(machines):
    first, second, _ = machines
    second.run("systemctl stop hexhub; rm -r /var/lib/hexhub; printf %064d 0 > /etc/hexhub/secret")
    first.run("hexhub health ready --wait 60")
    impatient = (
        "import hexhub.cli as c, hexhub.cli.server.service_install as s; "
        "s.START_TIMEOUT_S = 20; c.main()"
    )
    waiting = second.try_run(f"/opt/hexhub/bin/python -c '{impatient}' service install --join")
    assert (waiting.code, "not a ready member" in waiting.stderr) == (6, True)
    second.run("hexhub health live --wait 60")
    first.run(inline_command("Replace a dead node", "cluster remove"))
    assert "another root secret" in second.run(SCP + JOIN).stderr
    assert_one_hub(machines)


def test_saved_settings_can_be_installed_manually(machines, shared, tmp_path):
    prepare, _ = commands_of("backup.md", "Prepare a new machine")
    with debian_machine(tmp_path, shared) as machine:
        machine.run("tar xf installation.tar -C /opt; cp -r settings/hexhub ~/hexhub-settings")
        assert HOST in machine.run(f"{prepare}hexhub config check; hexhub config show").stdout


@pytest.mark.parametrize("number", [1, 2, 3])
def test_a_restore_on_any_machine_forms_one_hub_with_the_empty_ones(machines, number):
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
