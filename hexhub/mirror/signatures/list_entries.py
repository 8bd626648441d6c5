"""The entries of a `names` or `versions` list in compact form.

Every node holds both lists in memory. As dictionaries, those of 25,000 packages take about 10 MB,
and the allocator retains much of that even for a temporary one.
"""

from __future__ import annotations

from array import array
from bisect import bisect_left
from collections.abc import Iterator, Mapping
from itertools import accumulate

from hexhub.formats.repository import partial_marks, registry_chunks


class ListEntries(Mapping[str, bytes]):
    """Encoded entries by package name, in name order. Lookups use binary search."""

    def __init__(self, payload: bytes) -> None:
        """Index a list's payload. Raises Malformed."""
        names, starts, stops = list[str](), array("I"), array("I")

        def add(name: str, start: int, stop: int) -> None:
            names.append(name)
            starts.append(start)
            stops.append(stop)

        self.repository = registry_chunks.scan(payload, add)
        self.is_partial = payload.startswith(partial_marks.LIST_MARK)
        order = array("I")
        for index in sorted(range(len(names)), key=names.__getitem__):
            if order and names[order[-1]] == names[index]:
                order.pop()  # the last entry of a name wins
            order.append(index)
        self._payload = payload
        self._last = 0
        self._names = "".join(map(names.__getitem__, order))
        self._name_offsets = array("I", accumulate((len(names[at]) for at in order), initial=0))
        self._starts = array("I", map(starts.__getitem__, order))
        self._stops = array("I", map(stops.__getitem__, order))

    def __len__(self) -> int:
        return len(self._name_offsets) - 1

    def __iter__(self) -> Iterator[str]:
        offsets = self._name_offsets
        return map(self._names.__getitem__, map(slice, offsets, offsets[1:]))

    def __getitem__(self, name: str) -> bytes:
        index = self._find(name)
        return self._payload[self._starts[index] : self._stops[index]]

    def _find(self, name: str) -> int:
        """Callers repeat a name, or go through all in order, so the last result is a good guess."""
        count, last = len(self), self._last
        for index in range(last, min(last + 2, count)):
            if self._name_at(index) == name:
                break
        else:
            index = bisect_left(range(count), name, key=self._name_at)
            if index == count or self._name_at(index) != name:
                raise KeyError(name)
        self._last = index
        return index

    def proves_absent(self, name: str) -> bool:
        """Whether the upstream had no such package. `not in` is also true for an unchecked name."""
        return not self.is_partial and name not in self

    def _name_at(self, index: int) -> str:
        return self._names[self._name_offsets[index] : self._name_offsets[index + 1]]

    def pairs(self) -> Iterator[tuple[str, bytes]]:
        """Yield names and entries. Much faster than `items`, which searches for each name."""
        values = map(self._payload.__getitem__, map(slice, self._starts, self._stops))
        return zip(self, values, strict=True)

    def to_dict(self) -> dict[str, bytes]:
        """Return all entries."""
        return dict(self.pairs())

    def changed_since(self, old: ListEntries) -> set[str]:
        """Return the names whose entry was added, removed or changed."""
        changed: set[str] = set()
        if old is self:
            return changed
        olds = old.pairs()
        before = next(olds, None)
        for pair in self.pairs():
            while before is not None and before[0] < pair[0]:
                changed.add(before[0])
                before = next(olds, None)
            if before == pair:
                before = next(olds, None)
            else:
                changed.add(pair[0])
        if before is not None:
            changed.add(before[0])
        return changed.union(name for name, _ in olds)
