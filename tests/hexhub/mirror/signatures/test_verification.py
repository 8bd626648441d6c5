"""Verification of upstream files: public keys, rollbacks and archive integrity."""

from __future__ import annotations

import json
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest
from hypothesis import given, strategies as st

from hexhub.errors import BadUpstreamResponse, CannotStart, Malformed
from hexhub.formats.crypto import signing_key
from hexhub.formats.repository import registry as wire, registry_chunks
from hexhub.mirror.signatures import verification

NOW = datetime(2026, 5, 1, tzinfo=UTC)
GOLDEN = Path(__file__).parents[3] / "golden"


def test_the_built_in_key_is_that_of_hex_pm() -> None:
    known = json.loads((GOLDEN / "keys.json").read_text())["hexpm_fingerprint"]
    assert known == "SHA256:O1LOYhHFW4kcrblKAxROaDEzLD8bn1seWbe5tq8TRsk"
    assert signing_key.fingerprint(verification.public_key(None)) == known


def test_a_key_file_that_holds_no_key_stops_the_start(tmp_path: Path) -> None:
    file = tmp_path / "key.pem"
    with pytest.raises(CannotStart, match="cannot read"):
        verification.public_key(file)
    file.write_text("nothing")
    with pytest.raises(CannotStart, match="UPSTREAM_PUBLIC_KEY_FILE"):
        verification.public_key(file)


def _package(**releases: timedelta) -> wire.RegistryPackage:
    """Versions `1.N.0` by N, with how long before NOW each was published."""
    return wire.RegistryPackage(
        "pine",
        "hexpm",
        tuple(
            wire.RegistryRelease(f"1.{name[1:]}.0", bytes(32), bytes(32), published_at=NOW - age)
            for name, age in releases.items()
        ),
    )


OLD, YOUNG = timedelta(days=90), timedelta(hours=2)


@pytest.mark.parametrize(
    ("before", "after"),
    [
        ({"v1": OLD}, {"v1": OLD, "v2": YOUNG}),
        ({"v1": OLD, "v2": YOUNG}, {"v1": OLD}),
        ({"v1": OLD, "v2": OLD}, {"v2": OLD, "v3": YOUNG}),
        ({"v1": OLD}, {"v1": OLD}),
    ],
    ids=["published", "reverted while young", "removed, and one published", "the same"],
)
def test_valid_updates_pass_the_rollback_check(
    before: dict[str, timedelta], after: dict[str, timedelta]
) -> None:
    verification.refuse_rollback(_package(**before), _package(**after), NOW)


def test_an_entry_that_only_loses_an_old_release_is_a_rollback() -> None:
    with pytest.raises(BadUpstreamResponse, match=r"1\.2\.0 is missing"):
        verification.refuse_rollback(_package(v1=OLD, v2=OLD), _package(v1=OLD), NOW)


def _names(**changed: int) -> dict[str, bytes]:
    """Entries of `names`: how many days ago each package changed."""
    return {
        name: wire.names_chunk(wire.NamesEntry(name, NOW - timedelta(days=days)))
        for name, days in changed.items()
    }


def test_a_name_list_with_older_dates_is_a_rollback() -> None:
    old = _names(**{f"p{n}": 9 for n in range(9)})
    newer = old | _names(p1=1)
    verification.refuse_list_rollback(old, newer, dated=True)
    for older in (
        old | _names(**{f"p{n}": 20 for n in range(9)}),
        # One date is enough, whatever else is new: a package that was removed since, for one.
        old | _names(p1=10, p2=1, removed=20),
    ):
        with pytest.raises(BadUpstreamResponse, match="rolled back"):
            verification.refuse_list_rollback(old, older, dated=True)


def test_missing_names_without_older_dates_are_not_a_rollback() -> None:
    old = _names(**{f"p{n}": 9 for n in range(9)})
    verification.refuse_list_rollback(old, _names(p1=9), dated=True)


def _versions(count: int, releases: int) -> dict[str, bytes]:
    return {
        f"p{n}": wire.versions_chunk(
            wire.VersionsEntry(f"p{n}", tuple(f"1.{m}.0" for m in range(releases)))
        )
        for n in range(count)
    }


def test_a_version_list_that_only_loses_releases_is_a_rollback() -> None:
    with pytest.raises(BadUpstreamResponse, match="rolled back"):
        verification.refuse_list_rollback(_versions(9, 3), _versions(9, 2), dated=False)
    with pytest.raises(BadUpstreamResponse, match="rolled back"):
        verification.refuse_list_rollback(_versions(9, 3), _versions(2, 3), dated=False)
    verification.refuse_list_rollback(_versions(9, 3), _versions(9, 4), dated=False)
    verification.refuse_list_rollback(_versions(9, 3), _versions(8, 3), dated=False)


def test_lists_are_split_and_joined_without_a_change() -> None:
    payload = wire.encode_versions(
        "hexpm",
        [wire.VersionsEntry("a", ("1.0.0",)), wire.VersionsEntry("b" * 200, ("2.0.0",) * 40, (1,))],
    )
    repository, entries = registry_chunks.split(payload)
    assert (repository, list(entries)) == ("hexpm", ["a", "b" * 200])
    assert wire.join(entries.values(), repository) == payload


@pytest.mark.parametrize(
    "unknown",
    [
        "1801",
        "18ffffffffffffffffff01",
        "190a0a0a0a0a0a0a0a",
        "1d0a0a0a0a",
        "fa01020a00",
        "1b0a01611c",
    ],
    ids=["varint", "negative", "fixed64", "fixed32", "two-byte tag", "group"],
)
def test_unknown_fields_of_a_list_are_skipped(unknown):
    extra = bytes.fromhex(unknown)
    first = wire.names_chunk(wire.NamesEntry("a", NOW))
    second = bytes([0x0A, len(extra) + 3]) + extra + b"\x0a\x01b"
    payload = wire.join([extra, first, extra, second], "hexpm") + extra
    assert [each.name for each in wire.decode_names(payload).packages] == ["a", "b"]
    assert registry_chunks.split(payload) == ("hexpm", {"a": first, "b": second})
    with pytest.raises(Malformed):
        registry_chunks.split(payload[:-1])


@given(st.binary(max_size=300))
def test_splitting_arbitrary_bytes_raises_only_malformed(data: bytes) -> None:
    with suppress(Malformed):
        registry_chunks.split(data)


@given(st.data())
def test_a_truncated_list_is_malformed(data: st.DataObject) -> None:
    payload = wire.encode_names("hexpm", [wire.NamesEntry(f"p{n}", NOW) for n in range(5)])
    cut = data.draw(st.integers(0, len(payload) - 1))
    with pytest.raises(Malformed):
        registry_chunks.split(payload[:cut])


ARCHIVES = sorted((GOLDEN / "docs").glob("*.tar.gz"))


def _is_refused(body: bytes) -> bool:
    try:
        verification.verify_archive(body)
    except BadUpstreamResponse:
        return True
    return False


def test_upstream_docs_archives_need_only_be_valid_gzip() -> None:
    reported = {path.name: _is_refused(path.read_bytes()) for path in ARCHIVES}
    assert [name for name, refused in reported.items() if refused] == ["plain_tar.tar.gz"]


def test_a_truncated_docs_archive_is_rejected() -> None:
    body = (GOLDEN / "docs" / "no_index.tar.gz").read_bytes()
    assert all(_is_refused(body[:size]) for size in range(len(body)))
    assert _is_refused(b"<html></html>")
