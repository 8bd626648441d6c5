"""A temporary directory that all workers of one test run share."""

import atexit
import os
import shutil
import tempfile
from pathlib import Path

VARIABLE = "TEST_RUN_DIRECTORY"


def path():
    """The first caller creates the directory, and deletes it on exit. Its children inherit it."""
    if VARIABLE not in os.environ:
        os.environ[VARIABLE] = tempfile.mkdtemp(prefix="hexhub-run-")
        atexit.register(shutil.rmtree, os.environ[VARIABLE], ignore_errors=True)
    return Path(os.environ[VARIABLE])
