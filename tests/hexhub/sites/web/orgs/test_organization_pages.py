"""An organization's pages for members, keys and the audit log."""

from __future__ import annotations

import re

import pytest

from hexhub.domain.accounts import pending_members
from hexhub.domain.core import audit
from hexhub.sites.web.guides import setup
from tests.hexhub import hubs
from tests.hexhub.browser import Browser
from tests.hexhub.hubs import TestHub
from tests.hexhub.packages import package

PASSWORD = "a good password"


@pytest.fixture
async def acme(hub: TestHub) -> Browser:
    mara = await hub.user("mara", password=PASSWORD)
    await hub.user("tomas", password=PASSWORD)
    await hub.organization("acme", mara)
    await mara.publish(package("ledger"), repository="acme")
    browser = Browser(hub)
    await browser.sign_in("mara", PASSWORD)
    return browser


async def test_only_administrators_add_and_remove_members(hub: TestHub, acme: Browser) -> None:
    tomas = Browser(hub)
    await tomas.sign_in("tomas", PASSWORD)
    assert (await tomas.get("/orgs/acme")).status == 404
    members = "/orgs/acme?show=members"
    await acme.send(members, "/orgs/acme/members", who="tomas", role="read")
    assert "ledger" in (await tomas.get("/orgs/acme")).text
    assert "acme" in (await tomas.get("/orgs")).text
    theirs = {form.action for form in (await tomas.get(members)).forms() if "acme" in form.action}
    assert theirs == {"/orgs/acme/members/tomas"}, "the form to leave"
    token = (await tomas.get("/dashboard/keys")).form("/dashboard/keys").fields["csrf"]
    for path in ("members", "members/mara", "keys", "keys/revoke"):
        refused = await tomas.post(f"/orgs/acme/{path}", {"csrf": token, "role": "read"})
        assert refused.status == 403
    await acme.send(members, "/orgs/acme/members/tomas", role="")
    assert (await tomas.get("/orgs/acme")).status == 404


async def test_a_restricted_tab_falls_back_to_the_package_list(hub: TestHub, acme: Browser) -> None:
    await acme.send("/orgs/acme?show=members", "/orgs/acme/members", who="tomas", role="write")
    tomas = Browser(hub)
    await tomas.sign_in("tomas", PASSWORD)
    page = await tomas.get("/orgs/acme?show=keys")
    assert ("ledger" in page.text, "No packages yet" in page.text) == (True, False)


async def test_only_administrators_see_pending_members(hub: TestHub, acme: Browser) -> None:
    members = "/orgs/acme?show=members"
    assert "Pending members" not in (await acme.get(members)).text
    await hub.hub.store.transact(
        pending_members.add_pending,
        audit.OPERATOR,
        "acme",
        "ida@example.com",
        "write",
        hub.hub.now(),
    )
    assert "<td>ida@example.com</td>" in (await acme.get(members)).text
    await acme.send(members, "/orgs/acme/members", who="tomas", role="write")
    tomas = Browser(hub)
    await tomas.sign_in("tomas", PASSWORD)
    assert "ida@example.com" not in (await tomas.get(members)).text


async def test_a_member_can_leave_the_organization(hub: TestHub, acme: Browser) -> None:
    members = "/orgs/acme?show=members"
    await acme.send(members, "/orgs/acme/members", who="tomas", role="read")
    tomas = Browser(hub)
    await tomas.sign_in("tomas", PASSWORD)

    left = await tomas.send(members, "/orgs/acme/members/tomas")

    assert "You left acme" in (await tomas.open(left.location)).text
    assert (await tomas.get("/orgs/acme")).status == 404


async def test_the_last_administrator_cannot_be_demoted(acme: Browser) -> None:
    page = await acme.get("/orgs/acme?show=members")
    assert "/orgs/acme/members/mara" not in [form.action for form in page.forms()]
    fields = page.form("/logout").fields | {"role": "read"}
    refused = await acme.post("/orgs/acme/members/mara", fields)
    assert refused.status == 422
    assert 'role="alert"' in refused.text


async def test_a_key_of_an_organization_reads_its_packages(hub: TestHub, acme: Browser) -> None:
    created = await acme.send("/orgs/acme?show=keys", "/orgs/acme/keys", key="ci", may="read")
    (secret,) = set(re.findall(r"\b[0-9a-f]{32}\b", created.text))
    machine = hubs.Person(hub, "acme", secret)
    assert (await machine.get("/repos/acme/names")).status == 200
    await acme.send("/orgs/acme?show=keys", "/orgs/acme/keys/revoke", key="ci")
    assert (await machine.get("/repos/acme/names")).status == 404


async def test_only_owners_see_the_details_of_a_package_audit_log(
    hub: TestHub, acme: Browser
) -> None:
    log = await acme.get("/packages/acme/ledger?show=audit")
    assert "with key" in log.text
    assert "organization" in (await acme.get("/orgs/acme?show=audit")).text
    mara = await hub.key("mara", "api")
    await mara.publish(package("open"))
    assert "with key" not in (await Browser(hub).get("/packages/open?show=audit")).text


async def test_the_creator_of_an_organization_is_its_administrator(
    hub: TestHub, acme: Browser
) -> None:
    tomas = Browser(hub)
    await tomas.sign_in("tomas", PASSWORD)
    taken = await tomas.send("/orgs", "/orgs", name="acme")
    assert taken.status == 422
    assert "This name is taken." in taken.text
    assert 'value="acme"' in taken.text
    await tomas.send("/orgs", "/orgs", name="forest")
    assert "admin" in (await tomas.get("/orgs/forest?show=members")).text
    assert (await acme.get("/orgs/forest")).status == 404


async def test_the_setup_page_lists_a_limited_number_of_organizations(
    hub: TestHub, acme: Browser, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(setup, "CHOICES_MAX", 1)
    mara = hubs.Person(hub, "mara", None)
    for name in ("birch", "cedar"):
        await hub.organization(name, mara)
    shown = (await acme.get("/setup?repository=cedar")).text
    for name, there in (("acme", True), ("birch", False), ("cedar", True)):
        assert (f'href="/setup?repository={name}"' in shown) is there
    assert ">All organizations<" in shown
    assert (await acme.get("/setup?repository=other")).status == 404
    assert 'href="/setup?repository=birch"' in (await acme.get("/orgs")).text
