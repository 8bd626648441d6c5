"""The quota of one upstream's cache, and how much of it is used."""

import math
from dataclasses import dataclass


@dataclass(slots=True)
class Quota:
    limit: int = 0
    """Bytes of cached tarballs, documentation and builds; 0 for no limit."""
    used: float = math.inf
    """The last measurement, plus the background downloads since. Infinite before the first."""

    def is_below(self, share: float) -> bool:
        """Whether the cache uses less than this share of its quota, or has none."""
        return not self.limit or self.used < self.limit * share
