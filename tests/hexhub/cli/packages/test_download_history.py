"""`hexhub downloads`."""

import json

from tests.hexhub.cli.commands import operated
from tests.hexhub.services.usage.download_events import events


async def test_every_format_has_all_pages_and_states_its_limits(tmp_path, transport):
    async with operated(tmp_path, transport) as node:
        await node.hub.user("mara")
        node.hub.hub.download_history.add(events(1001) + events(2, "jason"))
        await node.hub.hub.download_history.flush()
        result = json.loads((await node("downloads", "--package", "plug", "--json")).out)
        assert (len(result["downloads"]), result["retention_days"]) == (1001, 90)
        output = await node("downloads", "--user", "mara", "--key", "ci", "--csv")
        assert len(output.out.splitlines()) == 1 + 1003
        assert all(limit in output.err for limit in result["limits"])
        output = await node("downloads", "--package", "hexpm/jason", "--version", "1.0.1")
        _, row = output.out.splitlines()
        assert row.split()[:6] == ["hexpm/jason", "1.0.1", "mirrored", "user:mara", "key", "ci"]
        assert (await node("downloads", "--user", "marra")).code != 0
        assert (await node("downloads", "--csv", "--json")).code == 2
