"""A list's description, retirement and documentation belong to the version that it names."""

import json
import re

import pytest

from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.rules import release_rules
from tests.hexhub.browser import Browser
from tests.hexhub.packages import docs, package

PASSWORD = "a good password"
RELEASES = "/api/packages/pine/releases"


@pytest.fixture
async def mara(hub):
    """Only 1.0.0 has documentation."""
    mara = await hub.user("mara", password=PASSWORD)
    for version, text in (("1.0.0", "Oldest"), ("2.0.0", "Stable"), ("2.1.0-rc.1", "Candidate")):
        assert (await mara.publish(package("pine", version, description=text))).status == 201
    assert (await mara.post(f"{RELEASES}/1.0.0/docs", data=docs())).status == 201
    return mara


async def text_of(hub, path):
    return " ".join(re.sub(r"<[^>]*>", " ", (await Browser(hub).get(path)).text).split())


async def retire(mara, version):
    why = {"reason": "invalid", "message": "broken"}
    assert (await mara.post(f"{RELEASES}/{version}/retire", why)).status == 204


async def test_lists_show_the_description_of_the_version_that_they_name(hub, mara):
    for path, expected in {
        "/packages": "Stable",
        "/packages?search=stable": "Stable",
        "/users/mara": "Stable",
        "/": "Candidate",
        "/docs": "Oldest",
    }.items():
        shown = re.findall("Oldest|Stable|Candidate", await text_of(hub, path))
        assert set(shown) == {expected}, path
    assert (await mara.get("/api/packages/pine")).value["meta"]["description"] == "Stable"


async def test_a_list_describes_the_installable_version_if_the_latest_is_blocked(hub, mara):
    await hub.organization("acme", mara)
    for version, text in (("1.0.0", "Installable"), ("2.0.0", "Denied")):
        await mara.publish(package("core", version, description=text), repository="acme")
    rule = release_rules.parse_rule("deny core == 2.0.0", hub.hub.now(), "acme")
    await hub.hub.store.transact(release_rules.add, OPERATOR, rule)
    browser = Browser(hub)
    await browser.sign_in("mara", PASSWORD)
    for path in ("/packages", "/orgs/acme", "/search.json?q=core"):
        shown = re.findall("Installable|Denied", (await browser.get(path)).text)
        assert set(shown) == {"Installable"}, path


@pytest.mark.parametrize(
    ("version", "marked"), [("1.0.0", "/docs"), ("2.0.0", "/packages"), ("2.1.0-rc.1", "/")]
)
async def test_lists_mark_the_retired_version_that_they_name(hub, mara, version, marked):
    await retire(mara, version)
    for path in ("/docs", "/packages", "/"):
        assert ("retired" in await text_of(hub, path)) == (path == marked), path


async def test_a_retired_latest_version_is_not_recommended_without_its_mark(hub, mara):
    await retire(mara, "2.0.0")
    suggested = json.loads((await hub.nobody.get("/search.json?q=pine")).body)
    assert suggested[0]["kind"] == "2.0.0 (retired)"
    assert "latest stable version, but is retired" in await text_of(hub, "/packages/pine/1.0.0")


async def test_a_link_to_the_documentation_of_another_version_names_it(hub, mara):
    assert "Documentation for 1.0.0" in await text_of(hub, "/packages/pine")
    assert "Documentation for" not in await text_of(hub, "/packages/pine/1.0.0")
    assert "Docs for 1.0.0" in await text_of(hub, "/packages")
    assert "pine 1.0.0" in await text_of(hub, "/docs")
