"""The package management page, which only owners can use."""

from __future__ import annotations

import pytest

from hexhub.schema import Owner, Release
from tests.hexhub.browser import Browser
from tests.hexhub.hubs import TestHub
from tests.hexhub.packages import package

PASSWORD = "a good password"
PAGE = "/packages/pine?show=manage"
BASE = "/manage/hexpm/pine"


@pytest.fixture
async def owner(hub: TestHub) -> Browser:
    mara = await hub.user("mara", password=PASSWORD)
    await hub.user("tomas", password=PASSWORD)
    for version in ("1.0.0", "1.1.0"):
        await mara.publish(package("pine", version))
    browser = Browser(hub)
    await browser.sign_in("mara", PASSWORD)
    return browser


def release(hub: TestHub) -> Release:
    with hub.hub.store.view() as view:
        found = view.get(Release, "hexpm", "pine", "1.0.0")
    assert found is not None
    return found


async def test_a_release_is_retired_and_unretired(hub: TestHub, owner: Browser) -> None:
    form = {"version": "1.0.0", "reason": "security", "message": "Update to 1.1.0"}
    assert (await owner.send(PAGE, f"{BASE}/retire", **form)).status == 303
    assert release(hub).retirement is not None
    assert "Update to 1.1.0" in (await owner.get("/packages/pine/1.0.0")).text
    await owner.send(PAGE, f"{BASE}/unretire")
    assert release(hub).retirement is None


async def test_an_owner_retires_the_whole_package(hub: TestHub, owner: Browser) -> None:
    page = await owner.get(PAGE)
    assert "/help/manual/publishing#pull-a-bad-release" in page.text
    assert 'value="all"' in page.text
    tomas = Browser(hub)
    await tomas.sign_in("tomas", PASSWORD)
    form = {"version": "all", "reason": "deprecated", "message": "Use fir"}
    fields = (await tomas.get("/")).form("/logout").fields | form
    assert (await tomas.post(f"{BASE}/retire", fields)).status in (403, 404)
    assert release(hub).retirement is None

    await owner.send(PAGE, f"{BASE}/retire", version="1.0.0", reason="security", message="Leaks")
    question = await owner.send(PAGE, f"{BASE}/retire", **form)
    assert (await owner.submit(question, f"{BASE}/retire")).status == 303

    with hub.hub.store.view() as view:
        reasons = [each.retirement.reason for each in view.scan(Release, "hexpm", "pine")]
    assert reasons == ["security", "deprecated"]


async def test_the_manage_page_shows_validation_errors(owner: Browser) -> None:
    form = {"version": "1.0.0", "reason": "none", "message": "x"}
    response = await owner.send(PAGE, f"{BASE}/retire", **form)
    assert response.status == 422
    assert 'id="reason-wrong" role="alert"' in response.text
    assert f"{BASE}/disown" not in [form.action for form in response.forms()]
    last = await owner.post(f"{BASE}/disown", response.form("/logout").fields | {"who": "mara"})
    assert last.status == 422
    assert "A package needs an owner." in last.text


async def test_a_publisher_form_error_appears_at_its_field(owner: Browser) -> None:
    form = {"issuer": "github", "workflow": "x" * 2000, "sources": "mara/pine"}
    response = await owner.send(PAGE, f"{BASE}/publisher", **form)
    assert response.status == 422
    assert 'id="workflow-wrong" role="alert"' in response.text
    assert 'value="mara/pine"' in response.text
    unknown = await owner.send(PAGE, f"{BASE}/publisher", **form | {"issuer": "nowhere"})
    assert unknown.status == 422
    assert 'id="issuer-wrong" role="alert"' in unknown.text


async def test_owners_are_added_and_removed(hub: TestHub, owner: Browser) -> None:
    def names() -> set[str]:
        with hub.hub.store.view() as view:
            return {row.username for row in view.scan(Owner, "hexpm", "pine")}

    await owner.send(PAGE, f"{BASE}/owner", who="tomas", level="maintainer")
    assert names() == {"mara", "tomas"}
    await owner.send(PAGE, f"{BASE}/disown", who="tomas")
    assert names() == {"mara"}


async def test_non_owners_cannot_view_or_submit_management_forms(
    hub: TestHub, owner: Browser
) -> None:
    tomas = Browser(hub)
    await tomas.sign_in("tomas", PASSWORD)
    assert (await tomas.get(PAGE)).status == 404
    token = (await tomas.get("/dashboard/keys")).form("/dashboard/keys").fields["csrf"]
    fields = {"csrf": token, "version": "1.0.0", "reason": "other", "who": "tomas"}
    for act in ("retire", "unretire", "owner", "disown"):
        assert (await tomas.post(f"{BASE}/{act}", fields)).status in (403, 404), act
        assert (await owner.post(f"{BASE}/{act}", {"who": "tomas"})).status == 403, act
    assert release(hub).retirement is None


async def test_a_trusted_publisher_is_added_and_removed(hub: TestHub, owner: Browser) -> None:
    form = {"issuer": "github", "sources": "mara/pine", "workflow": "publish.yml"}
    assert (await owner.send(PAGE, f"{BASE}/publisher", **form)).status == 303
    assert "mara/pine" in (await owner.get(PAGE)).text
    assert (await owner.send(PAGE, f"{BASE}/trusted-only", only="yes")).status == 303
    assert "Allow owners to publish" in (await owner.get(PAGE)).text
    warning = await owner.send(PAGE, f"{BASE}/unpublisher")
    assert (await owner.submit(warning, f"{BASE}/unpublisher")).status == 303
    assert "mara/pine" not in (await owner.get(PAGE)).text
    response = await owner.send(PAGE, f"{BASE}/publisher", issuer="github", sources="")
    assert response.status == 422
    await owner.send(PAGE, f"{BASE}/publisher", issuer="github", sources="a/b", branch=" main ")
    assert "refs/heads/main" in (await owner.get(PAGE)).text
    for name in ("release/*", "main, next", "refs/tags/v1"):
        sent = await owner.send(
            PAGE, f"{BASE}/publisher", issuer="github", sources="a/b", branch=name
        )
        assert (sent.status, "one branch" in sent.text) == (422, True)
