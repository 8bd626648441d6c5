"""`hexhub retention`."""

from tests.hexhub.cli.commands import operated


async def test_an_empty_package_name_does_not_select_the_organization(tmp_path, transport):
    async with operated(tmp_path, transport) as node:
        await node.hub.organization("acme", await node.hub.user("mara"))
        assert (await node("retention", "set", "acme/", "--keep", "1")).code == 2
        assert "acme" not in (await node("retention", "list", "--json")).out
        assert (await node("retention", "set", "acme", "--keep", "1")).code == 0
