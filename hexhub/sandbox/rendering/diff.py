"""Computes and highlights line diffs."""

from __future__ import annotations

import difflib

from hexhub.sandbox.rendering import highlight

CONTEXT = 3
HIGHLIGHT_S = 0.15
"""CPU time limit for highlighting each side. Remaining lines are plain text."""

Lines = dict[int, str]


def highlight_diff(
    old: str, new: str, name: str, before: list[int], after: list[int]
) -> tuple[Lines, Lines]:
    """Highlight the given lines of both sides. Return their HTML by line number."""
    was = highlight.render_selected_lines(old, name, frozenset(before), HIGHLIGHT_S)
    return was, highlight.render_selected_lines(new, name, frozenset(after), HIGHLIGHT_S)


def compute_hunks(old: str, new: str, ignore_whitespace: bool = False) -> list[dict[str, object]]:
    """Return diff hunks, each with a `head` and `lines` of (sign, old number, new number, text).

    A missing line number is 0.
    """
    # Match an editor's line numbers: `splitlines` also splits at other control characters.
    before, after = (text.removesuffix("\n").split("\n") if text else [] for text in (old, new))
    first_side, second_side = (
        ["".join(line.split()) for line in side] if ignore_whitespace else side
        for side in (before, after)
    )
    matcher = difflib.SequenceMatcher(None, first_side, second_side, autojunk=True)
    found: list[dict[str, object]] = []
    for group in matcher.get_grouped_opcodes(CONTEXT):
        lines: list[tuple[str, int, int, str]] = []
        for tag, i1, i2, j1, j2 in group:
            if tag == "equal":
                pairs = zip(range(i1, i2), range(j1, j2), strict=True)
                lines += [(" ", i + 1, j + 1, after[j]) for i, j in pairs]
                continue
            lines += [("-", i + 1, 0, before[i]) for i in range(i1, i2)]
            lines += [("+", 0, j + 1, after[j]) for j in range(j1, j2)]
        first, last = group[0], group[-1]
        head = f"@@ -{first[1] + 1},{last[2] - first[1]} +{first[3] + 1},{last[4] - first[3]} @@"
        found.append({"head": head, "lines": lines})
    return found
