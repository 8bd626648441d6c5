"""Selects the members to which objects are sent, and from which they are fetched."""

from __future__ import annotations

import random
from collections.abc import Callable, Sequence
from dataclasses import dataclass

from cluster import Member


@dataclass
class Members:
    """The cluster as the node `me` sees it. `current` includes that node."""

    me: str
    current: Callable[[], Sequence[Member]]
    is_cut_off: Callable[[], bool]

    @property
    def is_replica(self) -> bool:
        return any(member.replica for member in self.current() if member.name == self.me)

    def voters(self) -> list[str]:
        return [m.name for m in self.current() if m.role != "joining" and not m.replica]

    def other_voters(self) -> list[str]:
        """The other voters that are reachable."""
        return [
            m.name for m in self.current() if m.name != self.me and m.reachable and not m.replica
        ]

    def sources(self) -> list[str]:
        """The voters to fetch from, in random order.

        A replica that is only reconnecting tries all of them. A partitioned one tries none, because
        each attempt could take until its timeout.
        """
        names = self.other_voters()
        if not names and self.is_replica and not self.is_cut_off():
            names = self.voters()
        random.shuffle(names)
        return names
