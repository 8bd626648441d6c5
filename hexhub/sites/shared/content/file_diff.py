"""Compares the files of two releases: content, type, permissions, encoding and line endings.

Only the displayed lines are highlighted, because highlighting takes ten times as long as comparing.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from pathlib import PurePosixPath
from typing import Any

from markupsafe import Markup

from hexhub.formats.text import source_text
from hexhub.formats.text.control_characters import for_source
from hexhub.formats.text.source_text import Text
from hexhub.http.call import Call
from hexhub.sandbox.rendering.renderer import RenderLimitExceeded, RenderPending
from hexhub.storage.unpacked import Pack, PackedFile

FILE_MAX = 300_000
INPUT_LINES_MAX = 20_000
"""The maximum number of lines in both versions of a file together."""
OPEN_LINES = 200
"""A file with more changed lines than this starts collapsed."""
LINES_MAX = 600
LENGTH_MAX = 150_000
"""The maximum number of diff lines and characters on one page."""
GENERATED_SUFFIXES = (".min.js", ".min.css", ".map", ".lock", "package-lock.json")
"""Suffixes of generated files, which are diffed only on request."""
NOTHING = Text("", "", "")


@dataclass(frozen=True, slots=True)
class FileDiff:
    """A changed file.

    `notes` describe changes that the hunks do not show, or explain why there are no hunks.
    `later` means that the diff is on a separate page.
    """

    path: str
    kind: str
    notes: list[str]
    hunks: Sequence[dict[str, Any]] = ()
    later: bool = False

    @property
    def added(self) -> int:
        """The number of added lines."""
        return self._signs("+")

    @property
    def removed(self) -> int:
        """The number of removed lines."""
        return self._signs("-")

    @property
    def shown(self) -> int:
        """The number of displayed lines, including context."""
        return sum(len(hunk["lines"]) for hunk in self.hunks)

    @property
    def length(self) -> int:
        """The number of characters in the displayed lines."""
        return sum(len(line[3]) for hunk in self.hunks for line in hunk["lines"])

    def _signs(self, sign: str) -> int:
        return sum(line[0] == sign for hunk in self.hunks for line in hunk["lines"])


def changed_paths(before: Pack, after: Pack) -> tuple[list[str], list[str]]:
    """Return the changed paths, and separately the paths where only the file mode differs.

    Only the executable bit counts as a change: the other bits depend on the build machine.
    """
    found, permissions = [], []
    for path in sorted(before.entries.keys() | after.entries.keys()):
        old, new = before.entries.get(path), after.entries.get(path)
        if old is None or new is None or _identity(old) != _identity(new):
            found.append(path)
        elif old.mode != new.mode:
            permissions.append(path)
    return found, permissions


def _identity(entry: PackedFile) -> tuple[str, bool, bool]:
    return entry.digest, entry.link, entry.executable


async def compare(
    call: Call,
    account: str,
    before: Pack,
    after: Pack,
    paths: Sequence[str],
    changelog: str | None,
    *,
    ignore_whitespace: bool = False,
) -> list[FileDiff]:
    """Diff files within the page's time and size limits.

    `changelog` is a path to collapse because the page already shows its new entries.
    """
    found, lines, length = [], 0, 0
    clock = asyncio.get_running_loop().time
    until = clock() + call.hub.timings.diff_s
    for path in paths:
        if path.endswith(GENERATED_SUFFIXES):
            found.append(FileDiff(path, _kind(before, after, path), [], later=True))
            continue
        max_wait_s = max(0.0, until - clock())
        each = await _diff_file(call, account, before, after, path, max_wait_s, ignore_whitespace)
        large = path == changelog or each.added + each.removed > OPEN_LINES
        if large or lines + each.shown > LINES_MAX or length + each.length > LENGTH_MAX:
            each = replace(each, later=True)
        else:
            lines, length = lines + each.shown, length + each.length
        found.append(each)
    until = clock() + call.hub.timings.diff_highlight_s
    for at, each in enumerate(found):
        if each.hunks and not each.later and clock() < until:
            found[at] = await _highlight(call, account, before, after, each, until - clock())
    return found


async def compare_one(
    call: Call,
    account: str,
    before: Pack,
    after: Pack,
    path: str,
    *,
    ignore_whitespace: bool = False,
) -> FileDiff:
    """Diff a single file, ignoring the page size limits."""
    timings = call.hub.timings
    found = await _diff_file(call, account, before, after, path, timings.diff_s, ignore_whitespace)
    return await _highlight(call, account, before, after, found, timings.diff_highlight_s)


async def _highlight(
    call: Call, account: str, before: Pack, after: Pack, file: FileDiff, max_wait_s: float
) -> FileDiff:
    """Add syntax highlighting to a diff, or return it unchanged on timeout."""
    old, new = before.entries.get(file.path), after.entries.get(file.path)
    every = [line for hunk in file.hunks for line in hunk["lines"]]
    if not every:
        return file
    name = PurePosixPath(file.path).name
    removed = [line[1] for line in every if line[0] == "-"]
    current = [line[2] for line in every if line[2]]
    # The whitespace option selects other lines of the same files.
    selection = str(hash((tuple(removed), tuple(current))))
    try:
        was, now = await call.hub.sandbox.rendering.render(
            ("colours", name, old.digest if old else "", new.digest if new else "", selection),
            "colours",
            account=account,
            max_wait_s=max_wait_s,
            old=_text(before, old),
            new=_text(after, new),
            name=name,
            before=removed,
            after=current,
        )
    except RenderLimitExceeded:
        return file

    def drawn(line: Sequence[Any]) -> tuple[Any, ...]:
        sign, i, j, text = line
        html = now.get(j) if j else was.get(i)
        return sign, i, j, text if html is None else Markup(html)

    hunks = [
        {"head": each["head"], "lines": [drawn(line) for line in each["lines"]]}
        for each in file.hunks
    ]
    return replace(file, hunks=hunks)


def _text(pack: Pack, entry: PackedFile | None) -> str:
    """Return a file's text, normalized for diffing."""
    read = source_text.read(pack.read(entry)) if entry else None
    return for_source(read.lines) if read else ""


def _kind(before: Pack, after: Pack, path: str) -> str:
    if path not in before.entries:
        return "added"
    return "changed" if path in after.entries else "removed"


async def _diff_file(
    call: Call,
    account: str,
    before: Pack,
    after: Pack,
    path: str,
    max_wait_s: float,
    ignore_whitespace: bool,
) -> FileDiff:
    old, new = before.entries.get(path), after.entries.get(path)
    kind = _kind(before, after, path)
    notes = list(_metadata_notes(old, new))
    if old and new and old.digest == new.digest:
        return FileDiff(path, kind, notes)
    if max(entry.size for entry in (old, new) if entry) > FILE_MAX:
        notes.append(f"Too large to compare here: the limit is {FILE_MAX:,} bytes.")
        return FileDiff(path, kind, notes)
    first = source_text.read(before.read(old)) if old else NOTHING
    second = source_text.read(after.read(new)) if new else NOTHING
    if first is None or second is None:
        return FileDiff(path, kind, [*notes, "Binary file."])
    if old and new:
        notes += _text_notes(first, second)
    if first.lines == second.lines:
        return FileDiff(path, kind, notes)
    if _count_lines(first.lines) + _count_lines(second.lines) > INPUT_LINES_MAX:
        limit = f"{INPUT_LINES_MAX:,} lines in both versions together"
        return FileDiff(path, kind, [*notes, f"Too long to compare here: the limit is {limit}."])
    key = ("changes", *(each.digest if each else "" for each in (old, new)), str(ignore_whitespace))
    shown = {"old": for_source(first.lines), "new": for_source(second.lines)}
    try:
        hunks = await call.hub.sandbox.rendering.render(
            key,
            "changes",
            account=account,
            max_wait_s=max_wait_s,
            ignore_whitespace=ignore_whitespace,
            **shown,
        )
    except RenderPending:
        return FileDiff(path, kind, notes, later=True)
    except RenderLimitExceeded:
        return FileDiff(path, kind, [*notes, "Too many changes to display."])
    if ignore_whitespace and not hunks:
        notes.append("Only whitespace changed.")
    return FileDiff(path, kind, notes, hunks)


def _count_lines(text: str) -> int:
    return text.removesuffix("\n").count("\n") + 1 if text else 0


def _metadata_notes(old: PackedFile | None, new: PackedFile | None) -> Iterator[str]:
    """Notes on differences in type and permissions."""
    was_link, is_link = bool(old and old.link), bool(new and new.link)
    if was_link and is_link:
        yield "Symbolic link. The diff shows its target."
    elif is_link:
        yield "Changed to a symbolic link." if old else "Symbolic link. The diff shows its target."
    elif was_link:
        yield "No longer a symbolic link." if new else "Symbolic link removed."
    elif old and new and old.executable != new.executable:
        change = f"permissions {old.mode & 0o777:o} → {new.mode & 0o777:o}"
        yield f"{'Now executable' if new.executable else 'No longer executable'}: {change}."


def _text_notes(old: Text, new: Text) -> Iterator[str]:
    """Notes on differences that editors hide."""
    if old.encoding != new.encoding:
        yield f"Encoding: {old.encoding} → {new.encoding}."
    if old.line_ends != new.line_ends and old.line_ends and new.line_ends:
        yield f"Line endings: {old.line_ends} → {new.line_ends}."
    if old.text and new.text and old.lines.endswith("\n") != new.lines.endswith("\n"):
        yield f"Newline at end of file {'added' if new.lines.endswith(chr(10)) else 'removed'}."
