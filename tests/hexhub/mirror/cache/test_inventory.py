"""Code outside the mirror reads its cache index only through `Inventory`."""

import re
from pathlib import Path

import hexhub

ROOT = Path(hexhub.__file__).parent


def test_only_the_mirror_uses_the_cache_index():
    use = re.compile(r"mirror(\(call\))?\.(index|verified\.index)\b")
    files = (file for file in ROOT.rglob("*.py") if not file.is_relative_to(ROOT / "mirror"))
    assert [file for file in files if use.search(file.read_text())] == []
