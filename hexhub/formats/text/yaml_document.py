"""Parses untrusted YAML into the nodes of one document, within bounds of depth and size.

Nodes are built from libyaml's events. PyYAML's composer has no limits, and its nodes cause garbage
collections that stall the event loop.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import msgspec
import yaml

from hexhub.errors import Malformed

DEPTH_MAX = 32
NODES_MAX = 400_000
"""Keys and values."""
_STANDARD = "tag:yaml.org,2002:"
_NULL = f"{_STANDARD}null"
_IMPLICIT = dict.fromkeys(("", "~", "null", "Null", "NULL"), _NULL) | {"<<": f"{_STANDARD}merge"}


class Node(msgspec.Struct, gc=False):
    """A `scalar` (text), `sequence` (nodes) or `mapping` (pairs of nodes). Nodes form no cycles."""

    id: str
    tag: str | None
    value: Any
    line: int


def compose(text: str) -> Node | None:
    """Return the root node, or None for an empty text. Raises Malformed with the line."""
    loader: Any = getattr(yaml, "CSafeLoader", yaml.SafeLoader)
    try:
        documents = _Composer(yaml.parse(text, Loader=loader)).children(0)
    except yaml.MarkedYAMLError as error:
        line = error.problem_mark.line + 1 if error.problem_mark else 1
        if (mark := error.problem_mark) and text[mark.index : mark.index + 1] == "\t":
            raise _error(line, "YAML does not allow a tab here: indent with spaces") from None
        raise _error(line, error.problem or "invalid YAML") from None
    except (yaml.YAMLError, ValueError) as error:
        raise Malformed(f"invalid YAML: {str(error).splitlines()[0][:200]}") from None
    roots = [root for root in documents if root.tag != _NULL]
    if len(roots) > 1:
        raise _error(roots[1].line, "a second YAML document starts here; use one file per document")
    return roots[0] if roots else None


class _Composer:
    def __init__(self, events: Iterator[Any]) -> None:
        self._events = events
        self._anchors: dict[str, Node] = {}
        self._nodes = 0

    def children(self, depth: int) -> list[Node]:
        """Read nodes up to the end of the current collection, or of the stream."""
        nodes = []
        for event in self._events:
            if isinstance(event, yaml.CollectionEndEvent):
                break
            if isinstance(event, yaml.NodeEvent):
                nodes.append(self._node(event, depth))
        return nodes

    def _node(self, event: Any, depth: int) -> Node:
        line, anchor = event.start_mark.line + 1, event.anchor
        self._nodes += 1
        if depth > DEPTH_MAX:
            raise _error(line, f"nested deeper than {DEPTH_MAX} levels")
        if self._nodes > NODES_MAX:
            raise _error(line, f"more than {NODES_MAX} keys and values; split the file")
        if isinstance(event, yaml.AliasEvent):
            if anchor not in self._anchors:
                raise _error(line, f"the alias *{anchor[:40]} is undefined or refers to itself")
            return self._anchors[anchor]
        tag = None if event.tag == "!" else event.tag
        if tag and not tag.startswith(_STANDARD):
            raise _error(
                line, f"the tag {tag[:40]} is not supported; for a secret, write {{env: NAME}}"
            )
        if isinstance(event, yaml.ScalarEvent):
            implied = _IMPLICIT.get(event.value) if event.implicit[0] else None
            node = Node("scalar", tag or implied, event.value, line)
        elif isinstance(event, yaml.SequenceStartEvent):
            node = Node("sequence", None, self.children(depth + 1), line)
        else:
            items = self.children(depth + 1)
            node = Node("mapping", None, list(zip(items[::2], items[1::2], strict=True)), line)
        if anchor:
            self._anchors[anchor] = node
        return node


def _error(line: int, message: str) -> Malformed:
    return Malformed(f"line {line}: {message}")
