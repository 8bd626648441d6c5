"""Pages found through bookmarks equal those found by counting."""

import random
from datetime import timedelta
from unittest.mock import patch

from cluster import View
from hexhub.derived import audit_pages
from hexhub.domain.core import audit
from hexhub.schema import AuditRecord


async def add_records(hub, seconds):
    def record(tx):
        for second in seconds:
            now = hub.hub.now() + timedelta(seconds=second)
            audit.record(tx, audit.OPERATOR, "key.remove", {}, now, organization="acme")
            audit.record(tx, audit.OPERATOR, "key.remove", {}, now, organization="acme_2")

    await hub.hub.store.transact(record)


async def test_pages_stay_right_when_records_arrive_out_of_order(hub, monkeypatch):
    for name, value in ("STRIDE", 7), ("PER_PAGE", 5), ("DIRECT_PAGES", 1):
        monkeypatch.setattr(audit_pages, name, value)
    rng = random.Random(1)
    for round_ in range(12):
        await add_records(hub, [100 * round_ + rng.randrange(-300, 100) for _ in range(6)])
        with hub.hub.store.view() as view:
            expected = list(view.find(AuditRecord, "organization", "acme", reverse=True))
        for page in range(1, 17):
            found = await hub.hub.audit_pages.read("organization", "acme", page)
            assert found == expected[5 * (page - 1) : 5 * page]


async def test_a_late_page_skips_few_records_after_the_first_request(hub, monkeypatch):
    for name, value in ("STRIDE", 10), ("PER_PAGE", 5):
        monkeypatch.setattr(audit_pages, name, value)
    await add_records(hub, range(300))
    await hub.hub.audit_pages.read("organization", "acme", 50)
    await add_records(hub, [1000])
    with patch.object(View, "find", autospec=True, side_effect=View.find) as find:
        assert len(await hub.hub.audit_pages.read("organization", "acme", 30)) == 5
    assert sum(call.kwargs.get("skip", 0) for call in find.call_args_list) < 30
