"""Creating and following short URLs."""

from __future__ import annotations

import re
from datetime import timedelta

import pytest

from hexhub.domain.catalog import short_urls
from hexhub.domain.core import budget
from hexhub.services.retention import expired_rows
from tests.hexhub.hubs import TestHub

LONG = "https://hex.pm/diffs?diffs[]=acorn:1.0.0:1.1.0&diffs[]=oak:1.0.0:2.0.0"


async def test_a_short_url_redirects_to_its_target(hub: TestHub) -> None:
    created = await hub.nobody.post("/api/short_url", {"url": LONG})

    assert created.status == 201
    assert set(created.value) == {"url"}
    path = created.value["url"].removeprefix(hub.hub.url)
    assert re.fullmatch(r"/l/[1-9A-HJ-NP-Za-km-z]{5}", path)
    followed = await hub.nobody.get(path)
    assert followed.status == 301
    assert followed.headers["Location"] == LONG
    assert (await hub.nobody.post("/api/short_url", {"url": LONG})).value == created.value


@pytest.mark.extended
@pytest.mark.parametrize(
    "url",
    [
        "https://preview.hex.pm/x",
        "http://acorn.hexdocs.pm/a.html#top",
        "https://hexdocs.pm/",
        "https://forest.hexorgs.pm",
    ],
)
async def test_hexpm_urls_can_be_shortened(hub: TestHub, url: str) -> None:
    assert (await hub.nobody.post("/api/short_url", {"url": url})).status == 201


async def test_hub_urls_can_be_shortened(hub: TestHub) -> None:
    response = await hub.nobody.post("/api/short_url", {"url": f"{hub.hub.url}/packages/acorn"})
    assert response.status == 201


@pytest.mark.extended
@pytest.mark.parametrize(
    ("url", "text"),
    [
        (None, "can't be blank"),
        ("", "can't be blank"),
        (7, "expected type string"),
        ("ftp://hex.pm/x", "must use http or https scheme"),
        ("javascript:alert(1)", "must use http or https scheme"),
        ("https:///x", "must include a host"),
        ("https://evil.example/", "domain must match"),
        ("https://hex.pm.evil.example/", "domain must match"),
        ("https://evilhex.pm/", "domain must match"),
        ("https://hexdocs.pm/acorn", "domain must match"),
        ("https://hex.pm@evil.example/", "is invalid"),
        ("https://hex.pm:x/", "is invalid"),
        ("https://hex.pm\\@evil.example/", "is invalid"),
        ("https://hex.pm/\r\nSet-Cookie: a=b", "is invalid"),
        ("https://hex.pm:444/", "domain must match"),
    ],
)
async def test_other_urls_cannot_be_shortened(hub: TestHub, url: object, text: str) -> None:
    response = await hub.nobody.post("/api/short_url", {"url": url})

    assert response.status == 422
    assert response.errors["url"].startswith(text)


async def test_an_unknown_short_code_is_404(hub: TestHub) -> None:
    assert (await hub.nobody.get("/l/abcde")).status == 404


async def test_oldest_short_urls_beyond_the_size_limit_are_deleted(
    hub: TestHub, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def shorten(number: int) -> str:
        hub.clock.ahead += timedelta(days=2)
        response = await hub.nobody.post("/api/short_url", {"url": f"{LONG}{number}"})
        return str(response.value["url"]).removeprefix(hub.hub.url)

    paths = [await shorten(number) for number in range(6)]
    assert await shorten(0) == paths[0]
    monkeypatch.setattr(short_urls, "TABLE_SIZE_MAX", 3 * (len(LONG) + 1 + short_urls.ROW_OVERHEAD))
    monkeypatch.setattr(budget, "BATCH_SIZE", 1)

    await expired_rows.prune_short_urls(hub.hub.store)

    statuses = [(await hub.nobody.get(path)).status for path in paths]
    assert statuses == [301, 404, 404, 404, 301, 301]
