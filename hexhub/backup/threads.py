"""The threads that access backup directories."""

import asyncio
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import TypeVar

T = TypeVar("T")
_THREADS = ThreadPoolExecutor(4, "backup-folder")


async def run_in_thread(function: Callable[..., T], *arguments: object) -> T:
    """Access a backup directory. A mount that hangs must not occupy the threads of requests."""
    return await asyncio.get_running_loop().run_in_executor(_THREADS, function, *arguments)
