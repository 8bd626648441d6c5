"""`hexhub service rotate-secret` as the manual runs it, on real nodes with a stand-in for systemd."""

import fcntl
import itertools
import json
import os
import shlex
import shutil
import subprocess
import sys
from contextlib import ExitStack, contextmanager
from dataclasses import replace
from unittest.mock import patch

import pytest

from hexhub.cli.framework.node import Options
from hexhub.cli.server import service_rotation
from hexhub.config import service_paths, systemd
from hexhub.runtime.local import private_files
from tests.deploy import manual
from tests.hexhub.cli.commands import run
from tests.hexhub.packages import package
from tests.support import members
from tests.support.members import SECRET, MemberNode
from tests.support.node import ROOT
from tests.support.polling import until

pytestmark = pytest.mark.subject("operations")

PAGE = "operations/secret-rotation.md"
(SINGLE,) = manual.blocks(PAGE, "Rotate the root secret")
GENERATE, MEMBER = manual.blocks(PAGE, "Rotate the root secret of a cluster")
COOKIE = "c" * 32
OTHER = "o" * 32
WITHOUT_BATCHES = """
from hexhub import cli
from hexhub.domain.operations import secret_rotation
secret_rotation.batches = lambda view, root: iter(())
cli.main()
"""


class Machine:
    """A node whose unit and settings are in a directory of its own."""

    def __init__(self, node):
        self.node = node
        self.etc = node.log.with_name("etc")
        self.secret_file = node.log.with_name("data") / "secret"
        self.unit = node.log.with_name("units") / "hexhub.service"
        self.etc.mkdir()
        self.unit.parent.mkdir()
        secret = node.environment.pop("SECRET_KEY_BASE")
        self.secret_file.write_text(secret + "\n")
        self.environment = dict(node.environment)
        lines = [f"Environment={shlex.quote(f'{k}={v}')}" for k, v in self.environment.items()]
        self.unit.write_text("\n".join([*lines, f"EnvironmentFile=-{self.etc}/hexhub.env\n"]))

    def systemctl(self, _program, verb, *_):
        node = self.node
        if verb == "restart":
            if node.runs:
                node.stop()
            file = self.etc / "hexhub.env"
            given = systemd.parse_environment(file.read_text())[0] if file.exists() else {}
            node.environment = self.environment | given
            node.launch()
        return str(node.process.pid if node.runs else 0)

    def run(self, block=SINGLE):
        with (
            patch.multiple(service_paths, SETTINGS=self.etc, UNIT=self.unit),
            patch.object(service_paths, "DATA", self.secret_file.parent),
            patch.object(service_rotation, "run_program", self.systemctl),
            patch.object(os, "geteuid", lambda: 0),
        ):
            return run(*shlex.split(block)[1:], environ={"HOME": self.environment["HOME"]})

    def save_pending(self, secret):
        private_files.create(self.etc / "pending-secret", secret)

    def saved(self):
        files = sorted(self.etc.glob("*-secret*"))
        assert not [file for file in files if file.stat().st_mode & 0o077]
        return {file.name: file.read_text().strip() for file in files}

    def assert_rotated(self, done, previous):
        assert done.code == 0, done
        saved = self.saved()
        assert "pending-secret" not in saved
        assert saved["previous-secret"] == previous != saved["new-secret"]
        assert self.node.operator("GET", "/secret/status") == {"stale": False, "unreadable": []}
        for secret in saved.values():
            assert secret not in done.out + done.err + self.node.log_text()
        return saved["new-secret"]


@pytest.fixture
def machine(tmp_path):
    node = MemberNode(tmp_path / "hub1", "hub1", {})
    yield Machine(node)
    node.kill()


@contextmanager
def interrupted(step, machine):
    """Interrupt the command after its nth file replacement, restart or POST request."""
    steps = itertools.count(1)

    def counting(function, counts=lambda *_: True):
        def call(*arguments, **options):
            result = function(*arguments, **options)
            if counts(*arguments) and next(steps) == step:
                raise KeyboardInterrupt
            return result

        return call

    restarts = counting(machine.systemctl, lambda _, verb, *rest: verb == "restart")
    posts = counting(Options.request, lambda _, method, *rest: method == "POST")
    with (
        patch.object(os, "replace", counting(os.replace)),
        patch.object(machine, "systemctl", restarts),
        patch.object(Options, "request", posts),
    ):
        yield


@pytest.mark.parametrize("node_state", ["running", "stopped", "resuming"])
def test_repeating_the_command_finishes_after_an_interruption_at_every_step(machine, node_state):
    node, secret = machine.node, SECRET
    node.create_user("mara")
    key = node.create_key("mara", "api")
    node.must_publish(package("pine"), key)
    node.command("hook", "add", "http://127.0.0.1:9/in")
    for step in itertools.count(1):
        for file in machine.etc.iterdir():
            file.unlink()
        if node_state == "resuming":  # the steps of a resumed run are interrupted
            machine.save_pending(f"{step:032}\n")
            node.kill()
        with interrupted(step, machine):
            done = machine.run()
        is_last = done.code == 0
        pending = machine.saved().get("pending-secret")
        assert is_last or done.code == 130, done
        if "new-secret" in machine.saved():  # only the output remained
            done = replace(done, code=0)
        else:
            if node_state != "running" and pending:
                node.kill()
            done = machine.run()
        secret = machine.assert_rotated(done, secret)
        assert pending in (None, secret)
        assert machine.secret_file.read_text() == secret + "\n"
        assert node.request("GET", "/api/users/me", key=key).status == 200
        if is_last:
            break
    assert step > 8


def test_values_of_an_unfinished_batch_are_reencrypted(machine):
    """A node that stops between two batches restarts with the new secret and old values."""
    node = machine.node
    node.command("hook", "add", "http://127.0.0.1:9/in")
    node.stop()
    command = [sys.executable, "-c", WITHOUT_BATCHES, "serve"]
    node.process = subprocess.Popen(
        command, cwd=ROOT, env=node.environment, stdout=subprocess.DEVNULL
    )
    node.wait_until_live()
    assert node.operator("POST", "/secret/rotate", secret=OTHER)["unreadable"]
    node.kill()
    machine.save_pending(OTHER)
    assert machine.assert_rotated(machine.run(), SECRET) == OTHER


def test_a_second_rotation_retains_the_saved_secrets(machine):
    first = machine.assert_rotated(machine.run(), SECRET)
    done = machine.run(SINGLE + " --json")
    second = machine.assert_rotated(done, first)
    assert set(machine.saved().values()) == {SECRET, first, second}
    saved = [str(machine.etc / name) for name in machine.saved()]
    expected = {"file": str(machine.secret_file), "saved": saved, "ready": True, "unreadable": []}
    assert json.loads(done.out) == expected


@pytest.mark.parametrize(
    ("name", "text", "variable"),
    [
        ("hexhub.env", "# settings\nSECRET_KEY_BASE='{}'\nHEXHUB_TITLE=Acme\n", ""),
        ("hexhub.toml", 'secret_key_base = "{}"\r\ntitle = "Acme"\r\n', "HEXHUB_CONFIG"),
        ("secret", "{}\n", "SECRET_KEY_BASE_FILE"),
    ],
)
def test_a_configured_secret_is_replaced_in_its_file(machine, name, text, variable):
    machine.secret_file.unlink()
    file = machine.etc / name
    file.write_text(text.format(SECRET))
    file.chmod(0o640)
    if variable:
        (machine.etc / "hexhub.env").write_text(f"{variable}={file}\n")
    secret = machine.assert_rotated(machine.run(), SECRET)
    marker = "HEXHUB_SECRET_IS_GENERATED=true\n"
    assert (machine.etc / "hexhub.env").read_text().endswith(marker)
    content = file.read_bytes().decode().removesuffix(marker)
    assert (content, file.stat().st_mode & 0o777) == (text.format(secret), 0o640)
    assert not machine.secret_file.exists()


def test_backups_need_a_passphrase_after_a_supplied_secret_is_rotated(machine, tmp_path):
    machine.secret_file.unlink()
    settings = f"SECRET_KEY_BASE={SECRET}\nHEXHUB_BACKUP_DIR={tmp_path}/backups"
    (machine.etc / "hexhub.env").write_text(settings)
    for _ in range(2):
        done = machine.run()
        assert (done.code, "set HEXHUB_BACKUP_PASSPHRASE_FILE" in done.err) == (0, True)
    assert (machine.etc / "hexhub.env").read_text().count("IS_GENERATED") == 1
    assert "backups lack the generated root secret" in machine.node.try_command("doctor").stdout


def test_refusals_change_nothing(machine):
    def assert_refused(code, text, block=SINGLE):
        done = machine.run(block)
        assert (done.code, text in done.err) == (code, True), done
        assert machine.saved() == {}
        assert machine.secret_file.read_text() == SECRET + "\n"

    etc, unit = machine.etc, machine.unit.read_text()
    (etc / "link").symlink_to(machine.secret_file)
    for settings, text in {
        f"SECRET_KEY_BASE_FILE={etc}/link": "is a link",
        f"SECRET_KEY_BASE={SECRET}\nCOOKIE={SECRET}": "more than once",
        f"COOKIE_FILE={machine.secret_file}": "another setting",
    }.items():
        (etc / "hexhub.env").write_text(settings)
        assert_refused(5, text)
    (etc / "hexhub.env").unlink()
    machine.unit.write_text(f"{unit}Environment='SECRET_KEY_BASE={SECRET}'\n")
    assert_refused(5, "is a unit file")
    machine.unit.unlink()
    assert_refused(3, "not installed")
    machine.unit.write_text(unit)
    (etc / "quoted").write_text(f"'{OTHER}'")
    assert_refused(2, "Base64 characters", f"{SINGLE} --to-file {etc}/quoted")
    assert_refused(130, "interrupted", SINGLE.replace("--yes", ""))
    with machine.unit.open() as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        assert_refused(5, "another rotation")
    assert not machine.node.operator("GET", "/secret/status")["stale"]
    machine.node.operator("POST", "/secret/rotate", secret=OTHER)
    assert_refused(5, "already rotated")
    machine.node.stop()
    assert_refused(6, "systemctl start hexhub")


def test_a_service_that_starts_with_neither_secret_leaves_the_rotation_pending(machine):
    machine.node.stop()
    machine.save_pending(OTHER)
    (machine.etc / "hexhub.env").write_text(f"SIGNING_KEY_FILE={machine.etc}/missing\n")
    done = machine.run()
    assert (done.code, "does not start" in done.err) == (6, True)
    (machine.etc / "hexhub.env").unlink()
    assert machine.assert_rotated(machine.run(), SECRET) == OTHER


@contextmanager
def cluster(folder, **settings):
    """Yield three machines, and the manual's command for each."""
    nodes = members.start(folder, 3, **settings)
    with ExitStack() as stack:
        for node in nodes:
            stack.callback(node.kill)
        nodes.wait_until_healthy()
        subprocess.run(["sh", "-ec", GENERATE.replace("/root/", f"{folder}/")], check=True)
        yield nodes, [Machine(node) for node in nodes], MEMBER.replace("/root/", f"{folder}/")


@pytest.mark.parametrize("absent", [False, True])
@pytest.mark.parametrize("settings", [{}, {"COOKIE": COOKIE}], ids=["derived", "cookie"])
def test_cluster_members_rotate_in_turn(tmp_path, settings, absent):
    with cluster(tmp_path, **settings) as (nodes, machines, command):
        first, second, third = machines
        first.node.create_user("mara")
        key = first.node.create_key("mara", "api")
        refused = first.run()
        assert (refused.code, "--to-file" in refused.err, first.saved()) == (5, True, {})
        if absent:
            third.node.kill()
        secret = (tmp_path / "root-secret").read_text().strip()
        for machine in machines:
            assert machine.assert_rotated(machine.run(command), SECRET) == secret
        nodes.wait_until_healthy()
        second.node.must_publish(package("pine"), key)


def test_a_member_refuses_another_secret_than_the_cluster_has(tmp_path):
    with cluster(tmp_path, COOKIE=COOKIE) as (_, (first, second, _), command):
        secret = first.assert_rotated(first.run(command), SECRET)
        (tmp_path / "other").write_text(OTHER)
        assert second.run(f"{SINGLE} --to-file {tmp_path}/other").code == 6
        assert second.secret_file.read_text() == SECRET + "\n"
        refused = second.run(command)
        assert (refused.code, "pending-secret to a safe place" in refused.err) == (5, True)
        (second.etc / "pending-secret").unlink()
        assert second.assert_rotated(second.run(command), SECRET) == secret


@pytest.mark.parametrize("way", ["command", "CLUSTER_JOIN", "CLUSTER_NODES"])
def test_a_node_with_the_cookie_but_an_outdated_root_secret_does_not_join(tmp_path, way):
    with ExitStack() as stack:
        first = MemberNode(tmp_path / "hub1", "hub1", {"COOKIE": COOKIE})
        stack.callback(first.kill)
        first.create_user("mara")
        first.operator("POST", "/secret/rotate", secret=OTHER)  # it still runs with SECRET
        target = f"hub1@127.0.0.1:{first.environment['CLUSTER_PORT']}"
        settings = {"COOKIE": COOKIE} | ({} if way == "command" else {way: target})
        if way == "CLUSTER_NODES":
            settings["CLUSTERING_ENABLED"] = "true"
        second = MemberNode(tmp_path / "hub2", "hub2", settings)
        stack.callback(second.kill)
        words = ("join", target) if way == "command" else ("status",)
        until(
            lambda: "has another root secret" in second.try_command("cluster", *words).text,
            second.log_text,
        )
        assert len(first.state()["members"]) == 1

        second.stop()
        shutil.rmtree(second.environment["DATA_DIR"])
        second.environment["SECRET_KEY_BASE"] = OTHER
        second.start()
        if way == "command":
            second.command("cluster", "join", target)
        until(lambda: first.healthy_among(2) and second.healthy_among(2), "the node joins")
