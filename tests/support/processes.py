"""Processes that end with the test that started them."""

from __future__ import annotations

import subprocess


class Started(subprocess.Popen[str]):
    """A process that is killed if its `with` block fails, which would otherwise wait forever."""

    def __exit__(self, kind, error, traceback):
        if kind is not None:
            self.kill()
        super().__exit__(kind, error, traceback)
