"""Upgrading a busy cluster with a long history of CI jobs, and revoking access meanwhile."""

import json
import subprocess
import sys
import threading
from contextlib import contextmanager, suppress
from http.client import HTTPException
from pathlib import Path

from tests.hexhub.grants import MIX
from tests.support.members import start
from tests.support.polling import until
from tests.upgrade import releases
from tests.upgrade.api_requests import send
from tests.upgrade.rolling import upgrade, wait_for_migration

JOB_KEYS, TOKENS = 20_000, 4_000
NAMES = "/repos/acme/names"


def exchange(node, key):
    body = {"grant_type": "client_credentials", "client_id": MIX, "client_secret": key}
    issued = send(node, None, "POST", "/api/oauth/token", body | {"scope": "repository:acme"})
    return f"Bearer {issued['access_token']}"


def fill(node, members):
    assert node.stop() == 0
    script = Path(__file__).with_name("fill_credentials.py").read_text()
    command = [sys.executable, "-c", script, "user:bot", str(JOB_KEYS), str(TOKENS)]
    subprocess.run(command, cwd=node.root, env=node.environment, check=True, timeout=240)
    node.start()
    members.wait_until_healthy()


@contextmanager
def creating_keys(node, key):
    """Create keys without a pause. Yields the names of the acknowledged ones."""
    names, stop = [], threading.Event()

    def run():
        attempt = 0
        while not stop.is_set():
            attempt += 1
            body, headers = (
                json.dumps({"name": f"busy{attempt}"}),
                {"content-type": "application/json"},
            )
            with suppress(OSError, HTTPException):
                response = node.request(
                    "POST", "/api/keys", key=key, body=body.encode(), headers=headers
                )
                if response.status == 201:
                    names.append(f"busy{attempt}")

    thread = threading.Thread(target=run)
    thread.start()
    try:
        yield names
    finally:
        stop.set()
        thread.join()


@releases.previous
def test_busy_cluster_revokes_during_its_upgrade_and_finishes_it(tmp_path, release):
    root = releases.check_out(release)
    members = start(tmp_path, 2, root=root, CLUSTER_EXPECT="2", RATE_LIMITS="false")

    def statuses(credential):
        return {node.request("GET", NAMES, key=credential).status for node in members}

    try:
        members.wait_until_healthy()
        new, old = members
        for name in ("mara", "bot"):
            old.create_user(name)
        old.create_organization("acme", "mara")
        old.operator("POST", "/orgs/acme/members", name="bot", role="write")
        key, busy = old.create_key("bot", "repository:acme"), old.create_key("mara", "api")
        token = exchange(old, key)
        fill(old, members)
        upgrade(new, members)

        assert statuses(token) == {200}
        new.command("user", "sign-out", "bot")
        assert (statuses(token), statuses(key)) == ({404}, {200})
        later = [exchange(node, key) for node in members]
        until(lambda: all(statuses(each) == {200} for each in later), "new tokens are accepted")

        with creating_keys(new, busy) as created:
            until(lambda: created, "keys are being created")
            upgrade(old, members)
            wait_for_migration(members)
        listed = {row["name"] for row in send(old, busy, "GET", "/api/keys")}
        assert listed >= {"test", *created}

        assert [statuses(each) for each in (token, *later)] == [{404}, {200}, {200}]
        old.command("user", "disable", "bot")
        new.command("user", "enable", "bot")
        assert [statuses(each) for each in (key, *later)] == [{404}] * 3
    finally:
        members.stop()
