"""Retention expires old, unused releases, which can be restored for a week."""

from __future__ import annotations

from collections.abc import Mapping
from datetime import timedelta

import pytest

from hexhub.domain.catalog import downloads
from hexhub.domain.core import mail_queue
from hexhub.domain.lifecycle import retention
from hexhub.errors import Invalid
from hexhub.schema import ExpiredRelease, Release, Removed
from hexhub.services.retention import retention as retention_task
from tests.hexhub.hubs import Person, TestHub
from tests.hexhub.packages import Requirement, package
from tests.hexhub.services.retention.retention_policies import rules

BUILDS = ("1.0.0-dev.1", "1.0.0-dev.2", "1.0.0-dev.3", "1.0.0", "1.1.0-dev.1", "1.1.0-dev.2")


@pytest.fixture
async def mara(hub: TestHub) -> Person:
    """She administers acme, where core has some builds, a minute apart."""
    mara = await hub.user("mara")
    await hub.organization("acme", mara)
    for number, version in enumerate(BUILDS):
        hub.clock.ahead = timedelta(minutes=number)
        assert (await mara.publish(package("core", version), repository="acme")).status == 201
    return mara


async def releases_to_expire(hub: TestHub, **given: object) -> Mapping[str, list[str]]:
    row = retention.build_policy("acme", "", given, hub.hub.now())
    return await retention_task.preview(hub.hub.store, row, hub.hub.now())


async def test_only_old_releases_beyond_the_keep_count_expire(hub: TestHub, mara: Person) -> None:
    assert await releases_to_expire(hub, keep=1, keep_days=1) == {}  # nothing is old enough
    hub.clock.ahead = timedelta(days=100)
    assert await releases_to_expire(hub, keep=1) == {
        "core": ["1.1.0-dev.1", "1.0.0-dev.3", "1.0.0-dev.2", "1.0.0-dev.1"]
    }
    assert await releases_to_expire(hub, keep=4) == {"core": ["1.0.0-dev.1"]}
    assert await releases_to_expire(hub, keep=1, keep_days=200) == {}
    assert "1.0.0" not in (await releases_to_expire(hub, keep=1, only="all"))["core"]


async def test_a_replaced_release_is_as_old_as_its_tarball(hub, mara):
    hub.clock.ahead = timedelta(days=100)
    assert await releases_to_expire(hub, keep=4) == {"core": ["1.0.0-dev.1"]}
    await hub.make_mutable("acme")
    changed = package("core", "1.0.0-dev.1", "changed")
    assert (await mara.publish(changed, repository="acme", replace=True)).status == 200
    assert await releases_to_expire(hub, keep=4) == {}


async def test_releases_in_use_do_not_expire(hub: TestHub, mara: Person) -> None:
    hub.clock.ahead = timedelta(days=100)
    needs = {"core": Requirement("== 1.0.0-dev.2", repository="acme")}
    body = package("ui", "1.0.0", requirements=needs)
    assert (await mara.publish(body, repository="acme")).status == 201
    day = (hub.hub.now() - timedelta(days=80)).date().isoformat()
    counts = {("acme", "core", "1.0.0-dev.1", day): 1}
    await hub.hub.store.transact(downloads.add, counts)
    assert await releases_to_expire(hub, keep=1) == {"core": ["1.1.0-dev.1", "1.0.0-dev.3"]}
    sums = "0" * 64
    lock = (
        f'%{{"core": {{:hex, :core, "1.0.0-dev.3", "{sums}", [:mix], [], "hexpm:acme", "{sums}"}}}}'
    )
    sent = await mara.put("/api/orgs/acme/projects/shop/lock", data=lock.encode())
    assert sent.status in (200, 201), sent.body
    assert await releases_to_expire(hub, keep=1) == {"core": ["1.1.0-dev.1"]}


async def test_expired_releases_are_reported_and_restorable_for_a_week(
    hub: TestHub, mara: Person
) -> None:
    row = await rules(hub, keep=3)
    assert not retention.is_due(row, hub.hub.now())
    hub.clock.ahead = timedelta(days=100)
    assert retention.is_due(row, hub.hub.now())
    gone = await retention_task.apply(hub.hub.jobs.operations, row, hub.hub.now())
    assert gone == {"core": ["1.0.0-dev.2", "1.0.0-dev.1"]}
    assert (await mara.get("/repos/acme/tarballs/core-1.0.0-dev.1.tar")).status == 404
    taken = await mara.publish(package("core", "1.0.0-dev.1"), repository="acme")
    assert taken.errors == {"version": "is reserved"}
    with hub.hub.store.view() as view:
        (mail,) = [
            each for each in mail_queue.newest(view, 9) if each.template == "releases_expired"
        ]
    assert (mail.to, "core 1.0.0-dev.1" in mail.values["releases"]) == ("mara@example.org", True)

    back = await mara.post("/api/repos/acme/packages/core/releases/1.0.0-dev.1/restore", {})
    assert back.status == 200
    assert (await mara.get("/repos/acme/tarballs/core-1.0.0-dev.1.tar")).status == 200
    assert await retention_task.apply(hub.hub.jobs.operations, row, hub.hub.now()) == {}

    later = hub.hub.now() + timedelta(days=8)
    assert await hub.hub.store.transact(retention.purge_expired, later) == 1
    with hub.hub.store.view() as view:
        assert view.count(ExpiredRelease) == 0
        assert view.get(Removed, "acme", "core", "1.0.0-dev.2") is not None
        assert view.get(Release, "acme", "core", "1.0.0-dev.1") is not None


async def test_a_package_policy_overrides_the_organization_policy(
    hub: TestHub, mara: Person
) -> None:
    hub.clock.ahead = timedelta(days=100)
    await rules(hub, "core", keep=5)
    assert await releases_to_expire(hub, keep=1) == {}


async def test_the_api_previews_sets_and_deletes_a_retention_policy(
    hub: TestHub, mara: Person
) -> None:
    hub.clock.ahead = timedelta(days=100)
    path = "/api/orgs/acme/retention"
    tried = await mara.put(path, {"keep": 4, "dry_run": True})
    assert tried.value["expiring"] == {"core": ["1.0.0-dev.1"]}
    stored = (await mara.get(path)).value
    assert stored.keys() == {"rules", "effective", "restorable"}
    assert (stored["rules"], stored["restorable"]) == (None, [])
    assert (await mara.put(path, {"keep": 4})).status == 200
    assert (await mara.get(path)).value["rules"] == {
        "keep": 4,
        "keep_days": 90,
        "only": "prerelease",
    }
    assert (await mara.put(path, {"keep": 0})).status == 422
    assert (await mara.delete(path)).status == 204


@pytest.mark.parametrize("given", [{"keep": "1"}, {"keep_days": 0}, {"only": "old"}, {"kept": 3}])
async def test_an_invalid_retention_policy_is_rejected(
    hub: TestHub, given: dict[str, object]
) -> None:
    with pytest.raises(Invalid):
        retention.build_policy("acme", "", given, hub.hub.now())
