"""The project's own GitHub Actions workflows."""

import subprocess
from pathlib import Path

import yaml

from tests.programs import require

WORKFLOW = Path(__file__).resolve().parents[2] / ".github/workflows/ci.yml"
RELEASE = WORKFLOW.with_name("release.yml")


def test_the_workflows_pass_actionlint():
    require("actionlint")
    done = subprocess.run(
        ["actionlint", WORKFLOW, RELEASE], capture_output=True, text=True, check=False
    )
    assert done.returncode == 0, done.stdout + done.stderr


def test_the_workflow_runs_the_pipeline_with_the_full_history():
    (job,) = yaml.safe_load(WORKFLOW.read_text())["jobs"].values()
    assert job["steps"][0]["with"]["fetch-depth"] == 0
    assert job["steps"][-1] == {"run": ".ci/run"}


def test_a_version_tag_runs_the_release_script_without_write_permissions():
    workflow = yaml.safe_load(RELEASE.read_text())
    assert workflow[True] == {"push": {"tags": ["v*"]}}  # YAML 1.1 reads `on` as true
    assert workflow["permissions"] == {"contents": "read"}
    (job,) = workflow["jobs"].values()
    build, upload = job["steps"][-2:]
    assert build["run"] == './scripts/release.sh "$GITHUB_REF" dist'
    assert upload["with"]["path"] == "dist/"
