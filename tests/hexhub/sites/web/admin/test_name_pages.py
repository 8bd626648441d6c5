"""The pagination of the name conflicts page."""

import re

from hexhub.domain.rules import upstream_names
from hexhub.sites.web.common.paging import PER_PAGE
from tests.hexhub.browser import Browser


async def test_every_conflict_is_on_one_page(hub, monkeypatch):
    names = [f"lib{number:03}" for number in range(PER_PAGE + 1)]
    conflicts = [upstream_names.Conflict("hexpm", name, "unchecked") for name in names]
    monkeypatch.setattr(upstream_names, "list_conflicts", lambda view: conflicts)
    await hub.user("root", password="a good password", admin=True)
    await (root := Browser(hub)).sign_in("root", "a good password")
    first, second = [(await root.get(f"/admin/names?page={each}")).text for each in (1, 2)]
    listed = [re.findall(r"/admin/packages/hexpm/(\w+)", page) for page in (first, second)]
    assert listed == [names[:PER_PAGE], names[PER_PAGE:]]
    assert 'href="/admin/names?&amp;page=2"' in first
