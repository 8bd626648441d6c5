"""The mirror follows upstream removals, and distinguishes them from replays."""

from __future__ import annotations

from dataclasses import replace
from datetime import timedelta
from pathlib import Path
from unittest.mock import patch

import msgspec
import pytest
import pytest_asyncio

from cluster import Change
from hexhub.actions.rules import rule_verdicts
from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.rules import release_rules
from hexhub.domain.rules.known_package import State
from hexhub.formats.crypto import signing_key
from hexhub.formats.repository import registry as wire
from tests.hexhub.browser import Browser
from tests.hexhub.mirror.registry.upstream_staff import Staff
from tests.hexhub.mirrors import Pair
from tests.support.packages import tarball
from tests.support.polling import eventually

pytestmark = pytest.mark.extended

ROUTE_PREFIXES = ("", "/repo")
MONTH = timedelta(days=30)


@pytest_asyncio.fixture
async def staff(pair: Pair) -> Staff:
    for name, version in (("pine", "1.0.0"), ("pine", "1.1.0"), ("larch", "1.0.0")):
        await pair.publish(name, version)
    paths = ["/names", "/versions", "/packages/pine", "/packages/larch", "/api/packages/larch"]
    paths += ["/tarballs/pine-1.1.0.tar", "/tarballs/larch-1.0.0.tar"]
    for path in paths:
        assert (await pair.get(path)).status == 200
    pair.hub.clock.ahead = MONTH
    for path in paths:
        assert (await pair.get(path)).status == 200
    return Staff(pair)


async def test_a_removed_release_is_unlisted_and_later_updates_still_apply(
    staff: Staff,
) -> None:
    pair = staff.pair
    await staff.remove("pine", "1.1.0")
    fields = {"reason": "security", "message": "leaks"}
    retired = await pair.author.post("/api/packages/pine/releases/1.0.0/retire", fields)
    assert retired.status == 204
    assert await staff.later("/packages/pine") == 200
    body = (await pair.get("/packages/pine")).body
    assert body == (await pair.upstream.nobody.get("/packages/pine")).body
    mirror = pair.hub.hub.mirror
    assert mirror is not None
    (release,) = (await mirror.package("pine"))[1].releases
    assert (release.version, release.retired is not None) == ("1.0.0", True)
    assert await staff.later("/tarballs/pine-1.1.0.tar") == 200  # lock files name it
    assert (await pair.get("/tarballs/pine-1.0.0.tar")).status == 200


async def test_a_removed_package_is_404_in_both_registries_and_the_api(staff: Staff) -> None:
    await staff.remove("larch")
    assert await staff.later("/api/packages/larch") == 404
    for prefix in ROUTE_PREFIXES:
        assert await staff.later(f"{prefix}/packages/larch") == 404
        assert await staff.later(f"{prefix}/tarballs/larch-1.0.0.tar") == 200


async def test_a_bulk_removal_is_accepted_without_a_new_release(staff: Staff) -> None:
    """A campaign of malware is removed in one go."""
    names = [f"evil_{number}" for number in range(6)]
    for name in names:
        await staff.pair.publish(name, "1.0.0")
        assert await staff.later(f"/packages/{name}") == 200
    assert await staff.later("/versions") == 200
    staff.pair.hub.clock.ahead += MONTH
    for name in names:
        assert await staff.later(f"/packages/{name}") == 200
        await staff.remove(name)
    for name in names:
        assert await staff.later(f"/packages/{name}") == 404


async def test_a_refused_entry_is_not_a_removal_while_the_lists_include_it(staff: Staff) -> None:
    """Object stores answer 403 when a right is missing."""
    staff.pair.between.fault, staff.pair.between.only = "403", "packages/"
    assert await staff.later("/packages/pine") == 200
    assert await staff.later("/packages/pine") == 200


async def test_a_removal_applies_once_the_lists_confirm_it(staff: Staff) -> None:
    pair = staff.pair
    lists = {path: (await pair.upstream.nobody.get(path)).body for path in ("/names", "/versions")}
    await staff.remove("larch")
    await staff.remove("pine", "1.1.0")
    pair.between.replayed |= lists
    before = (await pair.get("/packages/pine")).body
    assert await staff.later("/packages/larch") == 200
    assert await staff.later("/packages/pine") == 200
    assert (await pair.get("/packages/pine")).body == before
    pair.between.replayed.clear()
    assert await staff.later("/packages/larch") == 404
    await staff.later("/packages/pine")
    assert (await pair.get("/packages/pine")).body != before


async def test_a_replay_does_not_restore_a_removed_release(staff: Staff) -> None:
    pair = staff.pair
    old = (await pair.upstream.nobody.get("/packages/pine")).body
    await staff.remove("pine", "1.1.0")
    await staff.later("/packages/pine")
    now = (await pair.get("/packages/pine")).body
    assert now != old
    pair.between.replayed["/packages/pine"] = old
    await staff.later("/packages/pine")
    assert (await pair.get("/packages/pine")).body == now


async def test_replay_does_not_restore_a_recent_removed_release(pair: Pair) -> None:
    staff, mirror = Staff(pair), pair.hub.hub.mirror
    mirror.upstream.adjust(replace(mirror.upstream.settings, wait_s=60))
    for version in ("1.0.0", "1.1.0"):
        await pair.publish("pine", version)
    old = (await pair.get("/packages/pine")).body
    await staff.remove("pine", "1.1.0")
    await staff.later("/packages/pine")
    pair.between.replayed["/packages/pine"] = old
    await staff.later("/packages/pine")
    assert (await mirror.releases.lookup("pine", "1.1.0")).state is State.REMOVED


@pytest.mark.parametrize("omits_latest", [False, True])
async def test_replay_does_not_erase_a_retirement(staff: Staff, omits_latest: bool) -> None:
    pair, mirror = staff.pair, staff.pair.hub.hub.mirror
    mirror.upstream.adjust(replace(mirror.upstream.settings, wait_s=60))
    old = (await pair.get("/packages/pine")).body
    retired = ["1.1.0"]
    if omits_latest:
        await pair.publish("pine", "1.2.0")
        retired.append("1.2.0")
    for version in retired:
        path = f"/api/packages/pine/releases/{version}/retire"
        await pair.author.post(path, {"reason": "invalid", "message": "does not compile"})

    async def is_retired_later() -> bool:
        await staff.later("/packages/pine")
        return (await mirror.releases.lookup("pine", "1.1.0")).release.retired is not None

    assert await is_retired_later()
    pair.between.replayed["/packages/pine"] = old
    assert await is_retired_later()
    pair.between.replayed.clear()
    await pair.author.delete("/api/packages/pine/releases/1.1.0/retire")
    assert not await is_retired_later()


async def test_revalidated_entry_that_lacks_a_listed_flag_is_contradicted(staff: Staff) -> None:
    pair, mirror = staff.pair, staff.pair.hub.hub.mirror
    mirror.upstream.adjust(replace(mirror.upstream.settings, wait_s=60))
    path = "/api/packages/pine/releases/1.1.0/retire"
    pair.between.replayed["/packages/pine"] = (await pair.get("/packages/pine")).body
    await pair.author.post(path, {"reason": "security", "message": "leaks"})
    await staff.later("/versions")
    assert (await mirror.releases.lookup("pine", "1.1.0")).state is State.CONTRADICTED
    await pair.author.delete(path)
    pair.hub.clock.ahead += timedelta(seconds=10)
    assert (await mirror.releases.lookup("pine", "1.1.0")).state is State.PRESENT


async def test_entries_that_an_upstream_hub_filters_are_followed(
    staff: Staff, upstream_keys: tuple[Path, Path]
) -> None:
    """A hub's rules omit releases from `packages/NAME`, but not from its lists."""
    pair, key = staff.pair, signing_key.load_private_key(upstream_keys[0].read_bytes())
    mirror = pair.hub.hub.mirror
    mirror.upstream.adjust(replace(mirror.upstream.settings, wait_s=60))
    for version in ("1.2.0", "1.3.0"):
        pair.upstream.clock.ahead += timedelta(minutes=1)
        await pair.publish("pine", version)

    async def versions_after_serving(*versions: str) -> tuple[str, ...]:
        body = (await pair.upstream.nobody.get("/packages/pine")).body
        whole = wire.decode_package(wire.unseal(body, key.public_key(), size_max=1 << 20))
        left = replace(whole, releases=tuple(r for r in whole.releases if r.version in versions))
        pair.between.replayed["/packages/pine"] = wire.seal(wire.encode_package(left), key)
        pair.hub.clock.ahead += timedelta(minutes=5)
        return tuple(each.version for each in (await mirror.package("pine"))[1].releases)

    cooldown_ended, oldest_blocked = ("1.0.0", "1.1.0", "1.2.0"), ("1.1.0", "1.2.0")
    assert await versions_after_serving(*cooldown_ended) == cooldown_ended
    assert await versions_after_serving(*oldest_blocked) == oldest_blocked
    assert (await mirror.releases.lookup("pine", "1.0.0")).state is State.REMOVED
    assert await versions_after_serving("1.1.0") == oldest_blocked  # like a replay
    await pair.author.post(
        "/api/packages/pine/releases/1.2.0/retire", {"reason": "security", "message": "leaks"}
    )
    assert await versions_after_serving("1.1.0") == ("1.1.0",)


@pytest.mark.parametrize("fault", ["403", "404"])
async def test_stale_release_that_newer_lists_flag_is_contradicted(staff: Staff, fault) -> None:
    pair, mirror = staff.pair, staff.pair.hub.hub.mirror
    mirror.upstream.adjust(replace(mirror.upstream.settings, wait_s=60))
    await pair.author.post(
        "/api/packages/pine/releases/1.1.0/retire", {"reason": "security", "message": "leaks"}
    )
    pair.between.fault, pair.between.only = fault, "packages/"
    pair.hub.clock.ahead += timedelta(minutes=5)
    states = [(await mirror.releases.lookup("pine", each)).state for each in ("1.0.0", "1.1.0")]
    assert states == [State.PRESENT, State.CONTRADICTED]


async def test_cached_tarballs_of_removed_releases_are_marked(
    staff: Staff,
) -> None:
    hub = staff.pair.hub
    assert hub.hub.mirror is not None
    copies = hub.hub.mirror.index
    await staff.remove("larch")
    await staff.later("/packages/larch")
    await eventually(lambda: copies.removed == {"tarballs/larch-1.0.0.tar"})
    await hub.user("root", password="a good password", admin=True)
    root = Browser(hub)
    await root.sign_in("root", "a good password")
    assert "1 cached release removed upstream" in (await root.get("/admin")).text
    assert "1 removed upstream" in (await root.get("/admin/cached-packages")).text
    assert "removed upstream" in (await root.get("/admin/cached-packages/larch")).text
    result = await rule_verdicts.evaluate_release(hub.hub, "hexpm", "larch", "1.0.0")
    assert (result.refused, rule_verdicts.REMOVED in result.why) == (False, True)

    # What is read anew after a start, or when another node's tables come as a whole.
    copies._changed(Change(hub.hub.store.applied, None))
    assert not copies.removed
    with patch.object(copies, "scan", side_effect=MemoryError), pytest.raises(MemoryError):
        await hub.hub.mirror.totals.read()
    await hub.hub.mirror.totals.read()
    assert copies.removed == {"tarballs/larch-1.0.0.tar"}

    # A rule that needs facts has none of it.
    await hub.hub.store.transact(
        release_rules.add,
        OPERATOR,
        release_rules.build_rule("retired", "*", None, None, hub.hub.now(), "hexpm"),
    )
    assert await staff.later("/tarballs/larch-1.0.0.tar") == 403


async def test_a_release_that_is_back_at_the_upstream_loses_its_mark(staff: Staff) -> None:
    pair = staff.pair
    assert pair.hub.hub.mirror is not None
    copies = pair.hub.hub.mirror.index
    cached = copies.get("tarballs/pine-1.1.0.tar")
    assert cached is not None
    copies.put(msgspec.structs.replace(cached, removed_at=pair.hub.hub.now()))
    pair.upstream.clock.ahead = pair.hub.clock.ahead
    await pair.publish("pine", "1.2.0")
    await staff.later("/packages/pine")
    back = copies.get("tarballs/pine-1.1.0.tar")
    assert back is not None
    assert back.removed_at is None


@pytest.mark.parametrize("previous_entry", ["unreadable", "evicted"])
async def test_changes_apply_to_tarballs_without_the_previous_entry(
    staff: Staff, previous_entry: str
) -> None:
    pair, mirror = staff.pair, staff.pair.hub.hub.mirror
    assert (await pair.get("/tarballs/pine-1.0.0.tar")).status == 200
    await eventually(lambda: not mirror.cache.under_way)
    body = tarball("pine", "1.0.0", {"README.md": b"republished"})
    assert (await pair.author.post("/api/publish?replace=true", data=body)).status == 200
    await staff.remove("pine", "1.1.0")
    row = mirror.index.get("packages/pine")
    if previous_entry == "evicted":
        mirror.eviction.evict([row])
    else:
        mirror.index.put(msgspec.structs.replace(row, checksum=bytes(32)))
    assert await staff.later("/packages/pine") == 200
    assert (await pair.get("/tarballs/pine-1.0.0.tar")).body == body
    assert mirror.index.get("tarballs/pine-1.1.0.tar").removed_at is not None


@pytest.mark.parametrize("version", [None, "1.1.0"])
async def test_removal_that_the_lists_cannot_confirm_is_undetermined(
    staff: Staff, version: str | None
) -> None:
    async def states() -> list[State]:
        staff.pair.hub.clock.ahead += timedelta(minutes=5)
        return [(await mirror.releases.lookup("pine", each)).state for each in ("1.0.0", "1.1.0")]

    mirror, between = staff.pair.hub.hub.mirror, staff.pair.between
    mirror.upstream.adjust(replace(mirror.upstream.settings, wait_s=60))
    await staff.remove("pine", version)
    between.fault, between.only = "403", "names"
    assert await states() == [State.PRESENT if version else State.UNDETERMINED, State.UNDETERMINED]
    between.fault = None
    assert await states() == [State.PRESENT if version else State.REMOVED, State.REMOVED]


async def test_release_is_present_again_once_the_upstream_confirms_it(staff: Staff) -> None:
    mirror, between = staff.pair.hub.hub.mirror, staff.pair.between
    mirror.upstream.adjust(replace(mirror.upstream.settings, wait_s=60))
    for fault, state in (("404", State.UNDETERMINED), (None, State.PRESENT)):
        between.fault = fault
        staff.pair.hub.clock.ahead += timedelta(minutes=5)
        assert (await mirror.releases.lookup("pine", "1.0.0")).state is state
