"""The anchors of a Markdown page."""

import re
from collections import Counter
from functools import cache
from pathlib import Path


@cache
def anchors(page: Path) -> frozenset[str]:
    """The anchors of a page's headings, as GitHub generates them; the second of a name gets `-1`."""
    text = re.sub(r"^```.*?^```", "", page.read_text("utf-8"), flags=re.M | re.S)
    seen: Counter[str] = Counter()
    found = set()
    for title in re.findall(r"^#+ (.+?)\s*$", text, flags=re.M):
        name = re.sub(r"[^\w\- ]", "", title.lower()).replace(" ", "-")
        found.add(f"{name}-{seen[name]}" if seen[name] else name)
        seen[name] += 1
    return frozenset(found)
