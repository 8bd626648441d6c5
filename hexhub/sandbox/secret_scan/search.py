"""Searches the files of a package for credentials. A finding never contains the value.

Small files are scanned together and large files in overlapping windows, so memory use does not
depend on the package's contents.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from functools import cache
from itertools import chain
from typing import Any

import re2

from hexhub.sandbox.secret_scan.key_candidates import KeyCandidates
from hexhub.sandbox.secret_scan.plausibility import is_embedded, is_plausible
from hexhub.sandbox.secret_scan.rules import FILES, GENERIC_KIND, RULES, Rule

WINDOW = 1 << 20
"""Size of a scan window in bytes."""
OVERLAP = 8 << 10
"""Bytes that two windows of a file share: more than any expression can match."""
FINDINGS_MAX = 100
"""Maximum number of findings reported. A package with more needs a full review anyway."""
STEP = 8 << 10
"""Block size of the keyword prefilter. A rule runs only around blocks that contain its keyword."""
KEYWORD_MAX = 200
CONTEXT = 2 << 10
"""Context in bytes: more than any pattern needs before or after its keyword."""
DFA_SIZE = 64 << 20
FILE_SEPARATOR = b"\n\0\n"
"""Separates files in the buffer, so that no match spans two files."""
_HEAD = 16


@dataclass(frozen=True, slots=True, order=True)
class Match:
    """The location of a suspected credential. `line` is 0 if the file name matched."""

    file: str
    line: int
    kind: str


class FileScanner:
    """Scans a sequence of files and collects the findings."""

    def __init__(self, *, keys_only: bool = False) -> None:
        """`keys_only` skips the rules, for files that are exempt from them."""
        self._keys_only = keys_only
        self.candidates = KeyCandidates()
        self.found: set[Match] = set()
        self._buffer = bytearray()
        self._parts: list[_Part] = []

    def scan_file(self, path: str, pieces: Iterable[bytes | memoryview]) -> None:
        """Feed a file's chunks to the secret scanner. `finish` returns the findings."""
        for rule in () if self._keys_only else FILES:
            if rule.path.fullmatch(path):
                self.found.add(Match(path, 0, rule.kind))
                break
        part = _Part(len(self._buffer), path)
        self._parts.append(part)
        for piece in _strip_wide_encoding(pieces):
            self._buffer += piece
            if len(self._buffer) >= WINDOW:
                self._search()
                self._slide()
        self._buffer += FILE_SEPARATOR

    def finish(self) -> tuple[Match, ...]:
        """Scan the remaining buffer and return the findings, sorted by file and line."""
        self._search()
        specific = (each for each in self.found if each.kind != GENERIC_KIND)
        duplicates = {Match(each.file, each.line, GENERIC_KIND) for each in specific}
        return tuple(sorted(self.found - duplicates))[:FINDINGS_MAX]

    def _slide(self) -> None:
        """Keep the tail of the current file, because a credential can span two windows."""
        part = self._parts[-1]
        keep_from = max(len(self._buffer) - OVERLAP, part.start)
        lines = part.lines + self._buffer.count(b"\n", part.start, keep_from)
        del self._buffer[:keep_from]
        self._parts = [_Part(0, part.path, lines)]

    def _search(self) -> None:
        text = bytes(self._buffer)
        starts = [part.start for part in self._parts]
        for part, end in zip(self._parts, [*starts[1:], len(text)], strict=False):
            self.candidates.collect(part.path, text[part.start : end], part.lines + 1)
        if self._keys_only:
            return
        for rule, expression, start, end in _candidate_spans(text):
            for match in expression.finditer(text[start:end]):
                if len(self.found) >= 10 * FINDINGS_MAX:
                    break
                group = 1 if expression.groups else 0
                if not is_plausible(match.group(group), match.group(0), rule.entropy):
                    continue
                if is_embedded(text, start + match.start(), start + match.end(group)):
                    continue
                at = start + match.start(group)
                part = self._parts[bisect_right(starts, at) - 1]
                line = part.lines + text.count(b"\n", part.start, at) + 1
                self.found.add(Match(part.path, line, rule.kind))


@dataclass(frozen=True, slots=True)
class _Part:
    """A file's offset in the buffer, and the number of its lines in earlier windows."""

    start: int
    path: str
    lines: int = 0


def _strip_wide_encoding(pieces: Iterable[bytes | memoryview]) -> Iterator[bytes | memoryview]:
    """Drop the zero bytes of a UTF-16 or UTF-32 file, which leaves its ASCII text intact."""
    rest, head = iter(pieces), b""
    while len(head) < _HEAD and (piece := next(rest, None)) is not None:
        head += piece
    has_mark = head.startswith((b"\xff\xfe", b"\xfe\xff", b"\0\0\xfe\xff"))
    wide = has_mark or {head[0:_HEAD:2].count(0), head[1:_HEAD:2].count(0)} == {0, _HEAD // 2}
    for each in chain([head], rest):
        yield bytes(each).replace(b"\0", b"") if wide else each


@cache
def compile_rules() -> tuple[Any, tuple[int, ...], tuple[Any, ...]]:
    """Compile the rules. Return the keyword set, each keyword's rule index, and the patterns."""
    options = re2.Options()
    options.encoding = re2.Options.Encoding.LATIN1
    options.max_mem = DFA_SIZE
    expressions = tuple(re2.compile(rule.pattern.encode(), options) for rule in RULES)
    options = re2.Options()
    options.encoding = re2.Options.Encoding.LATIN1
    options.max_mem = DFA_SIZE
    options.case_sensitive = False
    keywords, owners = re2.Set.SearchSet(options), []
    for at, rule in enumerate(RULES):
        for keyword in rule.keywords:
            keywords.Add(keyword.encode())
            owners.append(at)
    keywords.Compile()
    return keywords, tuple(owners), expressions


def _candidate_spans(text: bytes) -> Iterator[tuple[Rule, Any, int, int]]:
    """Yield each rule whose keyword occurs in `text`, with its pattern and a span to scan."""
    keywords, owners, expressions = compile_rules()
    parts: dict[int, list[list[int]]] = {}
    for at in range(0, len(text), STEP):
        found = keywords.Match(text[at : at + STEP + KEYWORD_MAX])
        for owner in {owners[number] for number in found or ()}:
            start, end = max(at - CONTEXT, 0), at + STEP + CONTEXT
            known = parts.setdefault(owner, [])
            if known and start <= known[-1][1]:
                known[-1][1] = end
            else:
                known.append([start, end])
    for owner, spans in sorted(parts.items()):
        for start, end in spans:
            yield RULES[owner], expressions[owner], start, end
