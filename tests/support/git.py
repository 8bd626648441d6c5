"""Runs the real Git client without the machine's configuration."""

from __future__ import annotations

import os
import subprocess

from tests import programs


def git(home, *arguments, check=True):
    """Run Git in `home`, which may contain a .netrc. Returns stdout, or stderr of a failure."""
    programs.require("git")
    environment = {"PATH": os.environ["PATH"], "HOME": str(home)}
    environment |= {"GIT_CONFIG_NOSYSTEM": "1", "GIT_TERMINAL_PROMPT": "0"}
    command = ["git", "-c", "transfer.fsckObjects=true", *arguments]
    done = subprocess.run(command, cwd=home, env=environment, capture_output=True, text=True)
    assert (done.returncode == 0) is check, done.stderr
    return done.stdout.strip() if check else done.stderr
