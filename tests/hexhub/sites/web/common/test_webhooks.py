"""Creating, testing and redelivering webhooks in the web UI."""

from __future__ import annotations

import pytest

from hexhub.schema import Delivery, Hook
from tests.hexhub.browser import Browser
from tests.hexhub.hubs import TestHub
from tests.hexhub.services.webhook_delivery.webhook_delivery import sending
from tests.support.polling import eventually
from tests.support.receiver import receiver

PASSWORD = "correct horse battery"
SLACK = "https://hooks.slack.com/services/T000/B000/abcdefghx7Qf"


@pytest.fixture
async def hub_with_users(hub: TestHub) -> TestHub:
    await hub.user("root", password=PASSWORD, admin=True)
    mara = await hub.user("mara", password=PASSWORD)
    await hub.user("tomas", password=PASSWORD)
    await hub.organization("acme", mara, tomas="write")
    return hub


@pytest.mark.extended
@pytest.mark.parametrize(
    ("who", "base"), [("mara", "/orgs/acme/webhooks"), ("root", "/admin/webhooks")]
)
async def test_the_form_creates_and_validates_a_chat_webhook(
    hub_with_users: TestHub, who: str, base: str
) -> None:
    hub = hub_with_users
    browser = Browser(hub)
    await browser.sign_in(who, PASSWORD)
    added = await browser.send(base, base, url=SLACK, which="some")
    assert added.status == 200, added.text
    assert "hooks.slack.com/…x7Qf added" in added.text
    assert "abcdefgh" not in added.text

    with hub.hub.store.view() as view:
        (row,) = view.scan(Hook)
    assert (row.format, row.events) == ("slack", ("release.*", "docs.*", "package.*"))
    one = f"{base}/{row.id}"
    assert row.address in (await browser.get(base)).text
    assert (await browser.send(one, one, act="test")).location == one
    assert "hook.test" in (await browser.get(one)).text
    await browser.send(one, one, act="off")
    assert "disabled manually" in (await browser.get(one)).text
    await browser.send(one, one, act="on")
    assert (await browser.send(one, one, act="remove")).location == base
    assert (await browser.get(one)).status == 404

    typed = {"url": "ftp://x", "format": "teams", "which": "some", "event:key.*": "on"}
    rejected = await browser.send(base, base, "event:docs.*", **typed)
    assert rejected.status == 422
    for retained in ('"teams" selected', 'name="event:key.*" checked'):
        assert retained in rejected.text
    assert 'value="ftp://x"' not in rejected.text  # the URL is a secret
    assert 'name="event:docs.*" checked' not in rejected.text


async def test_a_delivery_shows_the_escaped_response_and_can_be_resent(
    hub_with_users: TestHub,
) -> None:
    hub, base = hub_with_users, "/admin/webhooks"
    browser = Browser(hub)
    await browser.sign_in("root", PASSWORD)
    async with receiver() as inbox, sending(hub):
        inbox.says = "<script>alert(1)</script>"
        created = await browser.send(base, base, url=inbox.url, which="some")
        assert "whsec_" in created.text
        with hub.hub.store.view() as view:
            (row,) = view.scan(Hook)
        one = f"{base}/{row.id}"
        await browser.send(one, one, act="test")

        def tried() -> Delivery | None:
            with hub.hub.store.view() as view:
                return next((each for each in view.scan(Delivery) if each.attempts), None)

        await eventually(lambda: tried() is not None)
        page = (await browser.get(one)).text
        assert "&lt;script&gt;alert(1)" in page
        assert "<script>alert" not in page
        sent = tried()
        assert sent is not None
        assert (await browser.send(one, one, act="again", delivery=sent.id)).status == 303
        first, second = await inbox.until(2)
        assert first.id == second.id


async def test_non_administrators_cannot_open_webhook_pages(hub_with_users: TestHub) -> None:
    browser = Browser(hub_with_users)
    await browser.sign_in("tomas", PASSWORD)
    assert (await browser.get("/orgs/acme/webhooks")).status == 403
    assert (await browser.get("/admin/webhooks")).status == 404
