"""The retention commands report the policy that is actually in force."""

from datetime import timedelta

from tests.hexhub.cli.commands import operated
from tests.hexhub.packages import package


async def test_commands_show_the_effective_policy_and_its_origin(tmp_path, transport):
    async with operated(tmp_path, transport) as node:

        async def run(line):
            result = await node("retention", *line.split())
            assert result.code == 0, result.err
            return result.out

        mara = await node.hub.user("mara")
        await node.hub.organization("acme", mara)
        for version in ("1.0.0", "2.0.0"):
            await mara.publish(package("core", version), repository="acme")
        node.hub.clock.ahead = timedelta(days=100)

        assert "No retention policy applies" in await run("show acme/core")
        await run("set acme --keep 1 --only all")
        await run("keep-all acme/core")
        assert "Package policy: all releases are kept" in await run("show acme/core")
        assert "0 releases deleted" in await run("run acme/core")
        assert "Inherited from the organization acme" in await run("remove acme/core")
        assert "1 release would be deleted" in await run("run acme --dry-run")
        assert "1 release deleted" in await run("run acme")
