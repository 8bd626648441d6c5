"""`cluster.sh` reads the settings of a fresh clone before it installs any dependency."""

import subprocess
import sys

from tests.support.node import ROOT


def test_the_settings_load_without_site_packages():
    done = subprocess.run(
        [sys.executable, "-S", "-m", "scripts.extras"], cwd=ROOT, capture_output=True, check=False
    )
    assert (done.returncode, done.stderr) == (0, b"")
