"""Raises the process's limit on open files."""

from __future__ import annotations

import resource
from contextlib import suppress

MACOS_OPEN_MAX = 10_240
"""macOS starts at 256 and reports no hard limit, but may refuse more than this."""


def raise_file_limit() -> int:
    """Raise the soft limit as far as the system allows, and return it."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    for limit in (hard, max(soft, MACOS_OPEN_MAX)):
        with suppress(OSError, ValueError):
            resource.setrlimit(resource.RLIMIT_NOFILE, (limit, hard))
            return limit
    return soft
