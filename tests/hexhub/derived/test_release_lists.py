"""A cached release list always equals the table."""

import random
from unittest.mock import Mock

import msgspec
import pytest

from cluster import Change
from hexhub.derived import release_lists, table_scans
from hexhub.domain.catalog import packages, registry
from hexhub.schema import PUBLIC, Release, Requirement
from tests.hexhub.packages import package

VERSIONS = [f"1.{minor}.0{pre}" for minor in (0, 2, 10) for pre in ("", "-rc.2", "-rc.10")]


@pytest.fixture
async def template(hub, mara, monkeypatch):
    monkeypatch.setattr(release_lists, "CACHED_FROM", 1)
    assert (await mara.publish(package("core"))).status == 201
    with hub.hub.store.view() as view:
        return view.get(Release, PUBLIC, "core", "1.0.0")


def random_release(rng, template):
    needs = Requirement(repository=PUBLIC, package=rng.choice("abc"), app="a", requirement="~> 1.0")
    return msgspec.structs.replace(
        template,
        version=rng.choice(VERSIONS),
        build_tools=(rng.choice(("mix", "gleam", "rebar3")),),
        requirements=(needs,),
        docs_checksum=rng.choice((None, bytes(32))),
    )


async def test_a_list_follows_every_change(hub, template):
    rng, store = random.Random(1), hub.hub.store
    for _ in range(60):
        changes = [(rng.random() < 0.6, random_release(rng, template)) for _ in range(3)]
        await store.transact(
            lambda tx, changes: [(tx.put if put else tx.delete)(row) for put, row in changes],
            changes,
        )
        with store.view() as view:
            found = hub.hub.releases.get_in_slice(view, PUBLIC, "core")
            expected = registry.sorted_releases(view, PUBLIC, "core")[::-1]
        assert found.all == expected
        assert found.with_docs.latest == packages.latest(each for each in expected if each.has_docs)
        assert set(found.build_tools) == {tool for each in expected for tool in each.build_tools}
        assert set(found.required) == {name for each in expected for name in each.required}


async def test_a_list_that_lags_reports_its_own_revision(hub, template):
    store, listeners = hub.hub.store, []
    lists = release_lists.ReleaseLists(Mock(subscribe=listeners.append))
    with store.view() as view:
        lists.get_in_slice(view, PUBLIC, "core")
        before = view.revision(Release, PUBLIC, "core")
    changed = msgspec.structs.replace(template, size=1)
    await store.transact(lambda tx: tx.put(changed))
    with store.view() as view:
        assert lists.revision(view, PUBLIC, "core") == before
        listeners[0](Change(view.applied, None))
        assert lists.get_in_slice(view, PUBLIC, "core").all == [changed]
        assert lists.revision(view, PUBLIC, "core") == view.revision(Release, PUBLIC, "core")


async def test_a_list_loaded_in_a_thread_includes_a_concurrent_change(hub, template, monkeypatch):
    monkeypatch.setattr(release_lists, "THREAD_FROM", 2)
    older = msgspec.structs.replace(template, version="0.1.0")
    await hub.hub.store.transact(lambda tx: tx.put(older))
    await hub.hub.search.docs.wait_until_indexed()
    store, read_in_thread = hub.hub.store, table_scans.read_in_thread
    lists, newer = (
        release_lists.ReleaseLists(store),
        msgspec.structs.replace(template, version="2.0.0"),
    )

    async def read_then_publish(*arguments):
        entry = await read_in_thread(*arguments)
        await store.transact(lambda tx: tx.put(newer))
        return entry

    monkeypatch.setattr(release_lists, "table_scans", Mock(read_in_thread=read_then_publish))
    assert (await lists.get(PUBLIC, "core")).all == [newer, template, older]
