"""Parses advisories in the OSV (Open Source Vulnerability) 1.x format, with size limits."""

from __future__ import annotations

import io
import re
import zipfile
import zlib
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from datetime import datetime

import msgspec

from hexhub.errors import Malformed
from hexhub.formats.advisories import cvss_score, osv_ranges
from hexhub.formats.advisories.osv_ranges import Range
from hexhub.formats.decoding import DECODE_ERRORS
from hexhub.formats.dependencies import package_urls
from hexhub.formats.dependencies.package_urls import PackageName
from hexhub.formats.text import text_file
from hexhub.formats.text.times import parse_utc

ID = re.compile(r"[A-Za-z0-9][A-Za-z0-9._:-]{0,127}")
SUMMARY_LENGTH_MAX = 500
URL_LENGTH_MAX = 2_000
LIST_MAX = 200
MEMBERS_MAX = 100_000
MEMBER_SIZE_MAX = 4 * 1024 * 1024
UNPACKED_SIZE_MAX = 512 * 1024 * 1024
PACKAGES_MAX = 1_000
RECORD_SIZE_MAX = 256 * 1024
"""Limit for a parsed advisory, which must fit one transaction together with its index entries."""
BATCH_MAX = 20
PROBLEMS_MAX = 20
RATINGS = ("none", "low", "medium", "high", "critical")
WORDS = {each: each for each in RATINGS} | {"moderate": "medium"}

_READ_ERRORS = (
    msgspec.DecodeError,
    zipfile.BadZipFile,
    zlib.error,
    ValueError,
    RuntimeError,
    EOFError,
    OverflowError,
)

Rating = tuple[str | None, float | None, str]
"""CVSS vector, score and rating."""


@dataclass(frozen=True, slots=True)
class Affected:
    """The affected versions of one package, as ranges and as an explicit list."""

    repository: str
    package: str
    ranges: tuple[Range, ...] = ()
    versions: tuple[str, ...] = ()
    location: str | None = None
    """The purl's `repository_url`, which only the hub can resolve to a repository."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Vulnerability:
    """An advisory. `rating` is `none`, `low`, `medium`, `high`, `critical` or None."""

    id: str
    summary: str
    aliases: tuple[str, ...]
    published_at: datetime
    modified_at: datetime
    withdrawn_at: datetime | None
    vector: str | None
    score: float | None
    rating: str | None
    references: tuple[tuple[str, str], ...]
    affected: tuple[Affected, ...]
    other_ecosystem: bool = False
    """Whether it lists affected packages, none of which is a Hex package."""
    is_partial: bool = False
    """In a hub's export, whether the advisory names more packages of the same repository."""
    revised_at: datetime | None = None
    """In a hub's export since 0.7.0, when the advisory last changed on that hub."""
    problems: tuple[str, ...] = ()
    """The parts that could not be read."""


def read_export(data: bytes, problems: list[str]) -> Iterator[list[tuple[object, Vulnerability]]]:
    """Read JSON, a list, JSON lines or a ZIP of JSON files, in batches that fit one transaction.

    Each advisory is paired with its JSON value. Unreadable records and parts of records are
    reported in `problems`. Raises Malformed if nothing can be read.
    """
    batch: list[tuple[object, Vulnerability]] = []
    size = 0
    for place, value in _documents(data, problems):
        try:
            entry, record_size = read(value), len(msgspec.json.encode(value))
            if record_size > MEMBER_SIZE_MAX:
                raise Malformed(f"{entry.id}: too big")
        except (Malformed, RecursionError) as error:
            _skip(problems, place, error)
            continue
        problems += (f"{entry.id}: {each}" for each in entry.problems)
        if batch and (len(batch) == BATCH_MAX or size + record_size > RECORD_SIZE_MAX // 4):
            yield batch
            batch, size = [], 0
        batch.append((value, entry))
        size += record_size
    if batch:
        yield batch
    elif problems:
        raise Malformed(f"invalid OSV export: {'; '.join(problems[:3])}")


def _skip(problems: list[str], place: str, reason: object) -> None:
    if len(problems) >= MEMBERS_MAX:
        raise Malformed(
            f"invalid OSV export: more than {MEMBERS_MAX:,} errors, the first: {problems[0]}"
        )
    problems.append(f"{place} skipped: {reason}")


def _documents(data: bytes, problems: list[str]) -> Iterator[tuple[str, object]]:
    """The decoded JSON values, each with its position for error messages."""
    try:
        if zipfile.is_zipfile(io.BytesIO(data)):
            yield from _read_zip(data, problems)
        else:
            yield from _decode_records(data, "", problems)
    except _READ_ERRORS as error:
        raise Malformed(f"invalid OSV export: {error}") from None


def _read_zip(data: bytes, problems: list[str]) -> Iterator[tuple[str, object]]:
    with zipfile.ZipFile(io.BytesIO(data)) as archive:
        members = [
            each
            for each in archive.infolist()
            if each.filename.lower().endswith(".json") and not each.filename.startswith("__MACOSX/")
        ]
        if len(members) > MEMBERS_MAX or sum(one.file_size for one in members) > UNPACKED_SIZE_MAX:
            raise ValueError("the archive is too big")
        for member in members:
            name = member.filename[:200]
            try:
                if member.file_size > MEMBER_SIZE_MAX:
                    raise ValueError("the file is too big")
                # zipfile bounds the output of no other compression method
                if member.compress_type not in (zipfile.ZIP_STORED, zipfile.ZIP_DEFLATED):
                    raise ValueError("unsupported compression; use deflate")
                with archive.open(member) as file:
                    content = file.read(MEMBER_SIZE_MAX + 1)
                yield from _decode_records(content, f"{name}, ", problems)
            except (Malformed, *_READ_ERRORS) as error:
                _skip(problems, name, error)


def _decode_records(data: bytes, prefix: str, problems: list[str]) -> Iterator[tuple[str, object]]:
    if data.startswith(b"\x1f\x8b"):
        raise ValueError("the file is compressed with gzip: decompress it first")
    text = text_file.decode(data)
    if not text.strip():  # typically a failed download
        raise ValueError("the file is empty")
    try:
        value = msgspec.json.decode(text)
    except DECODE_ERRORS:
        if text.lstrip().partition("\n")[0].strip() in ("{", "["):
            raise  # one damaged document, not JSON lines
    else:
        for number, each in enumerate(value if isinstance(value, list) else [value], 1):
            yield f"{prefix}record {number}", each
        return
    for number, line in enumerate(io.StringIO(text), 1):
        try:
            if line.strip():
                yield f"{prefix}line {number}", msgspec.json.decode(line)
        except DECODE_ERRORS as error:
            _skip(problems, f"{prefix}line {number}", error)


def read(value: object) -> Vulnerability:
    """Parse an advisory from decoded JSON, omitting non-Hex packages. Raises Malformed."""
    if not isinstance(value, dict):
        raise Malformed("an advisory must be an object")
    id = value.get("id")
    if id is None and "vulns" in value:
        raise Malformed("this is the result of a query: import its list `vulns` instead")
    if not isinstance(id, str) or not ID.fullmatch(id):
        raise Malformed("an advisory must have an id")
    modified = _timestamp(value, "modified", id)
    if modified is None:
        raise Malformed(f"{id}: modified is required")
    problems: list[str] = []
    listed = _required_objects(value.get("affected"), "affected", problems)
    if "affected" not in value:
        problems += (
            f"{key!r:.60} is ignored: list the packages under 'affected'"
            for key in value
            if str(key).strip().lower().startswith(("affect", "package"))
        )
    packages = [(one, name) for one in listed if (name := _package(one.get("package"), problems))]
    if len(packages) > PACKAGES_MAX:
        raise Malformed(f"{id}: more than {PACKAGES_MAX:,} affected packages")
    version_problems = [] if value.get("withdrawn") else problems  # its versions have no effect
    affected = tuple(_affected(one, name, version_problems) for one, name in packages)
    rated = _highest_rating([value, *(one for one, _ in packages)], problems if packages else [])
    vector, score, rating = rated or (None, None, None)
    specific = next(iter(_objects([value.get("database_specific")])), {})
    entry = Vulnerability(
        id=id,
        summary=_summary(value, id),
        aliases=tuple(text for text in _texts(value.get("aliases")) if ID.fullmatch(text)),
        published_at=_timestamp(value, "published", id) or modified,
        modified_at=modified,
        withdrawn_at=_timestamp(value, "withdrawn", id),
        vector=vector,
        score=score,
        rating=rating,
        references=_references(value.get("references")),
        affected=affected,
        other_ecosystem=bool(listed) and not affected and not problems,
        is_partial=bool(specific.get("partial")),
        revised_at=_timestamp(specific, "hexhub_revised", id),
        problems=tuple(dict.fromkeys(problems))[:PROBLEMS_MAX],
    )
    if len(msgspec.msgpack.encode(entry)) > RECORD_SIZE_MAX:
        raise Malformed(f"{id}: too big: more than {RECORD_SIZE_MAX // 1024} KB")
    return entry


def _summary(value: dict[object, object], id: str) -> str:
    for field in ("summary", "details"):
        text = value.get(field)
        if isinstance(text, str) and text.strip():
            return " ".join(text.split(maxsplit=SUMMARY_LENGTH_MAX))[:SUMMARY_LENGTH_MAX]
    return id


def _timestamp(value: dict[object, object], field: str, id: str) -> datetime | None:
    text = value.get(field)
    if text is None:
        return None
    try:
        return parse_utc(str(text))
    except ValueError:
        raise Malformed(f"{id}: {field} must be an ISO 8601 timestamp") from None


def _objects(value: object) -> list[dict[object, object]]:
    found = value if isinstance(value, list) else []
    return [item for item in found[:LIST_MAX] if isinstance(item, dict)]


def _texts(value: object) -> list[str]:
    found = value if isinstance(value, list) else []
    return [item for item in found[:LIST_MAX] if isinstance(item, str)]


def _required_objects(value: object, field: str, problems: list[str]) -> list[dict[object, object]]:
    """The objects of a list that decides findings, so nothing in it is dropped silently."""
    items = value if isinstance(value, list) else [] if value is None else [value]
    found = [item for item in items if isinstance(item, dict)]
    if len(found) < len(items):
        problems.append(f"{field} must be a list of objects")
    return found


def _highest_rating(sources: Sequence[dict[object, object]], problems: list[str]) -> Rating | None:
    """The highest rating of the advisory and its affected packages."""
    ratings = [rating for each in sources for rating in _ratings(each, problems)]
    return max(ratings, key=lambda each: (RATINGS.index(each[2]), each[1] or 0), default=None)


def _ratings(value: dict[object, object], problems: list[str]) -> list[Rating]:
    """Return the readable CVSS vectors, newest version first, and then the severity labels."""
    given = _required_objects(value.get("severity"), "severity", problems)[:LIST_MAX]
    given.sort(key=lambda one: str(one.get("type")), reverse=True)
    texts = [str(one.get("score")).strip() for one in given]
    found: list[Rating] = [
        (vector, score, cvss_score.rating(score))
        for vector in texts
        if (score := cvss_score.score(vector)) is not None
    ]
    for field in ("database_specific", "ecosystem_specific"):
        specific = value.get(field)
        if isinstance(specific, dict) and specific.get("severity"):
            texts.append(str(specific["severity"]).strip())
    found += [(None, None, word) for text in texts if (word := WORDS.get(text.lower()))]
    if not found:
        unread = (text for text in texts if text.lower() != "unknown")
        problems += (f"cannot read the severity {text!r:.80}" for text in unread)
    return found


def _references(value: object) -> tuple[tuple[str, str], ...]:
    found = []
    for one in _objects(value):
        kind, url = one.get("type"), one.get("url")
        if isinstance(url, str) and re.match(r"https?://", url) and len(url) <= URL_LENGTH_MAX:
            found.append((str(kind or "WEB")[:50], url))
    return tuple(found)


def _package(value: object, problems: list[str]) -> PackageName | None:
    """The Hex package that an entry names."""
    if not isinstance(value, dict):
        if value is not None:  # entries about a Git repository have no package
            problems.append("package must be an object")
        return None
    ecosystem, purl, name = (
        str(value.get(field) or "").strip().lower() for field in ("ecosystem", "purl", "name")
    )
    if (
        ecosystem.partition(":")[0] not in ("hex", "hexpm", "hex.pm")
        and purl[:8] != package_urls.PREFIX
    ):
        if ecosystem in ("", "elixir", "erlang", "gleam", "mix") and not purl:
            problems.append(f"{name!r:.60} is ignored: the ecosystem must be Hex")
        return None
    found = package_urls.parse(str(value.get("purl") or "").strip(), name)
    if found is None:
        problems.append(f"{name or purl!r:.60} is not a valid package name")
    elif (named := package_urls.parse("", name)) and (
        named.name != found.name
        or ("/" in name and not found.location and named.repository != found.repository)
    ):
        problems.append(
            f"the name {name} contradicts the purl, so the entry applies only to "
            f"{found.repository}/{found.name}; correct one of them"
        )
    return found


def _affected(value: dict[object, object], package: PackageName, problems: list[str]) -> Affected:
    own: list[str] = []
    ranges: list[Range] = []
    for one in _required_objects(value.get("ranges"), "ranges", own):
        kind = str(one.get("type")).upper()
        if kind in ("SEMVER", "ECOSYSTEM"):
            events = _required_objects(one.get("events"), "events", own)
            ranges += osv_ranges.intervals([pair for each in events for pair in each.items()], own)
        elif kind != "GIT":
            own.append(f"a range of type {kind!r:.30} is ignored")
    versions = []
    listed = value.get("versions") or []
    for text in listed if isinstance(listed, list) else [listed]:
        if (version := osv_ranges.parse_version(text)) is not None:
            versions.append(str(version))
        elif re.search("[0-9*]", str(text)):  # Git tags such as `latest` name no release
            own.append(f"cannot read the version {text!r:.60}")
    if not ranges and not versions:
        own.append("no affected version is listed, so no release matches")
    problems += (f"{package.name}: {each}" for each in own)
    return Affected(
        package.repository, package.name, tuple(ranges), tuple(versions), package.location
    )
