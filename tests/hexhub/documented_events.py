"""The examples of docs/reference/events.md, by kind of event."""

from __future__ import annotations

import json
import re
from functools import cache
from pathlib import Path
from typing import Any

PAGE = Path(__file__).parents[2] / "docs/reference/events.md"
OBJECT = re.compile(r"^([A-Z]+) = (.+)$", re.MULTILINE)
EVENT = re.compile(r"^- `([a-z_.]+)`: (.+)$", re.MULTILINE)
GROUP = re.compile(r"((?:^- `[a-z_.]+`: .+\n)+)```js\n(.+)\n```$", re.MULTILINE)
STRING_OR_NAME = re.compile(r'"(?:[^"\\]|\\.)*"|(\.\.\.)?([A-Z]+)')


@cache
def examples() -> dict[str, tuple[str, dict[str, Any]]]:
    """The sentence and the data of each kind, with the page's shared objects expanded."""
    text = PAGE.read_text("utf-8")
    objects = dict(OBJECT.findall(text))

    def expand(match):
        spread, name = match.groups()
        if name is None:
            return match[0]
        return objects[name][1:-1] if spread else objects[name]

    return {
        kind: (sentence, json.loads(STRING_OR_NAME.sub(expand, data)))
        for events, data in GROUP.findall(text)
        for kind, sentence in EVENT.findall(events)
    }


def undocumented(kind: str, params: dict[str, Any]) -> str | None:
    """Describe the parts of a recorded event that the page does not document."""
    if kind not in examples():
        return f"docs/reference/events.md has no event {kind}"
    more = params.keys() - examples()[kind][1].keys() - {"target_user"}
    return f"docs/reference/events.md: the example of {kind} lacks {sorted(more)}" if more else None
