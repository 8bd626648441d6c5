"""Splits a changelog into sections by version and renders the changes between two releases."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterator
from typing import NamedTuple

from hexhub.errors import Malformed
from hexhub.formats.packages.version import SortKey, Version
from hexhub.sandbox.rendering import readme

SHOWN_MAX = 30_000
"""Maximum characters per page. Longer changelogs are truncated at a section boundary."""
LINE_MAX = 200
"""Longer lines are not treated as headings."""
_ATX = re.compile(r" {0,3}(#{1,6})[ \t]+(.+)")
_UNDERLINE = re.compile(r" {0,3}(=+|-+)[ \t]*")
_PLAIN = re.compile(r"[\[*v]{0,4}\d+\.\d+\.\d+\b")
_VERSION = re.compile(r"(?<![\w.])v?(\d{1,9}\.\d{1,9})(\.\d{1,9})?(-[0-9A-Za-z][0-9A-Za-z.-]*)?")
_LINK_DEFINITION = re.compile(r"^\[[^\]^\n]{1,200}\]:[ \t]*\S+[ \t]*$", re.MULTILINE)
_FENCE = re.compile(r" {0,3}(```|~~~)")


class Section(NamedTuple):
    """The lines from `start` to `end`. `version` is None if no heading gives one."""

    version: SortKey | None
    start: int
    end: int


class RenderedChangelog(NamedTuple):
    """A changelog or an excerpt as HTML. `whole` is false if it was truncated."""

    html: str
    whole: bool


def render(
    text: str, path: str, files: str, raw: str, old: str = "", new: str = "", earlier: str = ""
) -> RenderedChangelog:
    """Render the changelog at `path`, or only the changes after `old` up to `new`.

    `earlier` is the changelog of `old`. It is diffed when no heading has a matching version.
    """
    whole = text
    if new:
        text = changes_between(text, old, new, earlier)
    shown = _truncate(text)
    if not shown.strip():
        return RenderedChangelog("", whole=True)
    # Headings often use reference links, which are defined at the end of the file.
    addresses = "" if shown == whole else "\n\n" + "\n".join(_LINK_DEFINITION.findall(whole))
    return RenderedChangelog(
        readme.render(shown + addresses, path, files, raw).html, len(shown) == len(text)
    )


def changes_between(text: str, old: str, new: str, earlier: str) -> str:
    """Return the sections after version `old`, up to and including `new`."""
    first, last = Version.parse(old).sort_key, Version.parse(new).sort_key
    if last <= first:
        return ""
    lines = text.split("\n")
    found = [
        each for each in split_sections(lines) if each.version and first < each.version <= last
    ]
    if found:
        return "\n".join("\n".join(lines[each.start : each.end]) for each in found)
    return _added_lines(lines, earlier.split("\n")) if earlier else ""


def _added_lines(lines: list[str], before: list[str]) -> str:
    """Return the lines between the common prefix and the common suffix."""
    start, most = 0, min(len(lines), len(before))
    while start < most and lines[start] == before[start]:
        start += 1
    end = 0
    while end < most - start and lines[-1 - end] == before[-1 - end]:
        end += 1
    return "\n".join(lines[start : len(lines) - end])


def split_sections(lines: list[str]) -> list[Section]:
    """Split a changelog at its version headings.

    Subheadings can also contain versions, as in `Deprecated since 1.2.0`, so the split uses the
    most common level of version heading.
    """
    headings = list(_headings(lines))
    depths = Counter(depth for _, depth, version in headings if version)
    if not depths:
        return [Section(None, 0, len(lines))]
    usual = depths.most_common(1)[0][0]
    starts = [(at, version) for at, depth, version in headings if depth <= usual]
    if starts[0][0]:
        starts.insert(0, (0, None))
    ends = [at for at, _ in starts[1:]] + [len(lines)]
    return [Section(version, at, end) for (at, version), end in zip(starts, ends, strict=True)]


def _headings(lines: list[str]) -> Iterator[tuple[int, int, SortKey | None]]:
    """Yield the line index, level and version of each heading."""
    fence, blank = "", True
    for at, line in enumerate(lines):
        if mark := _FENCE.match(line):
            fence = "" if fence == mark[1] else fence or mark[1]
        elif not fence and line.strip() and len(line) <= LINE_MAX:
            below = lines[at + 1] if at + 1 < len(lines) else ""
            if atx := _ATX.match(line):
                yield at, len(atx[1]), _version(atx[2])
            elif blank and len(below) <= LINE_MAX and (under := _UNDERLINE.fullmatch(below)):
                yield at, 1 if under[1].startswith("=") else 2, _version(line)
            elif blank and _PLAIN.match(line):
                yield at, 7, _version(line)
        blank = not line.strip()


def _version(text: str) -> SortKey | None:
    found = _VERSION.search(text)
    if found is None:
        return None
    try:
        return Version.parse(found[1] + (found[2] or ".0") + (found[3] or "").rstrip(".-")).sort_key
    except Malformed:
        return None


def _truncate(text: str) -> str:
    """Keep the sections that fit on a page. An oversized first one is cut at a paragraph."""
    if len(text) <= SHOWN_MAX:
        return text
    lines, shown = text.split("\n"), 0
    for section in split_sections(lines):
        size = sum(len(line) + 1 for line in lines[section.start : section.end])
        if shown + size > SHOWN_MAX:
            break
        shown += size
    return text[:shown] if shown else text[:SHOWN_MAX].rpartition("\n\n")[0] or text[:SHOWN_MAX]
