"""Builds the wheel once for all tests of a run."""

from __future__ import annotations

import fcntl
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support import run_directory
from tests.support.node import ROOT


def build_wheel(factory: pytest.TempPathFactory) -> Path:
    """Return the checkout's wheel. The workers of pytest-xdist share it."""
    folder = run_directory.path() / "wheel"
    folder.mkdir(exist_ok=True)
    with (folder / "lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not any(folder.glob("hexhub-*.whl")):
            source = factory.mktemp("wheel") / "source"
            ignored = shutil.ignore_patterns(
                ".venv", ".git", "data", "__pycache__", ".*_cache", "*.egg-info"
            )
            shutil.copytree(ROOT, source, ignore=ignored)
            pip = [sys.executable, "-m", "pip", "--disable-pip-version-check", "-q", "wheel"]
            options = ["--no-deps", "--no-build-isolation", "-w", str(folder)]
            subprocess.run([*pip, *options, str(source)], check=True, cwd=folder)
            shutil.rmtree(source)
    (wheel,) = folder.glob("hexhub-*.whl")
    return wheel
