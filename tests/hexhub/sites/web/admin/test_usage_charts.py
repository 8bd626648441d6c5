"""The overview's totals and hit rate equal what the clients received."""

import re
from collections import Counter

import pytest
from aiohttp.web import Response

from cluster import OutcomeUnknown
from hexhub.domain.catalog import daily_usage
from hexhub.node.background import daily_usage as daily_task
from hexhub.schema import DailyUsage, Downloads
from hexhub.sites.shared.content import archives
from hexhub.sites.web.admin import usage
from hexhub.sites.web.common.formatting import size
from tests.hexhub import hubs
from tests.hexhub.browser import Browser
from tests.hexhub.monitoring.findings.overview import usage_rows
from tests.hexhub.packages import package
from tests.support import hex_upstream


async def overview(hub):
    await hub.user("root", admin=True, password="a good password")
    browser = Browser(hub)
    await browser.sign_in("root", "a good password")
    await hub.counted()
    await hub.hub.counters.flush()
    return (await browser.get("/admin")).text


def stored(hub, table=DailyUsage):
    with hub.hub.store.view() as view:
        return list(view.scan(table))


@pytest.mark.extended
@pytest.mark.parametrize(
    "mode", ["hot", "cold", pytest.param("readers", marks=pytest.mark.release)]
)
async def test_each_request_is_counted_once(tmp_path, mode):
    async with (
        hex_upstream.serving() as upstream,
        hubs.running(tmp_path, serving_mode=mode, **upstream.settings(tmp_path)) as hub,
    ):
        upstream.publish("oak", "1.0.0")
        tarball, states = "/tarballs/oak-1.0.0.tar", Counter()
        for _ in range(5):
            for path in ("/packages/oak", "/repo/packages/oak", tarball):
                full = await hub.nobody.get(path)
                same = await hub.nobody.get(path, If_None_Match=full.headers["ETag"])
                head = await hub.nobody.head(path)
                states.update(each.headers["X-Cache"].lower() for each in (full, same, head))
        assert (await Browser(hub).get("/packages/oak")).status == 200
        mara = await hub.user("mara")
        await hub.organization("acme", mara)
        assert (await mara.publish(package("core"), repository="acme")).status == 201
        assert (await mara.publish(b"invalid", repository="acme")).status >= 400
        for _ in range(4):
            await mara.get("/repos/acme/tarballs/core-1.0.0.tar")

        page = await overview(hub)
        assert usage_rows(page)["Total"].items() >= {
            ("From the cache", "9"),
            ("Cache misses", "1"),
            ("Published here", "4"),
            ("Saved", size(4 * len(upstream.files[tarball]))),
            ("Publishes", "1"),
        }
        assert sum((Counter(row.packages) for row in stored(hub)), Counter()) == {"oak": 10}
        assert f'"hits">{1 - states["miss"] / states.total():.0%}<' in page
        admin = await hub.key("root", "admin")
        assert (await admin.get("/api/admin/mirror/stats")).value["responses"] == {
            "hit": 0,
            "miss": 0,
        } | states
        metric = f'hexhub_mirror_answers_total{{state="hit"}} {states["hit"]}.0'
        assert metric in (await hub.nobody.get("/metrics")).body.decode()


async def test_only_deliberate_refusals_are_counted(hub, monkeypatch):
    async def refuse(call, file):
        call.refusal = file
        return Response(status=403)

    monkeypatch.setattr(archives, "tarball", refuse)
    for refusal in ("denied", "denied", "removed", "withheld", "absent", "unavailable"):
        await hub.nobody.get(f"/tarballs/{refusal}")
    totals = usage_rows(await overview(hub))["Total"]
    assert [totals[each] for each in ("Denied", "Removed", "Withheld")] == ["2", "1", "1"]
    assert stored(hub)[-1].totals.keys() <= set(daily_usage.REFUSALS)


async def test_a_batch_with_an_unknown_outcome_is_not_counted_twice(hub, mara, monkeypatch):
    async def lose_the_result(*arguments, transact=hub.hub.store.transact):
        await transact(*arguments)
        raise OutcomeUnknown("the leader changed")

    hub.clock.stop()
    await mara.publish(package("acorn"))
    await hub.nobody.get("/tarballs/acorn-1.0.0.tar")
    with monkeypatch.context() as patch:
        patch.setattr(hub.hub.store, "transact", lose_the_result)
        await hub.hub.counters.flush()
    await hub.nobody.get("/tarballs/acorn-1.0.0.tar")
    await hub.hub.counters.flush()
    assert stored(hub)[0].totals == {"publishes": 1, "hosted": 2}
    assert stored(hub, Downloads)[0].count == 2


async def test_an_idle_hub_writes_once_a_day_and_retains_thirty_days(hub):
    hub.clock.stop()
    applied = hub.hub.store.applied
    for _ in range(35):
        hub.clock.advance(86_400)
        for task in (daily_task.task(hub.hub), hub.hub.counters.task()) * 2:
            await task.step()
    assert (hub.hub.store.applied - applied, len(stored(hub))) == (35, 30)


async def test_an_idle_day_is_zero_and_an_earlier_day_has_no_data(hub, mara):
    hub.clock.stop()
    hub.clock.advance(60 - hub.clock.timestamp() % -86_400)  # just after midnight
    for _ in range(2):
        hub.clock.advance(86_400)
        await daily_task.task(hub.hub).step()
    await mara.publish(body := package("acorn"))
    hub.clock.advance(usage.CACHE_TTL_S + 1)
    page = await overview(hub)
    _, *days = usage_rows(page).values()
    assert [each["Publishes"] for each in days] == ["1", "0", *["no data"] * 28]
    assert [each["Published files"] for each in days[:3]] == [
        size(len(body)),
        "0 bytes",
        "no data",
    ]
    assert f"up {size(len(body))}" in page


async def test_a_day_retains_only_the_most_used_packages(hub):
    now = hub.hub.now()
    for number in range(1, 2 * daily_usage.PACKAGES_MAX + 1):
        hub.hub.counters.add_to_total(daily_usage.CACHE, now, number, f"{number:0255}")
    await hub.hub.counters.flush()
    assert min(stored(hub)[0].packages.values()) == daily_usage.PACKAGES_MAX + 1


async def test_the_request_figures_exclude_health_probes(hub):
    await hub.user("root", admin=True, password="a good password")
    browser = Browser(hub)
    await browser.sign_in("root", "a good password")

    async def figures():
        text = (await browser.get("/admin")).text
        return map(int, re.findall(r'data-number="(?:requests|errors)"[^>]*>\s*(\d+)', text))

    requests, errors = await figures()
    for path in ("/health", "/health/live", "/health/read", "/health/ready"):
        await hub.nobody.get(path)
    assert tuple(await figures()) == (requests + 1, errors)


async def test_the_refusal_figure_states_its_omissions(hub):
    await (await hub.user("mara")).publish(package("oak"))
    text = await overview(hub)
    assert "Refusals do not count mix builds" in text
