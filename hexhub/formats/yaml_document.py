"""Parses untrusted YAML into the nodes of one document, within bounds of depth and size."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

import yaml

from hexhub.errors import Malformed

DEPTH_MAX = 32
NODES_MAX = 400_000
"""Keys and values."""
_STANDARD_TAGS = "tag:yaml.org,2002:"


def compose(text: str) -> Any:
    """Return the root node, or None for an empty text. Raises Malformed with the line."""
    loader: Any = getattr(yaml, "CSafeLoader", yaml.SafeLoader)
    try:
        # libyaml takes quadratic time in the depth, and its composer recurses on the C stack.
        _check(yaml.parse(text, Loader=loader))
        roots = [
            root
            for root in yaml.compose_all(text, Loader=loader)
            if root.tag != f"{_STANDARD_TAGS}null"
        ]
    except yaml.MarkedYAMLError as error:
        line = error.problem_mark.line + 1 if error.problem_mark else 1
        raise Malformed(f"line {line}: {error.problem or 'invalid YAML'}") from None
    except (yaml.YAMLError, ValueError) as error:
        raise Malformed(f"invalid YAML: {str(error).splitlines()[0][:200]}") from None
    if len(roots) > 1:
        raise _error(roots[1], "a second YAML document starts here; use one file per document")
    return roots[0] if roots else None


def _check(events: Iterable[Any]) -> None:
    depth = nodes = 0
    for event in events:
        depth += isinstance(event, yaml.CollectionStartEvent)
        depth -= isinstance(event, yaml.CollectionEndEvent)
        nodes += isinstance(event, yaml.NodeEvent)
        if depth > DEPTH_MAX:
            raise _error(event, f"nested deeper than {DEPTH_MAX} levels")
        if nodes > NODES_MAX:
            raise _error(event, f"more than {NODES_MAX} keys and values; split the file")
        tag = getattr(event, "tag", None)
        if tag and tag != "!" and not tag.startswith(_STANDARD_TAGS):
            raise _error(
                event, f"the tag {tag[:40]} is not supported; for a secret, write {{env: NAME}}"
            )


def _error(at: Any, message: str) -> Malformed:
    return Malformed(f"line {at.start_mark.line + 1}: {message}")
