"""A bare name and `acme/NAME` find a package in every search, for those who can read it."""

import re

import pytest

from tests.hexhub.browser import Browser
from tests.hexhub.packages import package
from tests.support.locks import mix_lock
from tests.support.packages import Requirement

PASSWORD = "a good password"


@pytest.fixture
async def mara(hub):
    mara = await hub.user("mara", password=PASSWORD, admin=True)
    await hub.organization("acme", mara)
    await hub.organization("other", mara)
    needs = {"invoices": Requirement("~> 1.0", repository="acme")}
    for repository, body in (
        ("acme", package("invoices")),
        ("acme", package("invoices", "1.1.0")),
        ("acme", package("storefront", requirements=needs)),
        ("other", package("invoices", "3.0.0")),
        ("other", package("invoices", "3.1.0")),
        (None, package("jsonapi", description="A JSON:API client")),
    ):
        assert (await mara.publish(body, repository=repository)).status == 201
    return mara


async def signed_in(hub, name):
    browser = Browser(hub)
    await browser.sign_in(name, PASSWORD)
    return browser


async def found(person, search):
    listed = (await person.get(f"/api/packages?search={search}")).value
    return {f"{each['repository']}/{each['name']}" for each in listed}


async def test_filters_take_bare_names_and_organizations_in_any_case(hub, mara):
    stranger = await hub.user("sam")
    for search, expected in {
        "depends:invoices": {"acme/storefront"},
        "depends:acme/invoices": {"acme/storefront"},
        "depends:acme:invoices": {"acme/storefront"},
        "Depends:Acme/Invoices": {"acme/storefront"},
        "depends:hexpm/invoices": set(),
        "owner:Acme": {"acme/invoices", "acme/storefront"},
        "name:Invoices repository:Acme build_tool:Rebar3": {"acme/invoices"},
    }.items():
        assert await found(mara, search) == expected, search
        assert await found(stranger, search) == set(), search


async def test_an_unknown_filter_is_a_search_term(hub, mara):
    assert await found(mara, "JSON:API") == {"hexpm/jsonapi"}
    assert "ignored" not in (await Browser(hub).get("/packages?search=JSON:API")).text
    assert "ignored" in (await Browser(hub).get("/packages?search=updated_after:soon")).text


async def test_a_bare_name_finds_the_projects_of_every_readable_repository(hub, mara):
    projects = "/orgs/acme/projects"
    for project, locked in (
        ("shop", {"acme/invoices": "1.0.0"}),
        ("blog", {"acme/invoices": "1.1.0"}),
        ("wiki", {"other/invoices": "3.0.0"}),
    ):
        response = await mara.put(f"/api{projects}/{project}/lock", data=mix_lock(locked))
        assert response.status == 200
    sam = await hub.user("sam", password=PASSWORD)
    added = await mara.post("/api/orgs/acme/members", {"name": "sam", "role": "read"})
    assert added.status in (200, 201)

    async def latest(person, query):
        listed = (await person.get(f"/api{projects}?package={query}")).value
        return {each["project"]: each["latest_version"] for each in listed}

    own = {"shop": "1.1.0", "blog": "1.1.0"}
    assert await latest(mara, "invoices") == own | {"wiki": "3.1.0"}
    assert await latest(mara, "Acme/Invoices") == await latest(sam, "invoices") == own
    assert await latest(sam, "invoices&outdated=true") == {"shop": "1.1.0"}
    assert await latest(sam, "other/invoices") == {"wiki": None}
    browser = await signed_in(hub, "sam")
    assert "2 branches" in (await browser.get("/projects?package=invoices")).text
    for path in (f"{projects}/wiki", f"/api{projects}/wiki"):
        text = (
            (await sam.get(path)).body.decode() if "api" in path else (await browser.get(path)).text
        )
        assert ("3.0.0" in text, "3.1.0" in text) == (True, False)


async def test_the_audit_log_takes_bare_and_qualified_names(hub, mara):
    browser = await signed_in(hub, "mara")
    for text, expected in {
        "invoices": {"acme/invoices", "other/invoices"},
        "Acme/invoices": {"acme/invoices"},
        "hexpm/jsonapi": {"jsonapi"},
    }.items():
        rows = (await browser.get(f"/admin/audit?q={text}&export=jsonl")).text
        assert set(re.findall(r'"target":"(\S+) ', rows)) == expected
