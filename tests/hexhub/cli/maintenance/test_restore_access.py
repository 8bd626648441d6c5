"""A hub that is restored without its settings stays closed."""

import asyncio
import json

import pytest

from tests.hexhub.cli.commands import operated, run
from tests.hexhub.packages import package

pytestmark = [pytest.mark.subject("storage"), pytest.mark.extended]


async def restore(node, target):
    passphrase = target.with_suffix(".txt")
    passphrase.write_text("correct horse battery\n")
    arguments = (str(target.with_suffix(".tar.gz")), "--passphrase-file", str(passphrase))
    assert (await node("backup", "create", *arguments)).code == 0
    environ = {"DATA_DIR": str(target / "data")}
    output = await asyncio.to_thread(run, "backup", "restore", *arguments, environ=environ)
    assert output.code == 0, output


async def is_open(node):
    return (await node.hub.nobody.get("/repo/tarballs/oak-1.0.0.tar")).status == 200


async def findings(node):
    found = json.loads((await node("doctor", "--json")).out)["findings"]
    return [(e["level"], e["message"]) for e in found if e["check"] == "cluster settings"]


@pytest.mark.parametrize("value", ["false", "mirror"])
async def test_anonymous_read_is_retained_until_it_is_set(tmp_path, value):
    async with operated(tmp_path / "lost", anonymous_read=value, basic_auth="false") as node:
        await (await node.hub.user("mara")).publish(package("oak"))
        await restore(node, tmp_path / "new")
    async with operated(tmp_path / "new") as node:
        assert not await is_open(node)
        retained = f"ANONYMOUS_READ={value} is retained from the restored backup, until you set it"
        assert await findings(node) == [
            ("ok", retained),
            ("note", "BASIC_AUTH is unset, but was false in the restored backup"),
        ]
        assert "inherited from the restored backup" in (await node("config", "show")).out
        await restore(node, tmp_path / "third")
    async with operated(tmp_path / "third") as node:
        assert not await is_open(node)
    for settings in ({"anonymous_read": "true", "basic_auth": "true"}, {}):
        async with operated(tmp_path / "new", **settings) as node:
            await node.hub.hub.settings.exchange_at_startup()
            assert await is_open(node)
            assert await findings(node) == []
