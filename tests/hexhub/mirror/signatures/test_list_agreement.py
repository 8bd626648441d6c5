"""Comparison of a cached package with its entries in the signed lists."""

import random
from dataclasses import replace
from datetime import UTC, datetime, timedelta

import pytest

from hexhub.formats.repository import registry as wire, registry_chunks
from hexhub.mirror.signatures.list_agreement import compare
from hexhub.mirror.signatures.list_entries import ListEntries
from hexhub.mirror.signatures.signed_lists import ListedPackage

PUBLISHED = datetime(2026, 1, 1, tzinfo=UTC)
HOUR, LATER = timedelta(hours=1), PUBLISHED + timedelta(days=9)
RELEASE = wire.RegistryRelease("1.0.0", bytes(32), published_at=PUBLISHED)
PACKAGE = wire.RegistryPackage("pine", "hexpm", (RELEASE,))
ONE = frozenset({"1.0.0"})
LISTED = ListedPackage(ONE, frozenset(), frozenset(), PUBLISHED)


@pytest.mark.parametrize(
    "listed",
    [
        None,
        replace(LISTED, versions=ONE | {"1.1.0"}),
        replace(LISTED, versions=frozenset()),
        replace(LISTED, retired=ONE),
        replace(LISTED, with_advisories=ONE),
    ],
)
def test_any_listed_change_is_a_difference(listed):
    agreement = compare(PACKAGE, listed, LATER)
    assert agreement.differs
    assert not agreement.confirms(LATER)


def test_copy_must_be_validated_after_its_releases_became_immutable():
    agreement = compare(PACKAGE, LISTED, PUBLISHED)
    assert not agreement.differs
    assert not agreement.confirms(PUBLISHED + 24 * HOUR)
    assert agreement.confirms(PUBLISHED + 25 * HOUR)


def test_copy_must_be_validated_after_the_listed_update():
    agreement = compare(PACKAGE, replace(LISTED, updated_at=LATER), PUBLISHED)
    assert not agreement.confirms(LATER)
    assert agreement.confirms(LATER + HOUR)


def test_without_dates_a_release_counts_as_published_at_its_download():
    package = replace(PACKAGE, releases=(replace(RELEASE, published_at=None),))
    agreement = compare(package, replace(LISTED, updated_at=None), LATER)
    assert not agreement.confirms(LATER + 24 * HOUR)
    assert agreement.confirms(LATER + 25 * HOUR)


@pytest.mark.parametrize("flagged", [ONE, frozenset()])
def test_package_with_an_advisory_is_never_confirmed(flagged):
    package = replace(
        PACKAGE,
        releases=(replace(RELEASE, advisory_indexes=(0,)),),
        advisories=(wire.Advisory("GHSA-1", "a flaw", "", ""),),
    )
    agreement = compare(package, replace(LISTED, with_advisories=flagged), LATER)
    assert not agreement.differs
    assert not agreement.confirms(LATER)


def test_compact_entries_behave_like_a_dictionary():
    rng = random.Random(1)
    names = ["a", "A", "a_b", "ab", "é", "z\n", *(f"p{number}" for number in range(20))]

    def sample():
        chosen = rng.choices(names, k=rng.randrange(len(names)))
        versions = (wire.VersionsEntry(name, ("1.0.0",) * rng.randrange(2)) for name in chosen)
        payload = wire.join(map(wire.versions_chunk, versions), "hexpm")
        return registry_chunks.split(payload)[1], ListEntries(payload)

    for _ in range(100):
        (old, old_entries), (new, entries) = sample(), sample()
        assert (entries.to_dict(), list(entries), len(entries)) == (new, sorted(new), len(new))
        assert [entries.get(name) for name in names] == [new.get(name) for name in names]
        changed = {name for name in names if old.get(name) != new.get(name)}
        assert entries.changed_since(old_entries) == changed


@pytest.mark.parametrize(
    ("first", "is_hexpm", "minutes"),
    [(PUBLISHED, True, 70), (LATER, True, 1500), (PUBLISHED, False, 1500)],
)
def test_only_hexpm_is_known_to_end_replacements_after_an_hour(first, is_hexpm, minutes):
    (old,) = PACKAGE.releases
    releases = (replace(old, published_at=first), replace(old, version="2.0.0", published_at=LATER))
    listed = replace(LISTED, versions=LISTED.versions | {"2.0.0"})
    agreement = compare(replace(PACKAGE, releases=releases), listed, LATER, is_hexpm=is_hexpm)
    assert agreement.settled_at == LATER + timedelta(minutes=minutes)
    assert agreement.is_young(LATER)
