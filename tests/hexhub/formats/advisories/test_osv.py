"""Reading advisories of the OSV format."""

from __future__ import annotations

import io
import json
import random
import zipfile
from typing import Any

import pytest
from hypothesis import given, strategies as st

from hexhub.errors import Malformed
from hexhub.formats.advisories import cvss_score, osv
from tests.hexhub.formats.advisories.osv_records import HIGH, advisory

pytestmark = pytest.mark.extended

V4 = "CVSS:4.0/AV:N/AC:L/AT:N/PR:N/UI:N/VC:H/VI:H/VA:H/SC:N/SI:N/SA:N"


def test_an_osv_record_is_parsed() -> None:
    entry = osv.read(advisory())

    assert entry.summary == "Acorns explode"
    assert (entry.vector, entry.score, entry.rating) == (HIGH, 7.5, "high")
    (about,) = entry.affected
    assert about == osv.Affected(
        "hexpm", "acorn", (osv.Range(None, "1.2.0"),), versions=("2.0.0-rc.1",)
    )
    assert entry.withdrawn_at is None


def test_the_purl_identifies_an_organization_package() -> None:
    package = {"ecosystem": "Hex", "name": "forest/acorn", "purl": "pkg:hex/forest/acorn"}
    (about,) = osv.read(advisory(affected=[{"package": package}])).affected
    assert (about.repository, about.package) == ("forest", "acorn")


def test_severity_prefers_the_newest_cvss_and_falls_back_to_the_label() -> None:
    both = [{"type": "CVSS_V3", "score": HIGH}, {"type": "CVSS_V4", "score": V4}]
    assert osv.read(advisory(severity=both)).vector == V4
    words = osv.read(advisory(severity=[], database_specific={"severity": "MODERATE"}))
    assert (words.score, words.rating) == (None, "medium")


def test_the_highest_of_several_ratings_applies():
    low = {"type": "CVSS_V3", "score": "CVSS:3.1/AV:N/AC:H/PR:N/UI:N/S:U/C:L/I:N/A:N"}
    high = low | {"score": HIGH}
    for severity in ([low, high], [high, low]):
        assert osv.read(advisory(severity=severity)).vector == HIGH
    labeled = advisory(severity=[low], database_specific={"severity": "CRITICAL"})
    assert osv.read(labeled).rating == "critical"


def test_range_events_are_parsed_into_version_ranges() -> None:
    events = [
        {"introduced": "1.0.0"},
        {"last_affected": "1.3.0"},
        {"introduced": "2.0.0"},
    ]
    package = {"ecosystem": "Hex", "name": "acorn"}
    ranges = [{"type": "SEMVER", "events": events}]
    (about,) = osv.read(advisory(affected=[{"package": package, "ranges": ranges}])).affected
    assert about.ranges == (osv.Range("1.0.0", None, "1.3.0"), osv.Range("2.0.0"))


@pytest.mark.parametrize(
    "changed",
    [{"id": None}, {"id": "a b"}, {"modified": None}, {"modified": "soon"}, {"withdrawn": 7}],
)
def test_an_invalid_advisory_is_rejected(changed: dict[str, Any]) -> None:
    with pytest.raises(Malformed):
        osv.read(advisory(**changed))


json_values = st.recursive(
    st.none() | st.booleans() | st.integers() | st.text(max_size=20),
    lambda inner: st.lists(inner, max_size=4) | st.dictionaries(st.text(max_size=9), inner),
    max_leaves=12,
)


@given(field=st.sampled_from(sorted(advisory())), value=json_values)
def test_wrong_types_are_refused_or_left_out(field: str, value: object) -> None:
    try:
        osv.read(advisory() | {field: value})
    except Malformed:
        assert field in ("id", "modified", "published", "withdrawn")


@given(vector=st.text() | st.just(HIGH).map(lambda text: text[:-1]))
def test_an_invalid_cvss_vector_has_no_score(vector: str) -> None:
    assert cvss_score.score(vector) is None


def test_cvss_scores_map_to_severity_ratings() -> None:
    words = [cvss_score.rating(value) for value in (0.0, 0.1, 4.0, 7.0, 9.0)]
    assert words == ["none", "low", "medium", "high", "critical"]


def with_events(*events, name="acorn", **more):
    ranges = [{"type": "SEMVER", "events": [dict([each.split()]) for each in events]}]
    return advisory(
        affected=[{"package": {"ecosystem": "Hex", "name": name}, "ranges": ranges} | more]
    )


def test_ranges_agree_with_the_osv_evaluation_algorithm():
    chance, versions = random.Random(1), [f"1.{n}.0" for n in range(10)]
    for _ in range(500):
        kinds = [
            "introduced",
            *chance.choices(["introduced", "fixed", "last_affected", "limit"], k=4),
        ]
        events = list(zip(chance.sample(versions, 5), kinds, strict=True))
        chance.shuffle(events)
        entry = osv.read(with_events(*(f"{kind} {at}" for at, kind in events)))
        limit = max((at for at, kind in events if kind == "limit"), default="2")
        for version in versions:
            expected = False
            for at, kind in sorted(events):
                if kind != "limit" and (
                    version > at or (version == at and kind != "last_affected")
                ):
                    expected = kind == "introduced"
            assert (expected and version < limit) == any(
                each.introduced <= version < (each.fixed or "2") and version <= (each.last or "2")
                for each in entry.affected[0].ranges
            ), events


@pytest.mark.parametrize(
    ("events", "expected", "problems"),
    [
        (["introduced v1.0", "fixed 1.2"], ("1.0.0", "1.2.0"), 0),
        (["introduced 0", "introduced 2.0", "fixed 2.0", "fixed 3.0"], (None, "3.0.0"), 0),
        (["last_affected 1.0", "introduced 1.0"], ("1.0.0", None, "1.0.0"), 0),
        (["introduced 1.0", "fixed soon"], ("1.0.0",), 1),
        (["introduced early", "fixed 1.0"], (None, "1.0.0"), 1),
        (["fixed 1.0"], (None, "1.0.0"), 1),
    ],
)
def test_bounds_are_read_or_reported_and_left_open(events, expected, problems):
    entry = osv.read(with_events(*events, name="Samly"))
    assert entry.affected == (osv.Affected("hexpm", "samly", (osv.Range(*expected),)),)
    assert len(entry.problems) == problems


def test_no_package_or_severity_is_dropped_silently():
    value = with_events("introduced 0", severity=[{"type": "CVSS_V4", "score": V4}])
    assert osv.read(value).rating == "critical"
    assert len(osv.read(advisory(affected=advisory()["affected"] * 300)).affected) == 300
    mistyped = osv.read(advisory(severity=[], database_specific={"severity": "CRITCAL"}))
    assert mistyped.problems == ("cannot read the severity 'CRITCAL'",)


def test_mutated_exports_are_read_or_rejected():
    chance, plain, zipped = random.Random(1), json.dumps(advisory()).encode(), io.BytesIO()
    with zipfile.ZipFile(zipped, "w") as archive:
        archive.writestr(zipfile.ZipInfo("a.json"), plain, zipfile.ZIP_DEFLATED)
    rejected = 0
    for _ in range(2000):
        data = bytearray(chance.choice((plain, zipped.getvalue())))
        data[chance.randrange(len(data))] = chance.randrange(256)
        try:
            list(osv.read_export(bytes(data), []))
        except Malformed:
            rejected += 1
    assert 0 < rejected < 2000


def test_wrong_types_at_any_depth_are_tolerated():
    chance = random.Random(1)

    def mutate(value):
        if chance.random() < 0.08:
            return chance.choice([None, 1.5, True, "", "x", [], [[]], {}, {"a": {}}])
        if isinstance(value, dict):
            return {key: mutate(each) for key, each in value.items()}
        return list(map(mutate, value)) if isinstance(value, list) else value

    for _ in range(1000):
        entry = osv.read(advisory(affected=mutate(advisory()["affected"])))
        assert entry.problems or all(each.ranges or each.versions for each in entry.affected)


@pytest.mark.parametrize("data", [b"", b"\xef\xbb\xbf\r\n"])
def test_an_empty_file_is_not_a_successful_import(data):
    with pytest.raises(Malformed, match="the file is empty"):
        list(osv.read_export(data, []))


@pytest.mark.parametrize("key", ["Affected", "affects", "package"])
def test_packages_under_another_key_are_reported(key):
    record = advisory()
    record[key] = record.pop("affected")
    (problem,) = osv.read(record).problems
    assert key in problem
