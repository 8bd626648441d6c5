"""Sitemap caching and splitting."""

from __future__ import annotations

import gzip
from collections.abc import Iterator
from xml.etree import ElementTree

import pytest

from hexhub.sites.web.browse import sitemap
from tests.hexhub.hubs import Person, Response, TestHub
from tests.hexhub.packages import docs, package


def addresses(response: Response) -> list[str]:
    assert response.status == 200
    place = "{http://www.sitemaps.org/schemas/sitemap/0.9}loc"
    return [str(each.text) for each in ElementTree.fromstring(response.body).iter(place)]


async def test_the_sitemap_is_cached_until_a_package_changes(
    hub: TestHub, mara: Person, monkeypatch: pytest.MonkeyPatch
) -> None:
    created = []

    def counted(*given: object) -> Iterator[str]:
        created.append(given)
        return rows(*given)  # type: ignore[arg-type]

    rows = sitemap._rows
    monkeypatch.setattr(sitemap, "_rows", counted)
    await mara.publish(package("acorn"))
    first = await hub.nobody.get("/sitemap.xml")
    assert addresses(first) == [f"{hub.hub.url}/packages/acorn"]
    again = await hub.nobody.get("/sitemap.xml", If_None_Match=first.headers["ETag"])
    assert (again.status, len(created)) == (304, 1)
    await mara.publish(package("oak"))
    await mara.post("/api/packages/oak/releases/1.0.0/docs", data=docs())
    packed = await hub.nobody.get("/sitemap.xml", Accept_Encoding="gzip")
    assert b"/docs/oak/</loc>" in gzip.decompress(packed.body)
    assert len(created) == 2


async def test_a_large_sitemap_is_split_and_indexed(
    hub: TestHub, mara: Person, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(sitemap, "PART_MAX", 2)
    names = {"acorn", "birch", "cedar", "dogwood", "elm"}
    for name in names:
        await mara.publish(package(name))
    index = addresses(await hub.nobody.get("/sitemap.xml"))
    assert index == [f"{hub.hub.url}/sitemap.xml?part={number}" for number in (1, 2, 3)]
    found: list[str] = []
    for address in index:
        found += addresses(await hub.nobody.get(address.removeprefix(hub.hub.url)))
    assert sorted(found) == [f"{hub.hub.url}/packages/{name}" for name in sorted(names)]
    assert (await hub.nobody.get("/sitemap.xml?part=4")).status == 404
