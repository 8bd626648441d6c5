"""Runs the procedures in docs/operations/leaked-credentials.md."""

from __future__ import annotations

import re
import shlex
from pathlib import Path

from tests.hexhub.browser import Browser
from tests.hexhub.cli.commands import operated
from tests.hexhub.grants import second_factor
from tests.hexhub.packages import package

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
