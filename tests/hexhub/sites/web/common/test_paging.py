"""Lists that grow with the hub, a page at a time."""

from __future__ import annotations

import re

import pytest

from tests.hexhub.browser import Browser
from tests.hexhub.hubs import TestHub
from tests.hexhub.packages import package

PASSWORD = "a good password"
TREES = ["acorn", "birch", "cedar", "dogwood", "elm"]


@pytest.mark.extended
@pytest.mark.parametrize(
    ("address", "names"),
    [
        ("/users/mara", TREES),
        ("/orgs/forest", TREES),
        ("/orgs/forest?show=members", ["mara", *TREES]),
        ("/orgs/forest?show=keys", TREES),
        ("/dashboard/keys", TREES),
    ],
)
async def test_pagination_reaches_every_entry(
    hub: TestHub, monkeypatch: pytest.MonkeyPatch, address: str, names: list[str]
) -> None:
    monkeypatch.setattr("hexhub.sites.web.common.paging.PER_PAGE", 2)
    mara = await hub.user("mara", password=PASSWORD)
    await hub.organization("forest", mara, **dict.fromkeys(TREES, "read"))
    for name in TREES:
        if "keys" in address:
            path = "/api/keys" if "dashboard" in address else "/api/orgs/forest/keys"
            permissions = [{"domain": "repository", "resource": "forest"}]
            response = await mara.post(path, {"name": name, "permissions": permissions})
        else:
            repository = "forest" if "forest" in address else None
            response = await mara.publish(package(name), repository=repository)
        assert response.status == 201, response.body
    browser = Browser(hub)
    await browser.sign_in("mara", PASSWORD)
    found: list[str] = []
    following = address
    while following:
        shown = (await browser.get(following)).text
        main = shown.partition("<main")[2]
        here = [name for name in names if re.search(rf">(?:forest/)?{name}<", main)]
        assert 1 <= len(here) <= 3  # two, and perhaps the reader's own name
        found += here
        link = re.search(r'href="([^"]+)" rel="next"', main)
        following = link[1].replace("&amp;", "&") if link else ""
    assert set(found) == set(names)
