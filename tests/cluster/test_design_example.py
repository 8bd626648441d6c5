"""The example at the start of cluster/DESIGN.md."""

import re
import subprocess
import sys

import pytest

from tests.support.node import ROOT


@pytest.mark.release
def test_the_design_example_counts_its_runs(tmp_path):
    code = re.search(r"```python\n(.*?)```", (ROOT / "cluster/DESIGN.md").read_text(), re.DOTALL)[1]
    for runs in (1, 2):
        output = subprocess.check_output([sys.executable, "-c", code], cwd=tmp_path, text=True)
        assert output == f"Counter(name='runs', value={runs})\n"
