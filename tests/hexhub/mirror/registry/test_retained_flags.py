"""An advisory or security retirement that the upstream stops listing applies for another day."""

import random
from dataclasses import replace
from datetime import UTC, datetime, timedelta

import msgspec
import pytest
import pytest_asyncio

from hexhub.domain.rules import known_package, release_facts
from hexhub.domain.rules.known_package import EntryEvidence, PackageRecords
from hexhub.errors import Unavailable
from hexhub.formats.repository import registry as wire
from hexhub.mirror.cache import cache_index
from hexhub.mirror.client.response_body import Fetched
from hexhub.mirror.operator_tasks import cache_export
from hexhub.mirror.registry import legacy_flags
from hexhub.schema import CachedFile, ReleaseFacts, ReleaseListing, RetainedFlags
from tests.hexhub.domain.catalog.stored_advisories import put
from tests.hexhub.formats.advisories.osv_records import advisory
from tests.hexhub.services.repositories.merged_registry import read
from tests.hexhub.services.repositories.mirror_rules import rule

pytestmark = pytest.mark.extended

NOW = datetime(2030, 1, 1, tzinfo=UTC)
HOUR = timedelta(hours=1)
LOW = wire.Advisory("GHSA-1", "first", "", "", wire.Severity.LOW)
CRITICAL = wire.Advisory("GHSA-2", "second", "", "", wire.Severity.CRITICAL, aliases=("CVE-2",))
SECURITY = wire.Retired(wire.RetirementReason.SECURITY, "leaks")
DEPRECATED = wire.Retired(wire.RetirementReason.DEPRECATED)
TARBALL = "/tarballs/acorn-1.0.0.tar"
RATED_LOW = {"severity": [], "database_specific": {"severity": "LOW"}}


def entry(*advisories, retired=None, version="1.0.0"):
    indexes = tuple(range(len(advisories)))
    release = wire.RegistryRelease(version, bytes(32), retired=retired, advisory_indexes=indexes)
    return wire.RegistryPackage("acorn", "hexpm", (release,), advisories)


def known_after(*entries):
    """Observe an entry at each given hour, storing only what a hub would write."""
    stored = {}
    for hour, package in entries:
        at, records = NOW + hour * HOUR, PackageRecords("hexpm", "acorn", dict(stored), {})
        evidence = EntryEvidence(package, b"", at, at)
        facts = known_package.observe(records, [evidence], None)
        stored |= {
            v: each for v, each in facts.items() if release_facts.differs(stored.get(v), each)
        }
    return known_package.build(records, facts, evidence)


def ratings(*entries):
    package = known_after(*entries).entry
    found = (package.advisories[i] for i in package.releases[0].advisory_indexes)
    return sorted((each.id, each.severity or 0) for each in found)


BOTH = [("GHSA-1", 1), ("GHSA-2", 4)]


@pytest.mark.parametrize(
    "new",
    [
        entry(),
        entry(LOW),
        entry(LOW, replace(CRITICAL, severity=wire.Severity.LOW)),
        entry(LOW, replace(CRITICAL, severity=None)),
    ],
)
def test_dropped_or_lowered_advisory_is_retained_for_a_day(new):
    history = [(0, entry(LOW, CRITICAL)), (1, new)]
    assert set(BOTH) <= set(ratings(*history, (24, new)))
    assert ratings(*history, (25, new)) == ratings((0, new))


@pytest.mark.parametrize(
    ("old", "new"),
    [
        (entry(LOW), entry(CRITICAL, LOW)),
        (entry(CRITICAL), entry(replace(CRITICAL, id="CVE-2", aliases=()))),
        (entry(replace(LOW, severity=None)), entry(LOW)),
        (entry(retired=DEPRECATED), entry()),
        (entry(retired=SECURITY), entry(retired=replace(SECURITY, message="other"))),
    ],
)
def test_other_changes_retain_nothing(old, new):
    known = known_after((0, old), (1, new))
    assert (known.entry, known.retained, known.is_amended) == (new, {}, False)


@pytest.mark.parametrize("retired", [None, DEPRECATED])
def test_security_retirement_is_retained_and_states_its_expiry(retired):
    known = known_after((-1, entry(retired=SECURITY)), (0, entry(retired=retired)))
    message = "leaks (no longer listed upstream; applies until at least 2030-01-02 00:00 UTC)"
    assert known.releases["1.0.0"].retired == replace(SECURITY, message=message)


def test_each_flag_has_its_own_period_which_restarts_when_it_returns():
    history = [(0, entry(LOW, CRITICAL)), (1, entry(LOW)), (2, entry())]
    assert ratings(*history, (24, entry())) == BOTH
    assert ratings(*history, (25, entry())) == [("GHSA-1", 1)]
    history += [(20, entry(LOW, CRITICAL)), (21, entry())]
    assert ratings(*history, (44, entry())) == BOTH


def test_flags_apply_to_a_release_that_returns_without_them():
    history = [(0, entry(LOW, CRITICAL)), (1, entry(version="0.9.0"))]
    assert known_after(*history).entry == entry(version="0.9.0")
    assert ratings(*history, (100, entry(LOW))) == BOTH


@pytest.mark.parametrize("seed", range(5))
def test_merging_does_not_depend_on_the_order_or_on_repetition(seed):
    rng, records = random.Random(seed), PackageRecords("hexpm", "acorn", {}, {})

    def evidence():
        at, package = (
            NOW + rng.randrange(9) * HOUR,
            entry(*rng.sample([LOW, CRITICAL], rng.randrange(3))),
        )
        flags = release_facts.flags_of(package, package.releases[0], at)
        listing = ReleaseListing(listed=rng.random() < 0.5, since=NOW, at=at)
        return msgspec.structs.replace(
            records.blank("1.0.0"), entry_at=at, flags=flags, listing=listing
        )

    for _ in range(50):
        first, second = (release_facts.merge(evidence(), evidence()) for _ in range(2))
        merged = release_facts.merge(first, second)
        assert merged == release_facts.merge(second, first) == release_facts.merge(merged, first)


def test_the_row_of_an_earlier_release_is_evidence():
    known = known_after((0, entry(LOW, CRITICAL)), (1, entry(LOW)))
    retained = legacy_flags.encode(known, NOW + HOUR)
    assert retained.until == NOW + 25 * HOUR
    row = CachedFile(path="", checksum=b"", size=1, upstream="", fetched_at=NOW, retained=retained)
    records = PackageRecords("hexpm", "acorn", {}, {})
    for hour, count in ((24, 2), (25, 1)):
        signed = EntryEvidence(entry(LOW), b"", NOW + HOUR, NOW + hour * HOUR)
        facts = known_package.observe(
            records, [signed], None, legacy_flags.decode(records, row, signed.at)
        )
        assert len(known_package.build(records, facts, signed).entry.advisories) == count


@pytest_asyncio.fixture
async def earlier(pair):
    """Make the mirror see a second, high advisory, and return the entry from before it."""
    mirror = pair.hub.hub.mirror
    mirror.upstream.adjust(replace(mirror.upstream.settings, wait_s=60))
    for version in ("1.0.0", "1.2.0"):
        await pair.publish("acorn", version)
    await rule(pair, "advisory", value="high")
    await put(pair.upstream, advisory(id="GHSA-1", aliases=[], **RATED_LOW))
    assert (await pair.get(TARBALL)).status == 200
    old = (await pair.get("/packages/acorn")).body
    await put(pair.upstream, advisory(id="GHSA-2"))
    assert await later(pair, HOUR) == 403
    return old


@pytest_asyncio.fixture
async def replayed(pair, earlier):
    pair.between.replayed["/packages/acorn"] = earlier
    await later(pair, HOUR)
    assert (await pair.get("/packages/acorn")).body == earlier
    return pair


async def later(pair, delay):
    pair.hub.clock.ahead += delay
    await pair.hub.hub.mirror.package("acorn")
    return (await pair.get(TARBALL)).status


async def merged_advisories(pair):
    package = wire.decode_package(await read(pair, "/repo/packages/acorn"))
    return [each.version for each in package.releases], {each.id for each in package.advisories}


async def test_replay_does_not_erase_a_second_advisory(replayed):
    mirror = replayed.hub.hub.mirror
    assert (await replayed.get(TARBALL)).status == 403
    assert await merged_advisories(replayed) == (["1.2.0"], {"GHSA-1", "GHSA-2"})
    for status in (
        await mirror.releases.lookup("acorn", "1.0.0"),
        await mirror.releases.cached("acorn", "1.0.0"),
    ):
        found = {status.known.entry.advisories[i].id for i in status.release.advisory_indexes}
        assert found == {"GHSA-1", "GHSA-2"}
    assert "export again after" in (await cache_export.refresh(mirror, "packages/acorn")).why
    await mirror.index.flush()
    with mirror.index.store.view() as view:
        assert view.get(CachedFile, "packages/acorn").retained is not None


async def test_withdrawal_takes_effect_when_the_upstream_confirms_it_a_day_later(replayed):
    assert await later(replayed, 23 * HOUR) == 403
    replayed.between.fault = "503"
    assert await later(replayed, 2 * HOUR) == 403
    replayed.between.fault = None
    assert await later(replayed, HOUR) == 200
    assert await merged_advisories(replayed) == (["1.0.0", "1.2.0"], {"GHSA-1"})


async def test_only_evicting_the_path_accepts_a_withdrawal_immediately(replayed):
    mirror = replayed.hub.hub.mirror
    mirror.eviction.evict([mirror.index.get("packages/acorn")])
    assert (await replayed.get(TARBALL)).status == 403
    await mirror.eviction.evict_path("packages/acorn")
    assert (await replayed.get(TARBALL)).status == 200


async def test_replay_is_detected_while_the_cached_entry_is_unreadable(pair, earlier, monkeypatch):
    mirror = pair.hub.hub.mirror
    lost, read_package = mirror.index.get("packages/acorn"), mirror.verified.read_package

    async def read_unless_lost(row, **options):
        if row.checksum == lost.checksum:
            raise Unavailable("the bucket is unavailable")
        return await read_package(row, **options)

    monkeypatch.setattr(mirror.verified, "read_package", read_unless_lost)
    pair.between.replayed["/packages/acorn"] = earlier
    assert await later(pair, HOUR) == 403


@pytest.mark.parametrize("order", [1, -1])
async def test_imports_retain_a_dropped_advisory_in_any_order(pair, earlier, order):
    mirror, path = pair.hub.hub.mirror, "packages/acorn"
    flagged, now = (await pair.get(f"/{path}")).body, mirror.now()
    mirror.cache.evict(path)
    await mirror.facts.flush()
    await mirror.index.store.transact(lambda tx: [*map(tx.delete, list(tx.scan(ReleaseFacts)))])

    async def advisories_after(*exports):
        for body, hours in exports:
            await mirror.imports.add_file(path, Fetched.small(body, None), now + hours * HOUR)
        return {
            each.id for each in (await mirror.releases.cached_package("acorn")).entry.advisories
        }

    assert await advisories_after(*[(flagged, -50), (earlier, -30)][::order]) == {
        "GHSA-1",
        "GHSA-2",
    }
    assert await advisories_after((earlier, -7)) == {"GHSA-1", "GHSA-2"}
    assert await advisories_after((earlier, -6)) == {"GHSA-1"}


async def test_import_of_another_entry_does_not_end_the_period(replayed):
    mirror, path = replayed.hub.hub.mirror, "packages/acorn"
    package = await mirror.verified.read_package(mirror.index.get(path))
    changed = replace(package, advisories=(replace(package.advisories[0], summary="edited"),))
    body = wire.seal(wire.encode_package(changed), replayed.upstream.hub.keys.registry.private)
    result = await mirror.imports.add_file(path, Fetched.small(body, None), mirror.now() + HOUR)
    assert (result.status, (await replayed.get(TARBALL)).status) == ("fetched", 403)


@pytest.mark.parametrize(
    "flags",
    [{"retained": RetainedFlags(entry=bytes(20_000), until=NOW)}, {"flags": bytes(20_000)}],
)
async def test_rows_with_flags_are_written_in_bounded_transactions(hub, flags):
    index = cache_index.CacheIndex(hub.hub.store, hub.clock)
    row = CachedFile(path="", checksum=bytes(32), size=1, upstream="", fetched_at=NOW)
    for number in range(100):
        index.put(msgspec.structs.replace(row, path=f"packages/p{number}", **flags))
    assert await index.flush()
    await index.close()
    with hub.hub.store.view() as view:
        assert view.count(CachedFile) == 100
