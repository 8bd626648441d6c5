"""Numbers rows that would otherwise have the same key, such as those with one timestamp."""

from __future__ import annotations

from cluster import Record, View


def next_free(view: View, table: type[Record], *prefix: str) -> str:
    """Return an unused last key part under `prefix`: the next one, unless rows were deleted.

    Takes a logarithmic number of reads. Counting the rows would make bulk changes quadratic.
    """

    def is_taken(number: int) -> bool:
        return view.get(table, *prefix, f"{number:06d}") is not None

    taken, free = -1, 0
    while is_taken(free):
        taken, free = free, 2 * free + 1
    while free - taken > 1:
        middle = (taken + free) // 2
        taken, free = (middle, free) if is_taken(middle) else (taken, middle)
    return f"{free:06d}"
