"""The project's own GitHub Actions workflow."""

import subprocess
from pathlib import Path

import yaml

from tests.programs import require

WORKFLOW = Path(__file__).resolve().parents[2] / ".github/workflows/ci.yml"


def test_the_workflow_passes_actionlint():
    require("actionlint")
    done = subprocess.run(["actionlint", WORKFLOW], capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr


def test_the_workflow_runs_the_pipeline_with_the_full_history():
    (job,) = yaml.safe_load(WORKFLOW.read_text())["jobs"].values()
    assert job["steps"][0]["with"]["fetch-depth"] == 0
    assert job["steps"][-1] == {"run": ".ci/run"}
