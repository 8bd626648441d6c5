"""Converts OSV ranges to intervals, with OSV's evaluation algorithm, and requirements to ranges."""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass, replace

from hexhub.errors import Malformed
from hexhub.formats.packages.version import Condition, Requirement, Version

_LOOSE = re.compile(r"[vV]?([0-9]{1,20})(?:\.([0-9]{1,20}))?(?:\.([0-9]{1,20}))?([-+].{1,200})?")
_EVENTS = ("introduced", "fixed", "last_affected", "limit")


@dataclass(frozen=True, slots=True)
class Range:
    """Versions from `introduced` (None: the first) to before `fixed`, or up to `last`."""

    introduced: str | None = None
    fixed: str | None = None
    last: str | None = None


def parse_version(value: object) -> Version | None:
    """Parse a version, accepting `v1.2.0` and `1.2` for `1.2.0`."""
    match = _LOOSE.fullmatch(value.strip()) if isinstance(value, str) else None
    if match is None:
        return None
    numbers = ".".join(str(int(part or 0)) for part in match.group(1, 2, 3))
    try:
        return Version.parse(numbers + (match[4] or ""))
    except Malformed:
        return None


def intervals(events: Sequence[tuple[object, object]], problems: list[str]) -> list[Range]:
    """Return the affected intervals of `(kind, version)` events, which may be in any order.

    An unreadable bound is reported in `problems` and left open, so no affected version is missed.
    """
    by_version: dict[Version, set[object]] = {}
    limits: list[Version | None] = []
    from_first = not any(kind == "introduced" for kind, _ in events)
    if from_first:
        problems.append("a range has no introduced event; it starts at the first version")
    for kind, text in events:
        version = parse_version(text)
        if kind == "introduced" and text in ("0", 0):
            from_first = True
        elif kind == "limit" and (version is not None or text == "*"):
            limits.append(version)
        elif kind in _EVENTS and version is not None:
            by_version.setdefault(version, set()).add(kind)
        else:
            problems.append(f"cannot read {kind!s:.30} {text!r:.60}; that bound is left open")
            if kind == "introduced":
                fixes = [v for k, t in events if k in _EVENTS[1:3] and (v := parse_version(t))]
                return _widest(events, fixes)
    known_limits = [each for each in limits if each is not None]
    limit = max(known_limits) if limits and len(known_limits) == len(limits) else None
    return _sweep(by_version, Range() if from_first else None, limit)


def from_requirement(requirement: Requirement) -> list[dict[str, object]]:
    """Return the OSV ranges that match the same versions as a requirement. Raises Malformed."""
    ranges: list[dict[str, object]] = []
    for conditions in requirement.alternatives:
        starts, ends = zip(*map(_bounds, conditions), strict=True)
        start = max(filter(None, starts), default=None)
        events = [{"introduced": str(start or 0)}]
        if known := [each for each in ends if each]:
            end, is_inclusive = min(known)
            if start and (start > end or (start == end and not is_inclusive)):
                raise Malformed("a range is empty: join separate ranges with `or`")
            events.append({"last_affected" if is_inclusive else "fixed": str(end)})
        ranges.append({"type": "SEMVER", "events": events})
    return ranges


def _bounds(condition: Condition) -> tuple[Version | None, tuple[Version, bool] | None]:
    """Return the first version of a condition, and its end with whether that is included."""
    own = condition.version
    match condition.operator:
        case "==":
            return own, (own, True)
        case "<" | "<=":
            return None, (own, condition.operator == "<=")
        case ">=":
            return own, None
        case ">":  # OSV has no exclusive start, and the pre-release 0 precedes all others
            following = own if own.pre else replace(own, patch=own.patch + 1)
            return replace(following, pre=(*own.pre, 0)), None
        case "~>":
            series = (own.major, own.minor + 1) if condition.patch_given else (own.major + 1, 0)
            return own, (Version(*series, 0, (0,)), False)
    raise Malformed("!= is not supported: write '< 1.2.0 or > 1.2.0'")


def _widest(events: Sequence[tuple[object, object]], ends: Sequence[Version]) -> list[Range]:
    """The interval that covers all events, for a range whose start cannot be placed."""
    if len(ends) < sum(kind == "introduced" for kind, _ in events):
        return [Range()]
    inclusive = any(kind == "last_affected" for kind, _ in events)
    return [Range(last=str(max(ends))) if inclusive else Range(fixed=str(max(ends)))]


def _sweep(
    events: dict[Version, set[object]], current: Range | None, limit: Version | None
) -> list[Range]:
    found = []
    for version in sorted(events, key=lambda each: each.sort_key):
        if limit is not None and version >= limit:
            break
        kinds = events[version]
        # `introduced` and `fixed` at one version cancel out: adjacent intervals, or an empty one.
        if current is None and "introduced" in kinds and "fixed" not in kinds:
            current = Range(str(version))
        elif current is not None and "fixed" in kinds and "introduced" not in kinds:
            found.append(replace(current, fixed=str(version)))
            current = None
        if current is not None and "last_affected" in kinds:
            reopened = "introduced" in kinds and current.introduced != str(version)
            if not reopened or "fixed" in kinds:
                found.append(replace(current, last=str(version)))
                current = None
    if current is not None:
        found.append(replace(current, fixed=str(limit) if limit else None))
    return found
