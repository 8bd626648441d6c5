"""Email, the admin page and `doctor` report a hub or organization without an administrator."""

from __future__ import annotations

from hexhub.domain.accounts import suspension
from hexhub.domain.core.audit import OPERATOR
from hexhub.monitoring.findings.access import check_administrators
from hexhub.schema import Mail, User
from hexhub.services.accounts import missing_administrators
from tests.hexhub.browser import Browser
from tests.hexhub.hubs import TestHub
from tests.hexhub.monitoring.findings.overview import checked_overview

PASSWORD = "a good password"


async def deprovision(hub: TestHub, name: str) -> None:
    """Somebody is suspended as by the company, which wins over the last administrator."""

    def switch_off(tx):
        suspension.add(tx, OPERATOR, name, "scim", hub.hub.now())

    await hub.hub.store.revoke(switch_off)


async def run_check(hub: TestHub) -> list[tuple[str, str]]:
    """What the leader does every few minutes; all mails so far."""
    await missing_administrators.notify_operators(
        hub.hub.store, "operator@example.org", hub.hub.now()
    )
    with hub.hub.store.view() as view:
        rows = [row for row in view.scan(Mail) if row.template == "without_administrator"]
    return [(row.to, row.values["name"]) for row in rows]


async def test_an_organization_without_an_administrator_is_reported_once(hub: TestHub) -> None:
    await hub.user("boss", admin=True, password=PASSWORD)
    mara, _ = await hub.user("mara"), await hub.user("lena")
    await hub.organization("acme", mara, lena="write")
    assert await run_check(hub) == []
    browser = Browser(hub)
    await browser.sign_in("boss", PASSWORD)
    assert "no active administrator" not in await checked_overview(browser)
    await deprovision(hub, "mara")
    emails = [("boss@example.org", "acme")]
    assert await run_check(hub) == emails
    assert await run_check(hub) == emails
    assert "acme has no active administrator" in await checked_overview(browser)
    await hub.hub.store.transact(suspension.resume, OPERATOR, "mara", hub.hub.now())
    assert await run_check(hub) == emails
    await deprovision(hub, "mara")
    assert await run_check(hub) == emails * 2


async def test_a_hub_without_an_administrator_emails_the_operator(hub: TestHub) -> None:
    assert await run_check(hub) == []  # nobody is there yet
    await hub.user("boss", admin=True)
    await deprovision(hub, "boss")
    assert await run_check(hub) == [("operator@example.org", "this hub")]
    with hub.hub.store.view() as view:
        assert view.get(User, "boss").admin


def test_doctor_suggests_commands_to_restore_an_administrator() -> None:
    assert not list(check_administrators([]))
    rows = [{"name": "this hub", "hub": True}, {"name": "acme", "hub": False}]
    hub, acme = check_administrators(rows)
    assert (hub.level, acme.level) == ("bad", "bad")
    assert (
        hub.fix
        == "hexhub user resume NAME (hexhub sso exempt NAME if SSO blocks it), or hexhub user admin NAME"
    )
    assert acme.fix.endswith("hexhub org member add acme NAME --role admin")
