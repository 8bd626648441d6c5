"""Creates memory that the main process can pass to its readers."""

from __future__ import annotations

import os
import tempfile


def create(name: str) -> int:
    """Return the descriptor of an empty, unnamed file.

    macOS has no memfd, and neither have some builds of Python for Linux, such as conda-forge's.
    """
    if hasattr(os, "memfd_create"):
        return os.memfd_create(name, os.MFD_CLOEXEC)
    with tempfile.TemporaryFile() as file:
        return os.dup(file.fileno())
