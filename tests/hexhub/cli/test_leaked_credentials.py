"""Runs the procedure in docs/operations/leaked-credentials.md."""

from __future__ import annotations

import re
from pathlib import Path

from tests.hexhub.browser import Browser
from tests.hexhub.cli.commands import operated
from tests.hexhub.grants import second_factor

PAGE = Path(__file__).parents[3] / "docs/operations/leaked-credentials.md"
STOLEN = "the attacker's password"


async def test_account_recovery_locks_out_the_attacker(tmp_path):
    async with operated(tmp_path) as node:
        hub = node.hub
        key = await hub.user("olaf", password=STOLEN, admin=True)
        await second_factor(hub, "olaf")
        link = ""
        for command in re.findall(r"^ *(?:.+\| )?hexhub (.+)$", PAGE.read_text(), re.MULTILINE):
            output = await node(*command.replace("NAME", "olaf").split(), stdin="a random password")
            assert output.code == 0, output
            link = output.out.strip().removeprefix(hub.hub.url)
        assert link.startswith("/password/new")
        assert (await key.get("/api/users/me")).status == 401
        assert (await hub.basic("olaf", STOLEN).get("/api/users/me")).status == 401
        owner = Browser(hub)
        await owner.send(link, "/password/new", password="the owner's password")
        assert (await owner.get("/dashboard")).status == 200
