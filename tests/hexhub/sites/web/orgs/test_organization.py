"""An organization's policy forms and audit log, and reauthentication from forms."""

from __future__ import annotations

import re
from datetime import timedelta
from urllib.parse import unquote

import pytest

from hexhub.domain.core import audit
from hexhub.schema import Policy, PolicyOverride, PolicyRules
from hexhub.sites import web
from tests.hexhub.browser import Browser, Page
from tests.hexhub.hubs import Person, TestHub
from tests.hexhub.services.webhook_delivery.webhook_delivery import added
from tests.support.packages import tarball
from tests.support.receiver import Receiver

PASSWORD = "correct horse battery"
TAB = "/orgs/acme?show=policies"
PUT, DELETE = "/orgs/acme/policies", "/orgs/acme/policies/delete"
STRICT = {
    "policy": "strict",
    "description": "What may be used",
    "hexpm__cooldown": "7d",
    "hexpm__severity": "high",
    "hexpm__retired__security": "on",
    "hexpm__overrides": "allow jason ~> 1.4 and < 1.9.0\nDENY left_pad\n"
    "advisory plug GHSA-1 < 1.9.0 and > 1.0.0 # not reached\nretirement poison deprecated",
}


@pytest.fixture
async def mara(hub: TestHub) -> Person:
    mara = await hub.user("mara", password=PASSWORD)
    await hub.user("tomas", password=PASSWORD)
    await hub.organization("acme", mara, tomas="read")
    return mara


@pytest.fixture
async def browser(hub: TestHub, mara: Person) -> Browser:
    browser = Browser(hub)
    await browser.sign_in("mara", PASSWORD)
    return browser


def policies(hub: TestHub) -> list[Policy]:
    with hub.hub.store.view() as view:
        return list(view.scan(Policy, "acme"))


async def test_a_policy_is_created_signed_changed_and_deleted(
    hub: TestHub, browser: Browser
) -> None:
    response = await browser.send(TAB, PUT, visibility="private", **STRICT)
    assert (response.status, response.location) == (303, TAB)
    (policy,) = policies(hub)
    assert (policy.name, policy.description, policy.visibility) == (
        "strict",
        "What may be used",
        "private",
    )
    assert policy.rules == (
        PolicyRules(
            repository="hexpm",
            advisory_min_severity="high",
            retirement_reasons=("security",),
            cooldown="7d",
            overrides=(
                PolicyOverride(action="allow", package="jason", requirement="~> 1.4 and < 1.9.0"),
                PolicyOverride(action="deny", package="left_pad"),
                PolicyOverride(
                    action="advisory",
                    package="plug",
                    advisory_id="GHSA-1",
                    requirement="< 1.9.0 and > 1.0.0",
                    comment="not reached",
                ),
                PolicyOverride(
                    action="retirement", package="poison", retirement_reason="deprecated"
                ),
            ),
        ),
        PolicyRules(repository="acme"),
    )
    page = await browser.get(TAB)
    assert "mix hex.config policy acme/strict" in page.text
    page = await browser.get(f"{TAB}&policy=strict")
    assert "allow jason ~&gt; 1.4 and &lt; 1.9.0\ndeny left_pad\nadvisory plug GHSA-1" in page.text
    await browser.submit(page, PUT, visibility="public", hexpm__cooldown="2w")
    (policy,) = policies(hub)
    assert (policy.visibility, [each.repository for each in policy.rules]) == ("public", ["hexpm"])
    assert (await hub.nobody.get("/repos/acme/policies/strict")).status == 200
    await browser.send(TAB, DELETE)
    assert policies(hub) == []


async def test_the_policy_form_shows_errors_and_retains_input(
    hub: TestHub, browser: Browser
) -> None:
    for invalid, message in (
        ({"policy": "no"}, 'id="policy-wrong"'),
        ({"hexpm__cooldown": "soon"}, "cooldown: must be 0, or a number and d, w or mo"),
        ({"hexpm__overrides": "jason"}, "exceptions: each line needs an action, a package"),
        ({"hexpm__overrides": "allow jason nonsense"}, "exceptions: requirement: is invalid"),
        ({"visibility": "secret"}, "visibility: must be one of private, public"),
    ):
        page = await browser.send(TAB, PUT, **{"visibility": "private", **STRICT, **invalid})
        assert page.status == 422
        assert message in page.text.lower()
        assert 'value="What may be used"' in page.text
    assert policies(hub) == []


async def test_members_read_policies_and_change_none(hub: TestHub, browser: Browser) -> None:
    await browser.send(TAB, PUT, visibility="private", **STRICT)
    tomas = Browser(hub)
    await tomas.sign_in("tomas", PASSWORD)
    page = await tomas.get(TAB)
    assert "strict" in page.text
    assert not [form for form in page.forms() if "policies" in form.action]
    csrf = (await tomas.get("/dashboard/keys")).form("/dashboard/keys").fields["csrf"]
    assert (await tomas.post(DELETE, {"csrf": csrf, "policy": "strict"})).status == 403
    assert (await tomas.post(PUT, {"csrf": csrf, "policy": "other"})).status == 403
    assert len(policies(hub)) == 1


def log(page: Page) -> str:
    """What a page has below its tabs: above them a package names its versions."""
    return page.text.rpartition('class="tabs"')[2].partition("<aside")[0]


async def test_the_organization_audit_log_is_paginated(
    hub: TestHub, mara: Person, browser: Browser, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(audit, "PER_PAGE", 2)
    for version in ("1.0.0", "1.1.0", "1.2.0"):
        await mara.publish(tarball("ledger", version, {"a": b"a"}), repository="acme")
    for tab in ("/packages/acme/ledger?show=audit", "/orgs/acme?show=audit", "/dashboard/audit?x"):
        first = await browser.get(tab)
        assert "1.2.0" in log(first)
        assert "1.0.0" not in log(first)
        assert 'rel="prev"' not in first.text
        older = re.search(r'href="([^"]+)" rel="next"', first.text)
        assert older
        second = await browser.get(older[1].replace("&amp;", "&"))
        assert "1.0.0" in log(second)
        assert 'rel="prev"' in second.text
        last = await browser.get(f"{tab}&page=500")
        assert 'rel="next"' not in last.text
        for nonsense in ("-1", "x", "9" * 40, "٣", "0"):
            assert (await browser.get(f"{tab}&page={nonsense}")).status == 200


@pytest.mark.extended
async def test_reauthentication_from_any_form_returns_to_an_existing_page(
    hub: TestHub, mara: Person, browser: Browser
) -> None:
    """Most addresses of forms are no pages: one goes on to the page of the form."""
    await mara.publish(tarball("ledger", "1.0.0", {"a": b"a"}), repository="acme")
    csrf = (await browser.get("/dashboard/keys")).form("/dashboard/keys").fields["csrf"]
    hub.clock.ahead = timedelta(hours=2)
    hook = await added(hub, Receiver("https://example.org/in"))
    values = {"repository": "acme", "name": "acme", "action": "remove", "who": "tomas"}
    values["version"] = "1.0.0"
    values["id"] = hook.id
    request_count = 0
    for route in web.routes():
        if route.method != "POST" or "password lately" not in route.allow.name:
            continue
        if route.pattern.startswith("/admin"):
            continue
        path = re.sub(r"\{(\w+)\}", lambda part: values[part[1]], route.pattern)
        path = re.sub("^/(manage|follow)/acme/acme", r"/\1/acme/ledger", path)
        sent = await browser.post(path, {"csrf": csrf})
        assert sent.location.startswith("/login/confirm?return=")
        await browser.send(sent.location, "/login/confirm", password=PASSWORD)
        landed = await browser.open(unquote(sent.location.partition("return=")[2]))
        # That of a client is one only with its query, that of a provider only where there is one,
        # that of a release only while it waits for its approval.
        alone = path == "/oauth/authorize" or "/sso/" in path or path.startswith("/staged/")
        assert landed.status == 200 or alone, path
        request_count += 1
        hub.clock.ahead += timedelta(hours=2)
    assert request_count >= 15
