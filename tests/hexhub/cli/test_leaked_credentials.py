"""Runs the procedures in docs/operations/leaked-credentials.md."""

from __future__ import annotations

import json
import re
import shlex
from datetime import timedelta
from pathlib import Path

import pytest

from hexhub.http import request_log
from tests.hexhub.browser import Browser
from tests.hexhub.cli.commands import operated
from tests.hexhub.grants import second_factor
from tests.hexhub.packages import package
from tests.support.polling import eventually

PAGE = Path(__file__).parents[3] / "docs/operations/leaked-credentials.md"
STOLEN = "the attacker's password"


def commands(heading):
    section = PAGE.read_text().partition(f"## {heading}\n")[2].partition("\n## ")[0]
    section = section.replace("KEY_NAME", "test").replace("NAME", "olaf")
    return map(shlex.split, re.findall(r"^ *(?:.+\| )?hexhub (.+)$", section, re.MULTILINE))


async def test_the_procedures_find_the_downloads_of_a_revoked_key(tmp_path):
    async with operated(tmp_path) as node:
        key = await node.hub.user("olaf")
        await key.publish(package("jason", "1.4.0"))
        await key.get("/tarballs/jason-1.4.0.tar")
        await node.hub.hub.download_history.flush()
        for heading in ("Respond to a leaked API key", "Respond to a malicious release"):
            outputs = [await node(*command) for command in commands(heading)]
            assert {output.code for output in outputs} == {0}, outputs
            assert re.search(r"hexpm/jason 1.4.0 .* user:olaf +key test", outputs[-1].out)
        assert (await key.get("/api/users/me")).status == 401


@pytest.mark.parametrize("state", ["valid", "revoked", "expired", "suspended", "unknown"])
@pytest.mark.parametrize("path", ["/api/users/me", "/repos/acme/names"])
async def test_the_request_log_identifies_a_key_from_its_secret(tmp_path, monkeypatch, state, path):
    records = []
    monkeypatch.setattr(request_log.RequestLog, "enabled", True)
    monkeypatch.setattr(
        request_log.RequestLog, "_add_through_logger", lambda _, record: records.append(record)
    )
    async with operated(tmp_path) as node:
        await node.hub.user("olaf")
        name = 'the "ci" key'
        created = await node(
            "key", "create", name, "--user", "olaf", "--permission", "api", "--expires", "1h"
        )
        secret = "0" * 32 if state == "unknown" else created.out.strip()
        if state == "revoked":
            assert (await node("key", "revoke", name, "--user", "olaf")).code == 0
        elif state == "suspended":
            assert (await node("user", "suspend", "olaf")).code == 0
        elif state == "expired":
            node.hub.clock.ahead += timedelta(hours=2)
        curl = re.search(r"^curl .+$", PAGE.read_text(), re.MULTILINE)[0].replace("SECRET", secret)
        headers = dict(each.split(": ") for each in shlex.split(curl)[2::2])
        await node.hub.nobody.get(path, **headers)
        await eventually(lambda: any(each[0] == headers["X-Request-Id"] for each in records))
    text = request_log._render([each for each in records if each[0] == headers["X-Request-Id"]])
    logged = tuple(map(json.loads(text).get, ("actor", "key", "rejected_key")))
    expected = {"valid": ("olaf", name, None), "unknown": (None, None, None)}
    assert logged == expected.get(state, (None, None, f"user:olaf/{name}"))
    assert secret not in text


async def test_account_recovery_locks_out_the_attacker(tmp_path):
    async with operated(tmp_path) as node:
        hub = node.hub
        key = await hub.user("olaf", password=STOLEN, admin=True)
        await second_factor(hub, "olaf")
        link = ""
        for command in commands("Recover a compromised account"):
            output = await node(*command, stdin="a random password")
            assert output.code == 0, output
            link = output.out.strip().removeprefix(hub.hub.url)
        assert link.startswith("/password/new")
        assert (await key.get("/api/users/me")).status == 401
        assert (await hub.basic("olaf", STOLEN).get("/api/users/me")).status == 401
        owner = Browser(hub)
        await owner.send(link, "/password/new", password="the owner's password")
        assert (await owner.get("/dashboard")).status == 200
