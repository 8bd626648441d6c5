"""A node limits glibc's malloc arenas, each of which retains freed memory."""

from __future__ import annotations

import os
import platform
import subprocess
import sys
from pathlib import Path

import pytest

THREADS = 6
PROGRAM = f"""
import ctypes, threading
from unittest.mock import patch
from hexhub import cli

def allocate():
    buffer = bytearray(10_000)
    together.wait()

def print_arenas(*_):
    threads = [threading.Thread(target=allocate) for _ in range({THREADS})]
    for each in threads:
        each.start()
    for each in threads:
        each.join()
    ctypes.CDLL(None).malloc_stats()
    raise SystemExit

together = threading.Barrier({THREADS})
# `serve` tunes the process and then freezes the modules, before it opens any data.
with patch("gc.freeze", print_arenas):
    cli.main()
"""


@pytest.mark.release
@pytest.mark.skipif(platform.libc_ver()[0] != "glibc", reason="only glibc has these arenas")
def test_the_threads_of_a_node_share_two_arenas(tmp_path: Path) -> None:
    inherited = {name: value for name, value in os.environ.items() if name != "MALLOC_ARENA_MAX"}
    result = subprocess.run(
        [sys.executable, "-c", PROGRAM, "serve"],
        env=inherited | {"DATA_DIR": str(tmp_path)},
        capture_output=True,
        text=True,
        timeout=120,
        check=True,
    )
    assert result.stderr.count("Arena ") == 2
