"""New accounts, single sign-on, and the routes that need special settings."""

from __future__ import annotations

from msgspec.structs import replace

from cluster import Transaction
from hexhub import schema as s
from tests.aged_hub.site import ORG, Site, query_of
from tests.hexhub import grants
from tests.hexhub.browser import Browser, Page
from tests.support import aged_hub as aged
from tests.support.aged_hub import ADMIN, BUSY, PASSWORD
from tests.support.provider import CLIENT

LOGOUT = "http://schemas.openid.net/event/backchannel-logout"


def _account(name: str) -> dict[str, str]:
    return {"username": name, "email": f"{name}@example.org", "password": PASSWORD}


async def create_accounts(site: Site) -> None:
    await site.api("POST", "/users", _account("registered"), key=None)
    await site.form("/signup", _account("signed_up"), by=Browser(site.hub))
    await site.form("/admin/users/new", _account("created"))


async def invite(site: Site) -> None:
    path, invited = f"{ORG}/invitations", {"email": "invited@example.org", "role": "read"}
    for send in (site.api, site.operator):
        await send("POST", path, invited)
        await send("DELETE", f"{path}/{invited['email']}")
    await site.form(path, invited)
    await site.form(path, invited | {"act": "withdraw"})
    await site.form(path, {"email": "joined@example.org", "role": "read"})
    link = await site.emailed_link("joined@example.org", "/invitation")
    await site.form("/invitation", query_of(link) | _account("joined"), by=Browser(site.hub))
    assert site.count(s.Membership, aged.LARGE_ORG, "joined")


async def _visit_provider(site: Site, browser: Browser, subject: str, name: str) -> Page:
    sso = site.services.sso
    sso.person = {"sub": subject, "preferred_username": name, "email": f"{name}@example.org"}
    back = sso.visit((await browser.get("/login/sso")).location)
    return await browser.open(back.removeprefix(site.node.hub.url))


async def link_identity(site: Site) -> None:
    name = "linked"
    await site.add_user(name)

    async def link() -> Browser:
        browser = Browser(site.hub)
        await _visit_provider(site, browser, "subject-1", name)
        await site.form("/login", _account(name), by=browser)
        await site.form("/login/sso/link", by=browser)
        return browser

    browser = await link()
    async with site.revoking(name, keys=False):
        await site.form("/dashboard/sso/unlink", by=browser)
    await link()
    async with site.revoking(name, keys=False):
        await site.operator("POST", f"/users/{name}/unlink")


async def use_sso_account(site: Site) -> None:
    browser, name = Browser(site.hub), "newcomer"
    await _visit_provider(site, browser, "subject-2", ADMIN)  # a taken name leads to the form
    await site.form("/login/sso/account", _account(name), by=browser)
    await site.operator("POST", f"/users/{name}/verify-email")
    await site.operator("POST", f"{ORG}/members", {"name": name, "role": "write"})
    await site.make_busy(name)
    await site.form("/login/confirm/mail", by=browser)
    link = await site.emailed_link(f"{name}@example.org", "/login/confirm/link")
    await site.form("/login/confirm/link", query_of(link), by=browser)
    code = grants.code(site.hub, await grants.second_factor(site.hub, name))
    await site.form("/login/confirm/code", {"code": code}, by=browser)
    token = site.services.sso.sign(CLIENT, sub="subject-2", jti="1", events={LOGOUT: {}})
    await site.checked(Browser(site.hub).post("/login/sso/logout", {"logout_token": token}))
    assert (await browser.get("/dashboard")).status != 200


async def sign_in_without_passwords(site: Site) -> None:
    site.node.settings["PASSWORD_SIGN_IN"] = "false"
    await site.operator("POST", "/config/reload", writes=False)
    try:
        link = (await site.operator("POST", f"/users/{BUSY}/password", {}))["link"]
        browser = Browser(site.hub)
        page = await browser.open(link.removeprefix(site.node.hub.url))
        await site.checked(browser.submit(page, "/login/link"))
    finally:
        del site.node.settings["PASSWORD_SIGN_IN"]
        await site.operator("POST", "/config/reload", writes=False)


async def use_test_mode(site: Site) -> None:
    """The routes for the Hex client's own test suite."""
    await site.node.restart(HEX_TEST_MODE="true")
    await site.api("POST", "/user", {"username": "fixture", "email": "fixture@example.com"})
    await site.api("POST", "/key", {"username": BUSY, "name": "fixture"})
    await site.api("POST", "/repo", {"name": "fixtures"})
    client = {"client_id": "00000000-0000-4000-8000-000000000000", "name": "Tests"}
    await site.api("POST", "/oauth_client", client)
    await site.api("POST", "/oauth_token", {"username": BUSY})
    code = (await grants.device(site.hub))["user_code"]
    await site.api("POST", "/oauth_device_authorize", {"username": BUSY, "user_code": code})


async def replace_the_last_administrator(site: Site) -> None:
    """No route removes the last administrator, but a directory or an earlier release can."""
    (admin,) = site.rows(s.User, ADMIN)
    await site.node.hub.store.transact(Transaction.put, replace(admin, admin=False))
    token = site.node.hub.first_run_token
    fields = _account("successor") | {"token": token}
    await site.checked(Browser(site.hub).post(f"/first-run?token={token}", fields))


STEPS = (create_accounts, invite, link_identity, use_sso_account, sign_in_without_passwords)
