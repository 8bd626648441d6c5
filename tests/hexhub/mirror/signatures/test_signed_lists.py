"""Lookups in the upstream's signed lists."""

from datetime import UTC, datetime

import pytest

from hexhub.errors import BadUpstreamResponse
from hexhub.formats.repository import registry as wire
from hexhub.mirror.signatures.list_entries import ListEntries
from hexhub.mirror.signatures.signed_lists import ListedPackage, SignedLists

AT = datetime(2026, 1, 1, tzinfo=UTC)


def lists(names, versions):
    return SignedLists(
        ListEntries(wire.encode_names("hexpm", names)),
        ListEntries(wire.encode_versions("hexpm", versions)),
        AT,
    )


def test_resolves_indexes_to_versions():
    found = lists(
        [wire.NamesEntry("plug", AT)], [wire.VersionsEntry("plug", ("1.0.0", "2.0.0"), (0,), (1,))]
    )
    assert found.package("plug") == ListedPackage(
        frozenset({"1.0.0", "2.0.0"}), frozenset({"1.0.0"}), frozenset({"2.0.0"}), AT
    )
    assert found.package("other") is None


@pytest.mark.parametrize("name", ["named", "versioned"])
def test_package_in_only_one_list_is_an_error(name):
    found = lists([wire.NamesEntry("named", AT)], [wire.VersionsEntry("versioned", ("1.0.0",))])
    with pytest.raises(BadUpstreamResponse, match="disagree"):
        found.package(name)
