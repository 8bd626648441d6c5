"""Derived values that are loaded from a cache file always match the tables."""

from __future__ import annotations

from pathlib import Path
from unittest.mock import Mock

import pytest

from cluster import Damaged, Store, Transaction, View
from hexhub.derived import saved_values
from hexhub.derived.package_values import Name, PerPackage
from hexhub.derived.release_lists import ReleaseLists
from hexhub.derived.saved_values import Basis, SavedValues
from hexhub.domain.catalog import advisories
from hexhub.domain.core import audit
from hexhub.formats.advisories import osv
from hexhub.schema import PUBLIC, Package, Release
from hexhub.services.repositories.chunks import Chunk, Chunks
from hexhub.services.search.catalogue import PackageCatalog
from tests.hexhub import hubs
from tests.hexhub.formats.advisories.osv_records import advisory
from tests.hexhub.hubs import Person, TestHub
from tests.support.packages import tarball

FILES = {"a": b"a"}


class Run:
    """What a node derives in one run; `made` names the packages whose rows it read."""

    def __init__(self, store: Store, path: Path) -> None:
        self.made: set[str] = set()
        self.values = PerPackage(store, self._make, changed=lambda key, before, after: None)
        self.values.persist_to(SavedValues(path, tuple[str, ...]), self._basis)

    def _make(self, view: View, package: Package) -> tuple[str, ...]:
        self.made.add(package.name)
        found = view.scan(Release, package.repository, package.name)
        return tuple(release.version for release in found)

    def _basis(self, view: View, key: Name) -> Basis:
        return view.revision(Release, *key)


async def derived(store: Store, path: Path) -> tuple[set[str], dict[str, tuple[str, ...]]]:
    """The packages that a new run reads, and all its values; they are saved."""
    run = Run(store, path)
    await run.values.refresh()
    await run.values.save()
    return run.made, {name: value for (_, name), value in run.values.values.items()}


async def publish(person: Person, name: str, version: str) -> None:
    assert (await person.publish(tarball(name, version, FILES))).status == 201


def drop(tx: Transaction, name: str, version: str) -> None:
    row = tx.get(Release, PUBLIC, name, version)
    assert row is not None
    tx.delete(row)


async def test_only_changed_packages_are_recomputed(
    hub: TestHub, mara: Person, tmp_path: Path
) -> None:
    store, path = hub.hub.store, tmp_path / "derived" / "values"
    for name in ("ash", "elm", "oak"):
        for version in ("1.0.0", "1.1.0"):
            await publish(mara, name, version)
    both = ("1.0.0", "1.1.0")
    assert await derived(store, path) == (
        {"ash", "elm", "oak"},
        dict.fromkeys(("ash", "elm", "oak"), both),
    )
    assert await derived(store, path) == (set(), dict.fromkeys(("ash", "elm", "oak"), both))

    await store.transact(drop, "ash", "1.0.0")
    await publish(mara, "oak", "2.0.0")
    await publish(mara, "yew", "1.0.0")
    wanted = {"ash": ("1.1.0",), "elm": both, "oak": (*both, "2.0.0"), "yew": ("1.0.0",)}
    assert await derived(store, path) == ({"ash", "oak", "yew"}, wanted)
    assert await derived(store, path) == (set(), wanted)


async def test_a_replaced_release_invalidates_the_saved_value(
    hub: TestHub, mara: Person, tmp_path: Path
) -> None:
    store, path = hub.hub.store, tmp_path / "values"
    await publish(mara, "ash", "1.0.0")
    await derived(store, path)
    await store.transact(drop, "ash", "1.0.0")
    await publish(mara, "ash", "2.0.0")
    assert await derived(store, path) == ({"ash"}, {"ash": ("2.0.0",)})


@pytest.mark.extended
@pytest.mark.parametrize("damage", ["flipped", "cut", "empty", "other version"])
async def test_a_corrupt_or_foreign_cache_file_is_rebuilt(
    hub: TestHub, mara: Person, tmp_path: Path, damage: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    store, path = hub.hub.store, tmp_path / "values"
    await publish(mara, "ash", "1.0.0")
    await derived(store, path)
    data = path.read_bytes()
    if damage == "other version":
        monkeypatch.setattr(saved_values, "__version__", "0.0.9")
    else:
        at = len(data) - 8
        flipped = data[:at] + bytes([data[at] ^ 1]) + data[at + 1 :]
        path.write_bytes({"flipped": flipped, "cut": data[:at], "empty": b""}[damage])
    assert await derived(store, path) == ({"ash"}, {"ash": ("1.0.0",)})
    assert await derived(store, path) == (set(), {"ash": ("1.0.0",)})


async def test_the_cache_file_is_rewritten_before_its_log_entry_is_truncated(
    hub: TestHub, mara: Person, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    store, path = hub.hub.store, tmp_path / "values"
    await publish(mara, "ash", "1.0.0")
    await derived(store, path)
    before = path.read_bytes()
    await hub.user("nils")
    assert (await derived(store, path))[0] == set()
    assert path.read_bytes() == before
    monkeypatch.setattr(saved_values, "ENTRIES_MAX", 0)
    assert (await derived(store, path))[0] == set()
    assert path.read_bytes() != before
    assert (await derived(store, path))[0] == set()


async def test_a_cache_file_from_another_log_history_is_ignored(tmp_path: Path) -> None:
    """As after a restore: the same number of rows may have changed at the same entries."""
    path, found = tmp_path / "values", []
    for version in ("1.0.0", "2.0.0"):
        folder = tmp_path / version
        folder.mkdir()
        async with hubs.running(folder) as hub:
            await publish(await hub.user("mara"), "ash", version)
            with hub.hub.store.view() as view:
                found.append(view.revision(Release, PUBLIC, "ash"))
            assert await derived(hub.hub.store, path) == ({"ash"}, {"ash": (version,)})
    assert found[0] == found[1]


async def test_a_saved_catalog_equals_the_computed_one(
    hub: TestHub, mara: Person, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    today = hub.hub.now().date()
    for name in ("ash", "elm"):
        await publish(mara, name, "1.0.0")
    found = []
    for run in range(2):
        catalogue = PackageCatalog(hub.hub.store, hub.hub.releases)
        catalogue.persist_to(tmp_path / "catalogue")
        await catalogue.refresh(today)
        await catalogue.save()
        found.append((catalogue.listed, catalogue.totals([PUBLIC])))
        if run == 0:  # the next one does without it
            monkeypatch.delattr("hexhub.services.search.catalogue._summarize")
    assert found[0] == found[1]
    assert len(found[1][0]) == 2


async def test_saved_registry_lists_equal_the_computed_ones(
    hub: TestHub, mara: Person, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Also with an advisory: it changes neither a release nor what the file was made from."""
    for name in ("ash", "elm"):
        await publish(mara, name, "1.0.0")
    path = tmp_path / "registry"
    before = await _chunks(hub.hub.store, path)
    about = {"package": {"ecosystem": "Hex", "name": "ash"}, "versions": ["1.0.0"]}
    entry = osv.read(advisory(affected=[about]))
    await hub.hub.store.transact(advisories.put, audit.OPERATOR, [entry], hub.hub.now())
    after = await _chunks(hub.hub.store, path)
    assert before[PUBLIC, "elm"] == after[PUBLIC, "elm"]
    assert before[PUBLIC, "ash"] != after[PUBLIC, "ash"]
    monkeypatch.delattr("hexhub.services.repositories.chunks.registry")  # no rows are read
    assert await _chunks(hub.hub.store, path) == after


async def test_damaged_tables_do_not_fail_the_save_before_their_rebuild(tmp_path: Path) -> None:
    store = Mock(**{"view.side_effect": Damaged("data.mdb is damaged")})
    await SavedValues(tmp_path / "saved", str).save(store, {}, {})
    assert not (tmp_path / "saved").exists()


async def _chunks(store: Store, path: Path) -> dict[Name, Chunk]:
    """The parts of both lists, in a new run that saves them."""
    chunks = Chunks(store, ReleaseLists(store), PUBLIC)
    chunks.persist_to(path)
    await chunks.refresh()
    await chunks.packages.save()
    return dict(chunks.packages.values)
