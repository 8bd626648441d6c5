"""Raises the process's limit on open files, and tracks a shortage of descriptors."""

from __future__ import annotations

import math
import os
import resource
import time
from contextlib import suppress

MACOS_OPEN_MAX = 10_240
"""macOS starts at 256 and reports no hard limit, but may refuse more than this."""
SPARE_MAX = 64
"""Descriptors that connections leave for files, other members and operator commands."""
SHORTAGE_S = 300
"""How long a shortage is reported after it has ended."""
RAISE = "LimitNOFILE=65536 in the unit, or ulimit -Hn 65536"

_short_at = -math.inf


def raise_file_limit() -> int:
    """Raise the soft limit as far as the system allows, and return it."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    for limit in (hard, max(soft, MACOS_OPEN_MAX)):
        with suppress(OSError, ValueError):
            resource.setrlimit(resource.RLIMIT_NOFILE, (limit, hard))
            return limit
    return soft


def current_limit() -> int | None:
    """Return this process's limit, or None if it has none."""
    limit = resource.getrlimit(resource.RLIMIT_NOFILE)[0]
    return None if limit == resource.RLIM_INFINITY else limit


def is_short(descriptor: int) -> bool:
    """Whether only the spare descriptors are free. Tests by duplicating an open one."""
    try:
        os.close(lowest_free := os.dup(descriptor))
    except OSError:
        return True
    limit = current_limit()
    return limit is not None and lowest_free >= limit - min(SPARE_MAX, limit // 256 * 16)


def record_shortage() -> bool:
    """Record a shortage, and return whether it is a new one."""
    global _short_at
    is_new, _short_at = not was_short(), time.monotonic()
    return is_new


def was_short() -> bool:
    """Whether the process has recently been short of descriptors."""
    return time.monotonic() - _short_at < SHORTAGE_S
