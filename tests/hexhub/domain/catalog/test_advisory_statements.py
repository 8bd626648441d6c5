"""The effective advisory, for each combination of sources."""

from datetime import UTC, datetime
from functools import partial

import pytest
from msgspec.structs import replace

from hexhub.domain.catalog import advisories, advisory_import
from hexhub.domain.core.audit import OPERATOR
from hexhub.formats.advisories import osv
from hexhub.schema import Advisory
from tests.support.advisories import record


def stated(source, *packages, **more):
    return source, record("GHSA-1", *packages, **more)


feed, admin, old, export = (
    partial(stated, each) for each in ("feed", "administrator", "old", "export")
)
BOTH, FORK = ("oak", "acme/oak"), "acme/oak"
CASES = {
    "an unchanged feed retains a fork": (
        [feed("oak"), admin(*BOTH), feed("oak")],
        "critical",
        "critical",
    ),
    "a fork's record retains the public package": (
        [feed("oak"), admin(FORK, day=2, rating="low")],
        "critical",
        "low",
    ),
    "a newer administrator record overrides": (
        [feed("oak"), admin("oak", day=2, rating="low"), feed("oak")],
        "low",
        "-",
    ),
    "a newer feed record raises the rating": (
        [admin(*BOTH, rating="low"), feed("oak", day=2)],
        "critical",
        "low",
    ),
    "a newer feed record does not lower it": (
        [admin("oak"), feed("oak", day=2, rating="low")],
        "critical",
        "-",
    ),
    "unrated ranks above high": (
        [admin("oak", rating="high"), feed("oak", rating=None)],
        None,
        "-",
    ),
    "the feed corrects its own record": (
        [feed(*BOTH), feed("oak", day=2, rating="low"), feed(*BOTH)],
        "low",
        "-",
    ),
    "the feed withdraws only its own record": (
        [feed("oak"), admin(FORK), feed(day=2, withdrawn=True)],
        "-",
        "critical",
    ),
    "a bare withdrawal covers all": (
        [feed("oak"), admin(FORK), admin(withdrawn=True), feed("oak")],
        "-",
        "-",
    ),
    "a withdrawal covers what it names": (
        [feed(*BOTH), admin(FORK, day=2, withdrawn=True)],
        "critical",
        "-",
    ),
    "an unknown vendor clears nothing": (
        [feed("oak"), admin("pro?repository_url=v.example", day=2)],
        "critical",
        "-",
    ),
    "a newer feed record supersedes old public entries": (
        [old(*BOTH), feed("elm", day=2)],
        "-",
        "critical",
    ),
    "the feed's withdrawal retains an old fork": (
        [old(*BOTH), feed(day=2, withdrawn=True)],
        "-",
        "critical",
    ),
    "the feed supersedes an old entry that it names": (
        [old(*BOTH), feed(*BOTH, day=2, rating="low")],
        "low",
        "low",
    ),
    "an old correction overrides an older feed": (
        [old("oak", day=2, rating="low"), feed("oak")],
        "low",
        "-",
    ),
    "an old withdrawal overrides an older feed": (
        [old(day=2, withdrawn=True), feed(*BOTH)],
        "-",
        "-",
    ),
    "an old extension survives a feed of its date": (
        [old("oak", "elm"), feed("elm")],
        "critical",
        "-",
    ),
    "the feed restores an erased public entry": (
        [old(FORK, day=2), feed("oak")],
        "critical",
        "critical",
    ),
    "an export supersedes only its upstream's old entries": (
        [old(*BOTH), export("oak", day=2, withdrawn=True)],
        "-",
        "critical",
    ),
    "an export retains an administrator's record": (
        [admin("oak"), export("oak", day=2, rating="low")],
        "critical",
        "-",
    ),
}


def apply(tx, source, value, now):
    entries = [osv.read(value)]
    if source == "export":
        advisory_import.apply_to_upstream(tx, OPERATOR, "hexpm", entries, now)
    else:
        advisories.put(tx, OPERATOR, entries, now, "", source.replace("old", "administrator"))
    if source == "old":
        tx.put(replace(tx.get(Advisory, "GHSA-1"), statements=(), revised_at=None))


async def ratings(hub, *steps):
    for step in steps:
        await hub.hub.store.transact(apply, *step, hub.hub.now())
    with hub.hub.store.view() as view:
        found = (advisories.of_package(view, each, "oak") for each in ("hexpm", "acme"))
        return [rows[0].cvss_rating if rows else "-" for rows in found]


@pytest.mark.extended
@pytest.mark.parametrize("case", CASES)
async def test_sources_combine_and_a_repeat_writes_nothing(hub, case):
    steps, *expected = CASES[case]
    assert await ratings(hub, *steps) == expected
    with hub.hub.store.view() as view:
        revision = view.revision(Advisory)
    assert await ratings(hub, steps[-1]) == expected
    with hub.hub.store.view() as view:
        assert view.revision(Advisory) == revision


async def test_a_0_6_export_date_still_protects_its_repository(hub):
    await ratings(hub, old(*BOTH))
    dates = (("acme", datetime(2026, 1, 3, tzinfo=UTC)),)
    await hub.hub.store.transact(
        lambda tx: tx.put(replace(tx.get(Advisory, "GHSA-1"), package_export_dates=dates))
    )
    assert await ratings(hub, admin(*BOTH, day=2, rating="low")) == ["low", "critical"]


async def test_a_forks_summary_does_not_appear_on_the_public_package(hub):
    await ratings(hub, feed("oak", rating="low", summary="Public"), admin(FORK, summary="Private"))
    with hub.hub.store.view() as view:
        assert [row.summary for row in advisories.of_package(view, "hexpm", "oak")] == ["Public"]


@pytest.mark.extended
@pytest.mark.parametrize(
    ("step", "warning"),
    [
        (admin("oak", rating="low"), "another record also decides about hexpm/oak"),
        (admin("elm", day=2), "no longer applies to hexpm/oak"),
        (admin("oak", day=2, withdrawn=True), "still applies to acme/oak"),
        (admin("oak", day=2, rating="low"), ""),
    ],
)
async def test_an_import_warns_about_an_unexpected_effect(hub, step, warning):
    await ratings(hub, feed(*BOTH))
    _, warnings = await hub.hub.store.transact(
        advisories.put_and_explain, OPERATOR, [osv.read(step[1])], hub.hub.now(), ""
    )
    assert warnings.get("GHSA-1", "").partition(":")[0] == warning


async def test_a_record_for_another_repository_warns_about_the_earlier_one(hub):
    await ratings(hub, admin("oak"))
    _, warnings = await hub.hub.store.transact(
        advisories.put_and_explain, OPERATOR, [osv.read(admin(FORK, day=2)[1])], hub.hub.now(), ""
    )
    assert "still applies to hexpm/oak" in warnings["GHSA-1"]
