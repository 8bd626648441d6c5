"""Keeps glibc's allocator from retaining freed memory. Other C libraries are left unchanged."""

import ctypes
import os

M_ARENA_MAX = -8
"""From glibc's malloc.h."""


def limit_arenas() -> None:
    """glibc gives each thread an arena, which retains megabytes after one large buffer is freed."""
    mallopt = getattr(ctypes.CDLL(None), "mallopt", None)
    if mallopt is not None and "MALLOC_ARENA_MAX" not in os.environ:
        mallopt(M_ARENA_MAX, 2)


def release_free_memory() -> None:
    """Return free pages to the system. glibc returns only those at the end of a heap. Blocks."""
    if trim := getattr(ctypes.CDLL(None), "malloc_trim", None):
        trim(0)
