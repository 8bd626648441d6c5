"""A user links to a new provider under 0.5.0, and retains the replaced directory's groups."""

from types import SimpleNamespace

from aiohttp import ClientSession, TCPConnector

from hexhub.clock import Clock
from tests.hexhub.browser import Browser
from tests.hexhub.hubs import Person
from tests.hexhub.sites.scim.directory import PASSWORD, Directory
from tests.support import provider
from tests.support.issuer import issuing_beside
from tests.support.members import start
from tests.upgrade import releases
from tests.upgrade.rolling import upgrade

RELEASE = next(commit for commit, version in releases.VERSIONS.items() if version == "0.5.0")


def is_administrator(node, name):
    return next(row["admin"] for row in node.operator("GET", "/users") if row["username"] == name)


async def replace_provider(node, directory, new):
    directory.token = node.operator("POST", "/sso/scim-token")["token"]
    node.operator("POST", "/users", name="root", email="root@example.org", admin=True)
    node.operator("POST", "/sso/groups", group="operators", right="admin")
    await directory.group("operators", await directory.add("vera", "1"))
    _, page = await directory.sign_in("vera", "1", groups=[])
    assert page.status == 303, node.log_text()
    assert node.stop() == 0
    node.environment["HEXHUB_OIDC_ISSUER"], directory.acme = new.url, new
    node.start()
    node.operator("POST", "/sso/move", new_provider=True)
    node.operator("POST", "/users/vera/password", password=PASSWORD)
    browser = Browser(directory.hub)
    await browser.sign_in("vera", PASSWORD)
    _, page = await directory.sign_in("vera", "1", browser, groups=[])
    assert page.status == 303, node.log_text()
    assert (await browser.send("/login/sso/link", "/login/sso/link")).status == 303


async def test_inherited_groups_are_retained_listed_and_removed(tmp_path):
    with issuing_beside(provider.providing) as old, issuing_beside(provider.providing) as new:
        old.now = new.now = Clock().now
        settings = {name.upper(): value for name, value in provider.settings(old).items()}
        members = start(tmp_path, 1, together=False, root=releases.check_out(RELEASE), **settings)
        try:
            (node,) = members
            async with ClientSession(connector=TCPConnector(force_close=True)) as session:
                hub = SimpleNamespace(session=session, url=node.url, hub=node)
                hub.nobody = Person(hub, None, None)
                directory = Directory(hub, old)
                await replace_provider(node, directory, new)
                upgrade(node, members)

                assert (await directory.sign_in("vera", "1", groups=[]))[1].status == 303
                (grant,) = node.operator("POST", "/sso/prune")["unattributed"]
                assert (grant["name"], grant["roles"]) == ("vera", ["admin"])
                assert "groups of unknown origin: vera" in node.try_command("doctor").stdout
                assert is_administrator(node, "vera")

                node.command("sso", "prune", "--group", "operators", "--yes")
                assert (await directory.sign_in("vera", "1", groups=[]))[1].status == 303
                assert not is_administrator(node, "vera")
        finally:
            members.stop()
