"""Run `hexhub` with small caches, so that a soak test fills them within minutes.

    python -m bench.support.small_caches serve

A cache that is still filling looks like a leak. Memory that grows after this is not in a cache.
"""

from __future__ import annotations

import os
from collections.abc import Callable
from functools import partial, partialmethod
from typing import Any
from unittest.mock import patch

from cachetools import Cache

from cluster import NodeSettings
from hexhub import cli
from hexhub.http.response_cache.cache import ResponseCache

ENTRIES_MAX = 256
BYTES_MAX = 1 << 20

_init_cache = Cache.__init__


def _init_small_cache(
    cache: Cache[Any, Any], maxsize: float, getsizeof: Callable[[Any], float] | None = None
) -> None:
    _init_cache(cache, min(maxsize, BYTES_MAX if getsizeof else ENTRIES_MAX), getsizeof)


def main() -> None:
    # A replica holds the index of its disk cache in memory.
    os.environ["HEXHUB_REPLICA_CACHE_SIZE"] = str(BYTES_MAX)
    with (
        patch.object(Cache, "__init__", _init_small_cache),
        patch.object(
            ResponseCache, "__init__", partialmethod(ResponseCache.__init__, bytes_max=BYTES_MAX)
        ),
        patch("cluster.consensus.journal.RECENT_BYTES_MAX", BYTES_MAX),
        # Frequent snapshots truncate the log's index, and would expose a leak of their own.
        patch("hexhub.node.app.NodeSettings", partial(NodeSettings, snapshot_bytes=BYTES_MAX)),
    ):
        cli.main()


if __name__ == "__main__":
    main()
