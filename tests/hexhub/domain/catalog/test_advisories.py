"""Advisories, as clients see them: in the API and in the signed registry."""

from __future__ import annotations

from hexhub.formats.repository import registry
from tests.hexhub.domain.catalog.stored_advisories import put
from tests.hexhub.domain.lifecycle.moves import move
from tests.hexhub.formats.advisories.osv_records import advisory
from tests.hexhub.hubs import Person, TestHub
from tests.hexhub.registry import registry_package, versions
from tests.support.advisories import record
from tests.support.locks import mix_lock
from tests.support.packages import tarball


async def publish(who: Person, *versions: str) -> None:
    for version in versions:
        tar = tarball("acorn", version, {"src/a.erl": b"-module(a).\n"})
        assert (await who.publish(tar)).status == 201


async def test_the_registry_marks_affected_releases(hub: TestHub, mara: Person) -> None:
    await publish(mara, "1.0.0", "1.2.0", "2.0.0-rc.1")
    assert (await registry_package(hub, "acorn")).advisories == ()

    assert await put(hub, advisory()) == ["EEF-CVE-2026-0001"]

    package = await registry_package(hub, "acorn")
    (entry,) = package.advisories
    assert entry.id == "EEF-CVE-2026-0001"
    assert entry.severity == registry.Severity.HIGH
    assert entry.cvss_score == 7.5
    assert entry.html_url == "https://osv.dev/vulnerability/EEF-CVE-2026-0001"
    indexes = {each.version: each.advisory_indexes for each in package.releases}
    assert indexes == {"1.0.0": (0,), "1.2.0": (), "2.0.0-rc.1": (0,)}
    listed = (await versions(hub))["acorn"]
    assert [listed.versions[i] for i in listed.with_advisories] == ["1.0.0", "2.0.0-rc.1"]


async def test_package_and_release_responses_include_advisories(hub: TestHub, mara: Person) -> None:
    await publish(mara, "1.0.0", "1.2.0")
    assert (await hub.nobody.get("/api/packages/acorn")).value["security_advisories"] == []
    await put(hub, advisory(), advisory(id="GHSA-2", published="2026-01-09T00:00:00Z"))

    package = (await hub.nobody.get("/api/packages/acorn")).value
    affected = (await hub.nobody.get("/api/packages/acorn/releases/1.0.0")).value
    fixed = (await hub.nobody.get("/api/packages/acorn/releases/1.2.0")).value

    newest, oldest = package["security_advisories"]
    assert (newest["id"], oldest["id"]) == ("GHSA-2", "EEF-CVE-2026-0001")
    assert oldest["affected"] == ["< 1.2.0"]
    assert oldest["published_at"] == "2026-01-02T03:04:05Z"
    assert oldest["cvss_rating"] == "high"
    assert oldest["references"] == [{"type": "WEB", "url": "https://example.org/a"}]
    assert oldest["api_url"] == "https://api.osv.dev/v1/vulns/EEF-CVE-2026-0001"
    assert len(affected["security_advisories"]) == 2
    assert fixed["security_advisories"] == []


async def test_a_withdrawn_advisory_is_removed_from_the_registry_and_api(
    hub: TestHub, mara: Person
) -> None:
    await publish(mara, "1.0.0")
    await put(hub, advisory())
    assert await put(hub, advisory()) == [], "nothing is new the second time"

    await put(hub, advisory(withdrawn="2026-03-01T00:00:00Z"))

    assert (await registry_package(hub, "acorn")).advisories == ()
    assert (await hub.nobody.get("/api/packages/acorn")).value["security_advisories"] == []


async def test_an_advisory_applies_to_releases_published_later(hub: TestHub, mara: Person) -> None:
    await put(hub, advisory())
    await publish(mara, "1.1.9", "1.2.0")

    package = await registry_package(hub, "acorn")
    assert [each.advisory_indexes for each in package.releases] == [(0,), ()]


async def test_a_custom_advisory_links_to_its_own_reference_url(hub: TestHub, mara: Person) -> None:
    """osv.dev has no page for it."""
    await publish(mara, "1.0.0")
    page = "https://acme.example/security/2026-1"
    references = [{"type": "FIX", "url": page + "/fix"}, {"type": "ADVISORY", "url": page}]
    await put(hub, advisory(id="ACME-2026-1", references=references))
    (entry,) = (await registry_package(hub, "acorn")).advisories
    assert entry.html_url == page


async def test_an_older_record_undoes_neither_a_correction_nor_a_withdrawal(hub, mara):
    await publish(mara, "1.0.0")
    await put(hub, advisory(summary="Corrected", modified="2026-03-01T00:00:00Z"))
    assert await put(hub, advisory()) == []
    later = "2026-04-01T00:00:00Z"
    await put(hub, {"id": advisory()["id"], "modified": later, "withdrawn": later}, advisory())
    assert (await registry_package(hub, "acorn")).advisories == ()


async def test_advisories_and_their_updates_follow_a_moved_package(hub, mara):
    async def worst(name):
        return (await mara.post("/api/check", data=mix_lock({name: "1.0.0"}))).value["worst"]

    await publish(mara, "1.0.0")
    await put(hub, advisory())
    for source, target in (("hexpm", "acme"), ("acme", "zenith")):
        await hub.organization(target, mara)
        await move(hub, "acorn", source, target)
        assert await worst(f"{target}/acorn") == "high"
    assert await put(hub, advisory()) == []
    await put(hub, advisory(severity=[], database_specific={"severity": "critical"}))
    assert await worst("zenith/acorn") == "critical"
    corrected = {"package": {"ecosystem": "Hex", "name": "acorn"}, "versions": ["0.9.0"]}
    await put(hub, advisory(affected=[corrected]))
    assert await worst("zenith/acorn") is None


async def test_an_internal_advisory_links_to_its_packages_tab(hub: TestHub, mara: Person) -> None:
    await publish(mara, "1.0.0")
    await put(hub, record("ACME-2027-2", "acorn"))
    tab = f"{hub.hub.url}/packages/acorn?show=advisories"

    (signed,) = (await registry_package(hub, "acorn")).advisories
    (listed,) = (await mara.get("/api/packages/acorn")).value["security_advisories"]
    report = await mara.post("/api/check", data=mix_lock({"acorn": "1.0.0"}))

    assert (signed.html_url, listed["html_url"]) == (tab, tab)
    assert tab in report.body.decode()
