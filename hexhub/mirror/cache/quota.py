"""The quota of one upstream's cache, and how much of it is used."""

import math
from dataclasses import dataclass

READ_AHEAD_SHARE = 0.95
"""In a cache that is fuller than this, a new tarball would soon be evicted again."""
HEADROOM_SHARE = 0.9
"""The complete mirror's fill stops here, and files that are not in use are evicted down to it."""


@dataclass(slots=True)
class Quota:
    limit: int = 0
    """Bytes of cached tarballs, documentation and builds; 0 for no limit."""
    used: float = math.inf
    """The last measurement, plus the background downloads since. Infinite before the first."""

    @property
    def is_exceeded(self) -> bool:
        """Whether files must be evicted."""
        return 0 < self.limit < self.used

    def is_below(self, share: float) -> bool:
        """Whether the cache uses less than this share of its quota, or has none."""
        return not self.limit or self.used < self.limit * share
