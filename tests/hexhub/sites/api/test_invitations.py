"""Creating, emailing and withdrawing invitations through the API."""

from __future__ import annotations

from pathlib import Path
from urllib.parse import urlsplit

import pytest

from hexhub.domain.accounts import invitations
from hexhub.schema import Mail
from tests.hexhub import hubs
from tests.hexhub.hubs import Person, TestHub

PATH = "/api/orgs/acme/invitations"


@pytest.fixture
async def mara(hub: TestHub) -> Person:
    mara = await hub.user("mara")
    await hub.organization("acme", mara)
    return mara


async def test_an_administrator_creates_and_withdraws_an_invitation(
    hub: TestHub, mara: Person
) -> None:
    created = await mara.post(PATH, {"email": "nia@example.org", "role": "write"})
    assert created.status == 201
    link = urlsplit(created.value["link"])
    assert link.path == "/invitation"
    (shown,) = (await mara.get(PATH)).value
    assert (shown["email"], shown["role"], shown["mailed"]) == ("nia@example.org", "write", False)
    assert "link" not in shown
    assert (await mara.delete(f"{PATH}/nia@example.org")).status == 204
    assert (await mara.delete(f"{PATH}/nia@example.org")).status == 404


async def test_an_invalid_or_unauthorized_invitation_is_rejected(
    hub: TestHub, mara: Person
) -> None:
    assert list((await mara.post(PATH, {"email": "nobody"})).errors) == ["email"]
    assert list((await mara.post(PATH, {"email": ["x"]})).errors) == ["email"]
    assert list((await mara.post(PATH, {"email": "mara@example.org"})).errors) == ["email"]
    assert list((await mara.post(PATH, {"email": "a@b.org", "role": "king"})).errors) == ["role"]
    tomas = await hub.user("tomas")
    assert (await tomas.post(PATH, {"email": "a@b.org"})).status == 404


async def test_an_emailed_invitation_link_is_omitted_from_the_response(tmp_path: Path) -> None:
    async with hubs.running(tmp_path, smtp_url="smtp://127.0.0.1:1") as hub:
        mara = await hub.user("mara")
        await hub.organization("acme", mara)
        response = await mara.post(PATH, {"email": "Nia@example.org"})
        assert "link" not in response.value
        with hub.hub.store.view() as view:
            (mail,) = [each for each in view.scan(Mail) if each.template == "invitation"]
        assert mail.to == "nia@example.org"
        assert "/invitation?key=" in mail.values["link"]


async def test_expired_invitations_do_not_count_toward_the_limit(hub, mara, monkeypatch):
    monkeypatch.setattr(invitations, "INVITATIONS_MAX", 1)
    assert (await mara.post(PATH, {"email": "a@example.org"})).status == 201
    assert (await mara.post(PATH, {"email": "b@example.org"})).status == 422
    hub.clock.ahead = invitations.LIFETIME + hub.minute
    assert (await mara.post(PATH, {"email": "b@example.org"})).status == 201


async def test_a_promotion_does_not_restore_invitations(hub: TestHub, mara: Person) -> None:
    olaf = await hub.user("olaf")
    await mara.post("/api/orgs/acme/members", {"name": "olaf", "role": "admin"})
    for sender, email in ((mara, "kim@example.org"), (olaf, "nina@example.org")):
        assert (await sender.post(PATH, {"email": email, "role": "admin"})).status == 201

    for role in ("read", "admin"):
        assert (await mara.post("/api/orgs/acme/members/olaf", {"role": role})).status == 200
        assert [row["email"] for row in (await mara.get(PATH)).value] == ["kim@example.org"]
