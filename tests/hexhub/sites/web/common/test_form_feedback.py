"""Save confirmations, lockout warnings, early validation and pending work on pages."""

import pytest

from hexhub.domain.accounts import organizations
from hexhub.domain.catalog import publishing_rules
from hexhub.domain.trusted_publishing import ci_claims
from hexhub.schema import GroupRole, Hook, Publisher, Quota
from hexhub.sites.web.common import flash, lockouts
from tests.hexhub.browser import Browser
from tests.hexhub.packages import package

PASSWORD = "a good password"
PUBLISHING = "/orgs/acme/publishing"
MANAGE = "/manage/acme/ledger"
SAVED = 'role="status">Publishing rules saved.'


async def sign_in(hub, name):
    browser = Browser(hub)
    await browser.sign_in(name, PASSWORD)
    return browser


async def post(browser, path, **fields):
    csrf = (await browser.get("/dashboard")).form("/dashboard/profile").fields["csrf"]
    return await browser.post(path, {"csrf": csrf, **fields})


@pytest.fixture
async def mara(hub):
    user = await hub.user("mara", password=PASSWORD, admin=True)
    await hub.user("tomas", password=PASSWORD)
    await hub.organization("acme", user, tomas="read")
    await user.publish(package("ledger"), repository="acme")
    return user


@pytest.fixture
async def browser(hub, mara):
    return await sign_in(hub, "mara")


async def test_save_is_confirmed_once_on_its_own_page(hub, browser):
    await browser.send(PUBLISHING, PUBLISHING, secret_scan="off", approvals="0")
    cookie = browser.cookies[flash.COOKIE]
    assert SAVED not in (await browser.get("/")).text
    assert SAVED in (await browser.get(PUBLISHING)).text
    assert SAVED not in (await browser.get(PUBLISHING)).text
    other_session = await sign_in(hub, "mara")
    other_session.cookies[flash.COOKIE] = cookie
    assert SAVED not in (await other_session.get(PUBLISHING)).text


async def test_nothing_is_confirmed_without_a_change(browser):
    for path, fields, status in (
        (PUBLISHING, {"approvals": "9"}, 422),
        ("/orgs/acme/keys", {"key": "ci", "days": "7"}, 422),
        ("/dashboard/keys", {"name": "ci", "api": "read", "days": "-1"}, 422),
        ("/admin/users/tomas/unknown", {}, 422),
        ("/login/confirm", {"password": PASSWORD}, 303),
    ):
        assert (await post(browser, path, **fields)).status == status
        assert flash.COOKIE not in browser.cookies


@pytest.mark.parametrize("path", [PUBLISHING, f"{MANAGE}/approvals"])
async def test_sole_approver_is_warned(hub, browser, path):
    def required():
        with hub.hub.store.view() as view:
            return publishing_rules.approvals(view, "acme", "ledger")

    denied = await post(await sign_in(hub, "tomas"), path, approvals="1")
    assert denied.status in (403, 404)
    warning = await post(browser, path, approvals="1")
    assert "Eligible approvers: mara." in warning.text
    assert required() == 0
    await browser.submit(warning, path)
    page = await browser.get((await post(browser, path, approvals="0")).location)
    assert required() == 1
    assert "needs 1 more approver" in page.text
    assert "--approvals 0" in page.text


async def test_demotions_that_lock_out_are_confirmed_first(hub, browser):
    members = "/orgs/acme/members"
    await post(browser, f"{members}/tomas", role="admin")
    assert "no longer administer" in (await post(browser, f"{members}/mara", role="read")).text
    assert (await post(browser, PUBLISHING, approvals="1")).status == 303
    as_hub_admin = await post(
        browser, "/admin/organizations/acme/members", who="tomas", role="read"
    )
    assert "Eligible approvers: mara." in as_hub_admin.text
    warning = await post(browser, f"{members}/tomas", role="")
    assert "Eligible approvers: mara." in warning.text
    await browser.submit(warning, f"{members}/tomas")
    with hub.hub.store.view() as view:
        assert organizations.members(view, "acme") == {"mara": "admin"}


async def test_owner_is_warned_before_self_demotion(mara, browser):
    await mara.publish(package("acorn"))
    path = "/manage/hexpm/acorn/owner"
    await post(browser, path, who="tomas", level="full")
    assert "no longer manage" in (await post(browser, path, who="mara", level="maintainer")).text


async def test_own_administrator_mapping_is_not_removed_without_a_warning(hub, browser):
    role = GroupRole(
        organization="", username="mara", role="admin", groups=("ops",), counts="admin"
    )
    await post(browser, "/admin/sso/groups", group="ops", role="admin")
    await hub.hub.store.transact(lambda tx: tx.put(role))
    page = await post(browser, "/admin/sso/groups/remove", group="ops", right="admin")
    assert "only through the group ops" in page.text


async def test_exhausted_quota_is_confirmed_first(hub, browser):
    page = await post(browser, "/admin/repositories/quota", repository="acme", mebibytes="1B")
    assert "already used up" in page.text
    with hub.hub.store.view() as view:
        assert view.count(Quota) == 0


async def test_trusted_only_can_be_lifted_without_a_publisher(hub, browser):
    add = f"{MANAGE}/publisher"
    rejected = await post(browser, add, issuer="github", sources="https://github.com/acme/ledger")
    assert 'id="sources-wrong"' in rejected.text
    await post(browser, add, issuer="github", sources="acme/ledger")
    await post(browser, f"{MANAGE}/trusted-only", only="yes")
    with hub.hub.store.view() as view:
        (publisher,) = view.scan(Publisher)
    warning = await post(browser, f"{MANAGE}/unpublisher", id=publisher.id)
    assert "this is the last one" in warning.text
    page = await browser.get((await browser.submit(warning, f"{MANAGE}/unpublisher")).location)
    assert page.form(f"{MANAGE}/trusted-only").fields["only"] == "no"


@pytest.mark.parametrize(
    ("kind", "source", "workflow", "invalid"),
    [
        ("github", "Acme/core.ex", ".github/workflows/publish.yaml", []),
        ("gitlab", "acme/team/core", "ci/publish", []),
        ("github", "github.com/acme/core", None, ["claims"]),
        ("gitlab", "gitlab.com/acme/core", None, ["claims"]),
        ("forgejo", "acme/core.git", None, ["claims"]),
        ("github", "acme/*", "Publish", ["claims", "workflow"]),
    ],
)
def test_publisher_values_that_can_never_match_are_detected(kind, source, workflow, invalid):
    assert (
        list(ci_claims.unmatchable(kind, {ci_claims.IDENTITY[kind]: source}, workflow)) == invalid
    )


async def test_undeliverable_webhook_is_rejected(hub, browser):
    for url in (hub.url, hub.url.replace("127.0.0.1", "localhost")):
        page = await post(browser, "/orgs/acme/webhooks", url=url)
        assert (page.status, "HEXHUB_HOOK_HOSTS" in page.text) == (422, True)
    object.__setattr__(hub.hub, "offline", True)
    assert "This hub is offline" in (await post(browser, "/admin/webhooks", url=hub.url)).text
    with hub.hub.store.view() as view:
        assert view.count(Hook) == 0
    object.__setattr__(hub.hub, "webhook_hosts", frozenset({"127.0.0.1"}))
    assert (await post(browser, "/orgs/acme/webhooks", url=hub.url)).status == 200


async def test_pending_release_is_shown_to_maintainers_only(hub, mara, browser):
    await post(browser, PUBLISHING, approvals="1", confirm_lockout="yes")
    await mara.publish(package("ledger", "2.0.0"), repository="acme")
    tomas, link = await sign_in(hub, "tomas"), "/staged/acme/ledger/2.0.0"
    for path in ("/", "/packages/acme/ledger"):
        own = (await browser.get(path)).text
        assert link in own
        assert "needs your review" not in own
        for reader in (tomas, Browser(hub)):
            assert link not in (await reader.get(path)).text
    await post(browser, "/orgs/acme/members/tomas", role="admin")
    assert "needs your review" in (await tomas.get("/")).text


async def test_members_tab_shows_invitations_to_administrators(hub, browser):
    await post(browser, "/orgs/acme/invitations", email="new@example.com", role="read")
    assert "new@example.com" in (await browser.get("/orgs/acme?show=members")).text
    reader = await sign_in(hub, "tomas")
    assert "new@example.com" not in (await reader.get("/orgs/acme?show=members")).text


async def test_the_form_warns_that_saving_cancels_open_votes(browser):
    for approvals, has_votes in (("1", False), ("0", True), ("1", False)):
        await post(browser, PUBLISHING, approvals=approvals, **{lockouts.FIELD: "yes"})
        assert ("cancels these votes" in (await browser.get(PUBLISHING)).text) is has_votes
