"""The behavior of each operator route, which the CLI needs without importing the server.

`python -m scripts.route_index` generates the index from the routes' declarations.
"""

from __future__ import annotations

import json
from functools import cache
from pathlib import Path
from typing import Any

from hexhub.formats.network.admin_requests import Behavior, Scope

INDEX = Path(__file__).with_suffix(".json")


def behavior_of(method: str, path: str) -> Behavior:
    """Look up a control socket path."""
    given = f"{method} {path.partition('?')[0]}".split("/")
    for route, fields in _load().items():
        pattern = route.split("/")
        if len(pattern) == len(given) and all(
            expected.startswith("{") or expected == segment
            for expected, segment in zip(pattern, given, strict=True)
        ):
            return Behavior(**fields | {"scope": Scope[fields["scope"]]})
    return Behavior()


@cache
def _load() -> Any:
    return json.loads(INDEX.read_bytes())
