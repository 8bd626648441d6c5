"""`hexhub webhook` and `hexhub org invitation`."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from tests.hexhub.cli.commands import operated
from tests.hexhub.services.webhook_delivery.webhook_delivery import sending
from tests.support.receiver import receiver


async def test_a_hook_is_added_tested_and_removed(tmp_path: Path, transport: str) -> None:
    async with operated(tmp_path, transport) as node, receiver() as inbox, sending(node.hub):
        created = await node("hook", "add", inbox.url, "--event", "release.*")
        assert created.code == 0, created.err
        assert created.out.startswith("whsec_")
        assert created.out.count("\n") == 1
        (row,) = json.loads((await node("hook", "list", "--json")).out)
        tried = await node("hook", "test", row["id"])
        assert (tried.code, "returned 200" in tried.out) == (0, True), tried
        assert "hook.test" in (await node("hook", "log", row["id"])).out
        sent = inbox.messages[0].id
        assert (await node("hook", "resend", row["id"], sent)).code == 0
        await inbox.until(2)

        assert (await node("hook", "secret", row["id"])).out.startswith("whsec_")
        assert (await node("hook", "switch", row["id"], "off")).code == 0
        assert "disabled manually" in (await node("hook", "list")).out
        assert (await node("hook", "remove", row["id"], "--yes")).code == 0
        assert json.loads((await node("hook", "list", "--json")).out) == []
        assert (await node("hook", "add", "ftp://x")).code != 0


@pytest.mark.extended
async def test_the_suggested_command_tests_an_organization_webhook(
    tmp_path: Path, transport: str
) -> None:
    async with (
        operated(tmp_path, transport) as node,
        receiver() as inbox,
        sending(node.hub),
    ):
        await node.hub.organization("acme", await node.hub.user("mara"))
        created = await node("hook", "add", inbox.url, "--org", "acme")
        line = created.err.partition("To test it, run: hexhub ")[2].split()
        assert line[-2:] == ["--org", "acme"]
        for typed in (line, line[:-2]):
            assert "the host is not public" in (await node(*typed)).err
        unknown = await node("hook", "remove", line[2], "--yes")
        assert (unknown.code, "use --org for an organization" in unknown.err) == (3, True)


async def test_an_invitation_is_sent_listed_and_withdrawn(tmp_path: Path, transport: str) -> None:
    async with operated(tmp_path, transport) as node:
        await node.hub.organization("acme", await node.hub.user("mara"))
        sent = await node("org", "invitation", "send", "acme", "nia@example.org")
        assert "/invitation?key=" in sent.out, sent.err
        assert "nia@example.org" in (await node("org", "invitation", "list", "acme")).out
        gone = await node("org", "invitation", "withdraw", "acme", "nia@example.org")
        assert gone.code == 0
        assert "nia@" not in (await node("org", "invitation", "list", "acme")).out
