"""CI jobs that may publish packages which do not exist yet, on the page of their organization."""

from __future__ import annotations

import re

import pytest

from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.trusted_publishing import issuers
from tests.hexhub.browser import Browser
from tests.hexhub.hubs import Person, TestHub
from tests.hexhub.packages import package
from tests.support.issuer import issuing

PASSWORD = "a good password"
PAGE = "/orgs/acme/publishers"
JOB = {"issuer": "github", "sources": "acme/core", "workflow": "publish.yml"}


@pytest.fixture
async def acme(hub: TestHub) -> Browser:
    mara = await hub.user("mara", password=PASSWORD)
    await hub.user("tomas", password=PASSWORD)
    await hub.organization("acme", mara, tomas="write")
    await mara.publish(package("ledger"), repository="acme")
    browser = Browser(hub)
    await browser.sign_in("mara", PASSWORD)
    return browser


async def test_a_publisher_of_a_new_package_is_listed_until_it_is_removed(acme: Browser) -> None:
    assert PAGE in (await acme.get("/orgs/acme")).text
    added = await acme.send(PAGE, PAGE, package="core", **JOB)
    assert (added.status, added.location) == (303, PAGE)
    shown = await acme.get(PAGE)
    for value in ("core", "acme/core", "publish.yml"):
        assert re.search(f"> ?{value}", shown.text)
    (form,) = (each for each in shown.forms() if each.fields.get("act") == "remove")
    assert (await acme.post(PAGE, form.fields)).status == 303
    assert "publish.yml<" not in (await acme.get(PAGE)).text


async def test_a_package_that_exists_has_its_publishers_on_its_own_page(acme: Browser) -> None:
    added = await acme.send(PAGE, PAGE, package="ledger", **JOB)
    assert added.location == "/packages/acme/ledger?show=manage"
    assert "publish.yml" in (await acme.get(added.location)).text
    assert "publish.yml<" not in (await acme.get(PAGE)).text


@pytest.mark.extended
@pytest.mark.parametrize(
    ("invalid", "field"),
    [
        ({"package": "No Name"}, "package"),
        ({"sources": ""}, "sources"),
        ({"issuer": "nowhere"}, "issuer"),
        ({"workflow": "x" * 2000}, "workflow"),
    ],
)
async def test_a_publisher_form_error_appears_at_its_field(
    acme: Browser, invalid: dict[str, str], field: str
) -> None:
    response = await acme.send(PAGE, PAGE, **({"package": "core"} | JOB | invalid))
    assert response.status == 422
    assert f'id="{field}-wrong" role="alert"' in response.text


async def test_only_administrators_see_and_change_it(hub: TestHub, acme: Browser) -> None:
    tomas = Browser(hub)
    await tomas.sign_in("tomas", PASSWORD)
    assert (await tomas.get(PAGE)).status == 403
    assert PAGE not in (await tomas.get("/orgs/acme")).text
    token = (await tomas.get("/dashboard/keys")).form("/dashboard/keys").fields["csrf"]
    assert (await tomas.post(PAGE, {"csrf": token, "package": "core", **JOB})).status == 403


async def test_the_first_publish_creates_the_package_and_logs_its_provenance(
    hub: TestHub, acme: Browser
) -> None:
    async with issuing() as issuer:
        await hub.hub.store.transact(
            issuers.add, OPERATOR, "ci", issuer.url, "github", hub.hub.now()
        )
        await acme.send(PAGE, PAGE, package="core", **(JOB | {"issuer": "ci"}))
        token = issuer.sign(
            hub.hub.url,
            repository="acme/core",
            sha="3f2c1a9e5b",
            workflow_ref="acme/core/.github/workflows/publish.yml@refs/tags/v1.0.0",
        )
        response = await hub.nobody.post("/api/trusted-publishing/token", {"jwt": token})
    job = Person(hub, None, response.value["token"])
    assert (await job.publish(package("core"), repository="acme")).status == 201
    assert "publish.yml<" not in (await acme.get(PAGE)).text
    built = "Built from acme/core at 3f2c1a9 by publish.yml"
    for page in ("/orgs/acme?show=audit", "/packages/acme/core?show=audit"):
        assert built in (await acme.get(page)).text


async def test_administrators_see_and_revoke_the_fetch_access_of_other_publishers(hub, acme):
    tomas = await hub.key("tomas", "api")
    await tomas.publish(package("side"))
    body = {"issuer": "github", "claims": {"repository": "tomas/side"}, "repositories": ["acme"]}
    assert (await tomas.post("/api/packages/side/publishers", body)).status == 201
    shown = await acme.get(PAGE)
    assert all(each in shown.text for each in ("hexpm/side", "tomas/side", ">tomas<", "Active"))
    (form,) = (each for each in shown.forms() if each.fields.get("act") == "revoke")

    await (member := Browser(hub)).sign_in("tomas", PASSWORD)
    target = {name: form.fields[name] for name in ("act", "repository", "package", "id")}
    assert (
        await member.post(PAGE, (await member.get("/orgs")).forms()[0].fields | target)
    ).status in (403, 404)
    assert "tomas/side" in (await acme.get(PAGE)).text

    assert (await acme.post(PAGE, form.fields)).status == 303
    assert "tomas/side" not in (await acme.get(PAGE)).text
    (row,) = (await tomas.get("/api/packages/side/publishers")).value
    assert row["grantors"] == {"acme": "none"}
    assert (
        b"publisher.revoke"
        in (await (await hub.key("mara", "api")).get("/api/orgs/acme/audit-logs")).body
    )
