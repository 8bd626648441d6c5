"""The content and visibility of each package tab."""

from __future__ import annotations

import re

import pytest

from hexhub.domain.catalog import advisories
from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.lifecycle import package_moves
from hexhub.formats.advisories import osv
from tests.hexhub.browser import Browser
from tests.hexhub.formats.advisories.osv_records import advisory
from tests.hexhub.hubs import Person, TestHub
from tests.support.packages import Requirement, tarball

PASSWORD = "a good password"
CHANGELOG = b"# Changelog\n\n## 1.2.0\n\n* Warmer `acorns`\n\n## 1.0.0\n\n* First\n"
TABS = (
    "readme",
    "changelog",
    "versions",
    "dependencies",
    "dependants",
    "files",
    "advisories",
    "audit",
)
NEEDS = {"acorn": Requirement("~> 1.0")}


def words(text: str) -> str:
    """The text of a page's main part."""
    return " ".join(re.sub("<[^>]*>", " ", text.partition("<main")[2]).split())


@pytest.fixture
async def mara(hub: TestHub) -> Person:
    return await hub.user("mara", password=PASSWORD)


@pytest.fixture
async def acorn(hub: TestHub, mara: Person) -> TestHub:
    """A package that a public one and a private one require."""
    files = {"README.md": b"# Acorn", "lib/acorn.ex": b"a", "lib/acorn/tree.ex": b"b"}
    await hub.user("tomas", password=PASSWORD)
    await hub.user("eve", password=PASSWORD)
    await hub.organization("acme", mara, tomas="read")
    for version in ("1.0.0", "1.2.0"):
        archive_bytes = tarball("acorn", version, files | {"CHANGELOG.md": CHANGELOG})
        assert (await mara.publish(archive_bytes)).status == 201
    oak = tarball("oak", "1.0.0", {"a": b"a"}, requirements=NEEDS, description="A tree")
    assert (await mara.publish(oak)).status == 201
    vault = tarball("vault", "1.0.0", files | {"CHANGES": b"1.0.0\n\nsecret"}, requirements=NEEDS)
    assert (await mara.publish(vault, repository="acme")).status == 201
    return hub


async def reader(hub: TestHub, name: str) -> Browser:
    browser = Browser(hub)
    await browser.sign_in(name, PASSWORD)
    return browser


async def test_no_tab_reveals_private_packages_to_non_members(acorn: TestHub) -> None:
    tomas, eve, nobody = await reader(acorn, "tomas"), await reader(acorn, "eve"), Browser(acorn)
    for tab in TABS:
        for path in (f"/packages/acme/vault?show={tab}", f"/packages/acme/vault/1.0.0?show={tab}"):
            assert (await tomas.get(path)).status == 200, path
            for stranger in (eve, nobody):
                assert (await stranger.get(path)).status == 404, path
        for stranger in (eve, nobody):
            page = await stranger.get(f"/packages/acorn?show={tab}")
            assert page.status == 200
            assert "vault" not in page.text
            assert "acme" not in page.text
            assert re.search(r'Dependents <span class="count">1<', page.text)
    member = await tomas.get("/packages/acorn?show=dependants")
    assert 'href="/packages/acme/vault"' in member.text
    assert re.search(r'Dependents <span class="count">2<', member.text)


async def test_dependents_show_their_description_and_requirement(acorn: TestHub) -> None:
    page = words((await Browser(acorn).get("/packages/acorn?show=dependants")).text)
    assert "oak ~&gt; 1.0 A tree" in page


async def test_another_version_keeps_the_open_tab(acorn: TestHub) -> None:
    browser = Browser(acorn)
    for tab, beyond in (("changelog", "?show=changelog"), ("readme", ""), ("files", "/files")):
        page = (await browser.get(f"/packages/acorn/1.2.0?show={tab}")).text
        assert f'href="/packages/acorn/1.0.0{beyond}"' in page


async def test_the_changelog_tab_shows_the_changelog_or_an_empty_state(
    acorn: TestHub,
) -> None:
    browser = Browser(acorn)
    page = words((await browser.get("/packages/acorn?show=changelog")).text)
    assert "Warmer acorns" in page
    assert "First" in page
    diff = words((await browser.get("/diff/acorn/1.0.0..1.2.0")).text)
    assert "No file changes" in diff
    await acorn.hub.search.packages.refresh(acorn.hub.now().date())
    assert "No changelog" in words((await browser.get("/packages/oak?show=changelog")).text)


async def test_versions_have_downloads_and_checksums(acorn: TestHub) -> None:
    await acorn.nobody.get("/tarballs/acorn-1.0.0.tar")
    await acorn.hub.counters.flush()
    page = (await Browser(acorn).get("/packages/acorn?show=versions")).text
    assert re.findall(r'data-label="Downloads">(\d+)<', page) == ["0", "1"]
    assert len(re.findall(r'<code class="hash">[0-9a-f]{64}<', page)) == 2


async def test_the_activity_tab_summarizes_events_and_hides_private_details(
    acorn: TestHub, mara: Person
) -> None:
    retired = {"reason": "security", "message": "Update <now>"}
    await mara.post("/api/packages/acorn/releases/1.0.0/retire", retired)
    await mara.put("/api/packages/acorn/owners/tomas")
    managers = words((await (await reader(acorn, "mara")).get("/packages/acorn?show=audit")).text)
    assert "mara published acorn 1.2.0 with key test" in managers
    assert "mara made tomas an owner of acorn" in managers
    assert "127.0.0.1" in managers
    others = words((await Browser(acorn).get("/packages/acorn?show=audit")).text)
    assert "mara published acorn 1.2.0" in others
    assert "mara retired acorn 1.0.0 (security: Update &lt;now&gt;)" in others
    for hidden in ("with key", "127.0.0.1", "an owner"):
        assert hidden not in others


async def test_private_activity_stays_hidden_after_a_move_to_public(acorn: TestHub) -> None:
    await acorn.hub.store.transact(
        package_moves.move, OPERATOR, "acme", "vault", "hexpm", acorn.hub.now()
    )
    page = await Browser(acorn).get("/packages/vault?show=audit")
    assert page.status == 200
    assert "acme" not in page.text
    assert "No activity yet" in page.text


async def test_every_advisory_names_affected_and_fixed_versions(acorn: TestHub) -> None:
    entry = osv.read(advisory(summary="Tags <leak>"))
    await acorn.hub.store.transact(advisories.put, OPERATOR, [entry], acorn.hub.now())
    page = words((await Browser(acorn).get("/packages/acorn?show=advisories")).text)
    assert "high 7.5 Tags &lt;leak&gt;" in page
    assert "Affected &lt; 1.2.0" in page
    assert "Fixed in 1.2.0" in page
    assert "CVE-2026-0001" in page
    assert "includes 1.0.0" not in page
    old = words((await Browser(acorn).get("/packages/acorn/1.0.0?show=advisories")).text)
    assert "includes 1.0.0" in old


async def test_files_are_searchable_by_path(acorn: TestHub) -> None:
    browser = Browser(acorn)
    found = (await browser.get("/packages/acorn/1.0.0/files?find=TREE+lib")).text
    assert "1 file matching" in found
    assert 'href="/packages/acorn/1.0.0/files/lib/acorn/tree.ex"' in found
    none = await browser.get("/packages/acorn/1.0.0/files?find=%3Cb%3E")
    assert "0 files matching “&lt;b&gt;”" in none.text


@pytest.mark.extended
async def test_a_diff_can_show_a_single_file(acorn: TestHub, mara: Person) -> None:
    await mara.publish(tarball("acorn", "1.3.0", {"lib/acorn.ex": b"def a\n", "b.map": b"{}"}))
    browser = Browser(acorn)
    whole = (await browser.get("/diff/acorn/1.2.0..1.3.0")).text
    assert "?file=b.map" in whole
    assert '<span class="kd">def</span>' in whole
    assert "{}" in (await browser.get("/diff/acorn/1.2.0..1.3.0?file=b.map")).text
    assert (await browser.get("/diff/acorn/1.2.0..1.3.0?file=none")).status == 404
