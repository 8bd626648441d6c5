"""The entries of a `names` or `versions` list in compact form.

Every node holds both lists in memory. As dictionaries, those of 25,000 packages take about 10 MB.
"""

from __future__ import annotations

from array import array
from bisect import bisect_left
from collections.abc import Iterator, Mapping
from itertools import accumulate


class ListEntries(Mapping[str, bytes]):
    """Encoded entries by package name, in name order. Lookups use binary search."""

    def __init__(self, entries: Mapping[str, bytes]) -> None:
        names = sorted(entries)
        values = [entries[name] for name in names]
        self._names, self._values = "".join(names), b"".join(values)
        self._name_offsets = array("I", accumulate(map(len, names), initial=0))
        self._value_offsets = array("I", accumulate(map(len, values), initial=0))

    def __len__(self) -> int:
        return len(self._name_offsets) - 1

    def __iter__(self) -> Iterator[str]:
        return map(self._names.__getitem__, _slices(self._name_offsets))

    def __getitem__(self, name: str) -> bytes:
        index = bisect_left(range(len(self)), name, key=self._name_at)
        if index == len(self) or self._name_at(index) != name:
            raise KeyError(name)
        return self._values[self._value_offsets[index] : self._value_offsets[index + 1]]

    def _name_at(self, index: int) -> str:
        return self._names[self._name_offsets[index] : self._name_offsets[index + 1]]

    def to_dict(self) -> dict[str, bytes]:
        """Return all entries. Much faster than `dict(self)`, which searches for each name."""
        values = map(self._values.__getitem__, _slices(self._value_offsets))
        return dict(zip(self, values, strict=True))

    def changed_since(self, old: ListEntries) -> set[str]:
        """Return the names whose entry was added, removed or changed."""
        if old is self:
            return set()
        before = old.to_dict()
        changed = {name for name, new in self.to_dict().items() if before.pop(name, None) != new}
        return changed | before.keys()


def _slices(offsets: array[int]) -> Iterator[slice]:
    return map(slice, offsets, offsets[1:])
