"""The examples of docs/webhooks.md, by kind of event."""

from __future__ import annotations

import json
import re
from functools import cache
from pathlib import Path
from typing import Any

PAGE = Path(__file__).parents[2] / "docs/webhooks.md"
EXAMPLE = re.compile(r"^`([a-z_.]+)`: (.+)\n```json\n(.+)\n```$", re.MULTILINE)


@cache
def examples() -> dict[str, tuple[str, dict[str, Any]]]:
    """The sentence and the data of each kind."""
    found = EXAMPLE.findall(PAGE.read_text("utf-8"))
    return {kind: (sentence, json.loads(data)) for kind, sentence, data in found}


def undocumented(kind: str, params: dict[str, Any]) -> str | None:
    """What the page lacks about an event that happened."""
    if kind not in examples():
        return f"docs/webhooks.md has no event {kind}"
    more = params.keys() - examples()[kind][1].keys() - {"target_user"}
    return f"docs/webhooks.md: the example of {kind} lacks {sorted(more)}" if more else None
