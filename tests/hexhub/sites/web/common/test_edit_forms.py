"""Creating never overwrites, saving changes only what the user changed, and failures show."""

import pytest
from msgspec.structs import replace

from hexhub.domain.catalog import publishing_rules
from hexhub.domain.core import mail_queue
from hexhub.schema import Delivery, Hook, Invitation, Mail, Owner, Policy, Publisher, Quota, Rule
from tests.hexhub.browser import Browser
from tests.hexhub.packages import package

PASSWORD = "a good password"
PUBLISHING, POLICIES, TAB = (
    "/orgs/acme/publishing",
    "/orgs/acme/policies",
    "/orgs/acme?show=policies",
)
QUOTA, REPOSITORIES = "/admin/repositories/quota", "/admin/repositories"


def rows(hub, table):
    with hub.hub.store.view() as view:
        return list(view.scan(table))


@pytest.fixture
async def mara(hub):
    person = await hub.user("mara", password=PASSWORD, admin=True)
    await hub.user("tomas")
    await hub.organization("acme", person)
    return person


@pytest.fixture
async def browser(hub, mara):
    browser = Browser(hub)
    await browser.sign_in("mara", PASSWORD)
    return browser


async def test_an_outdated_form_undoes_nothing(hub, browser):
    def stored():
        with hub.hub.store.view() as view:
            rules = publishing_rules.get_rules(view, "acme")
        return rules.secret_scan, rules.secret_scan_ignore

    outdated = await browser.get(PUBLISHING)
    same = {"approvals": "0", "require_ci_mapping": "false", "immutable_releases": "true"}
    await browser.send(PUBLISHING, PUBLISHING, secret_scan="block", **same)
    await browser.submit(outdated, PUBLISHING, secret_scan="", secret_scan_ignore="test/**", **same)
    assert stored() == ("block", ("test/**",))
    warning = await browser.submit(outdated, PUBLISHING, secret_scan="off", **same)
    assert (warning.status, "is now “block”" in warning.text) == (422, True)
    assert stored() == ("block", ("test/**",))
    await browser.submit(warning, PUBLISHING)
    assert stored() == ("off", ("test/**",))


async def test_adding_an_owner_again_asks_before_it_changes_the_level(hub, mara, browser):
    def level():
        return next(row.level for row in rows(hub, Owner) if row.username == "tomas")

    await mara.post("/api/orgs/acme/members", {"name": "tomas", "role": "read"})
    await mara.publish(package("ledger"), repository="acme")
    tab, action = "/packages/acme/ledger?show=manage", "/manage/acme/ledger/owner"
    await browser.send(tab, action, who="tomas", level="maintainer")
    warning = await browser.send(tab, action, who="Tomas", level="full")
    assert (warning.status, level()) == (422, "maintainer")
    assert "already an owner, with the level maintainer" in warning.text
    saved = await browser.open((await browser.submit(warning, action)).location)
    assert ("with the level full" in saved.text, level()) == (True, "full")


async def test_a_taken_policy_name_links_to_the_policy(hub, mara, browser):
    new = {"policy": "strict", "visibility": "private"}
    overrides = "# reviewed\nallow jason#ours"
    await browser.send(TAB, POLICIES, **new, hexpm__cooldown="7d", hexpm__overrides=overrides)
    (policy,) = rows(hub, Policy)
    assert policy.rules[0].overrides[0].comment == "ours"
    taken = await browser.send(TAB, POLICIES, **new, description="Other")
    assert (taken.status, "Edit the existing policy" in taken.text) == (422, True)
    public = await browser.send(
        TAB, POLICIES, policy="open", visibility="public", acme__cooldown="7d"
    )
    assert "covers only public packages: clear" in public.text
    assert rows(hub, Policy) == [policy]
    replaced = await mara.put("/api/orgs/acme/policies/strict", {"visibility": "private"})
    assert "hexpm cooldown 7d" in replaced.headers["x-hex-message"]


async def test_a_rule_is_replaced_only_on_request(hub, browser):
    await browser.send("/admin/rules", "/admin/rules/new", kind="cooldown", value="30d")
    taken = await browser.send("/admin/rules", "/admin/rules/new", kind="cooldown", value="1h")
    assert (taken.status, "Show the existing item" in taken.text) == (422, True)
    assert [rule.value for rule in rows(hub, Rule)] == ["2592000"]
    done = await browser.submit(taken, "/admin/rules/new")
    assert "which had: cooldown 30 days" in (await browser.get(done.location)).text
    assert "cooldown *" not in (await browser.get("/admin/rules?only=acme")).text


async def test_a_quota_retains_its_other_limit(hub, browser):
    await browser.send(REPOSITORIES, QUOTA, repository="acme", packages="7")
    await browser.send(REPOSITORIES, QUOTA, repository="acme", mebibytes="2")
    assert [(row.bytes, row.packages) for row in rows(hub, Quota)] == [(2 * 2**20, 7)]
    fields = (await browser.get(f"{REPOSITORIES}?edit=acme")).form(QUOTA).fields
    assert (fields["mebibytes"], fields["packages"]) == ("2", "7")
    assert (await browser.send(REPOSITORIES, QUOTA, repository="acne")).status == 422
    taken = await browser.send(REPOSITORIES, QUOTA, repository="acme", packages="9")
    assert "already has a quota" in taken.text
    await browser.submit(taken, QUOTA)
    assert [(row.bytes, row.packages) for row in rows(hub, Quota)] == [(2 * 2**20, 9)]


async def test_the_audit_search_finds_a_rule_by_its_full_package_name(browser):
    await browser.send("/admin/rules", "/admin/rules/new", kind="deny", pattern="acme/invoices")
    assert "deny invoices" in (await browser.get("/admin/audit?q=acme/invoices")).text
    assert "deny invoices" not in (await browser.get("/admin/audit?q=north/invoices")).text


async def test_an_invitation_or_a_publisher_is_created_once(hub, browser):
    for path, table, fields in (
        ("/orgs/acme/invitations", Invitation, {"email": "nia@example.org", "role": "read"}),
        (
            "/orgs/acme/publishers",
            Publisher,
            {"issuer": "github", "sources": "a/b", "package": "tools"},
        ),
    ):
        await browser.send(path, path, **fields)
        (first,) = rows(hub, table)
        assert (await browser.send(path, path, "act", **fields)).status == 422
        assert rows(hub, table) == [first]


async def test_a_suspended_user_without_keys_is_shown_as_suspended(hub, browser):
    await browser.send("/admin/users", "/admin/users/new", username="nia", email="n@example.org")
    outdated = await browser.get("/admin/users")
    await browser.send("/admin/users", "/admin/users/nia/suspend")
    page = await browser.submit(outdated, "/admin/users/nia/suspend")
    assert "The account nia is already" in page.text
    assert ">suspended<" in page.text
    assert (await browser.submit(page, "/admin/users/nia/resume")).status == 303


async def test_failed_deliveries_are_marked(hub, browser):
    hooks, invitations, now = "/orgs/acme/webhooks", "/orgs/acme/invitations", hub.hub.now()
    await browser.send(invitations, invitations, email="nia@example.org", role="read")
    await browser.send(hooks, hooks, url="https://ci.example.org/hook")
    (hook,), (invitation,) = rows(hub, Hook), rows(hub, Invitation)

    def fail(tx):
        mail_queue.queue(tx, invitation.address, "invitation", {}, invitation.created_at)
        for mail in list(tx.scan(Mail)):
            tx.put(replace(mail, error="550 refused", due=None))
        keys = dict.fromkeys(("id", "event", "moment", "by", "n"), "1")
        tx.put(Delivery(organization="acme", hook=hook.id, attempts=9, tried_at=now, **keys))

    await hub.hub.store.transact(fail)
    assert ">failing<" in (await browser.get(hooks)).text
    assert "email not delivered" in (await browser.get(invitations)).text
