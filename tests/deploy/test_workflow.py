"""The project's own GitHub Actions workflows."""

import subprocess
from pathlib import Path

import yaml

from tests.programs import require

WORKFLOW = Path(__file__).resolve().parents[2] / ".github/workflows/ci.yml"
RELEASE = WORKFLOW.with_name("release.yml")
FULL = WORKFLOW.with_name("full.yml")


def test_the_workflows_pass_actionlint():
    require("actionlint")
    done = subprocess.run(
        ["actionlint", *WORKFLOW.parent.iterdir()], capture_output=True, text=True, check=False
    )
    assert done.returncode == 0, done.stdout + done.stderr


def test_the_workflow_runs_the_pipeline_with_the_full_history():
    (job,) = yaml.safe_load(WORKFLOW.read_text())["jobs"].values()
    assert job["steps"][0]["with"]["fetch-depth"] == 0
    assert job["steps"][-1] == {
        "run": '.ci/run ${STAGE:+"$MODE" "$STAGE"}',
        "env": {
            "MODE": "${{ inputs.complete && '--complete' || '--full' }}",
            "STAGE": "${{ inputs.stage }}",
        },
    }


def test_every_stage_runs_each_night_even_if_another_fails():
    workflow = yaml.safe_load(FULL.read_text())
    (schedule,), job = workflow[True]["schedule"], workflow["jobs"]["stage"]
    assert schedule["cron"].endswith(" * * *")
    usage = subprocess.check_output([WORKFLOW.parents[2] / ".ci/run", "--help"], text=True)
    stages = usage.partition("\nstages: ")[2].split()
    assert job["strategy"] == {"fail-fast": False, "matrix": {"stage": stages}}
    assert job["with"] == {
        "stage": "${{ matrix.stage }}",
        "complete": "${{ inputs.complete || false }}",
    }
    # Stages in one group would cancel each other.
    assert "inputs.stage" in yaml.safe_load(WORKFLOW.read_text())["concurrency"]["group"]


def test_a_release_waits_for_the_gate_and_the_full_run():
    jobs = yaml.safe_load(RELEASE.read_text())["jobs"]
    assert "if" not in jobs["build"]
    awaited = {Path(jobs[name]["uses"]).name for name in jobs["build"]["needs"]}
    assert awaited == {WORKFLOW.name, FULL.name}
    assert jobs["full"]["with"] == {"complete": True}


def test_a_version_tag_runs_the_release_script_without_write_permissions():
    workflow = yaml.safe_load(RELEASE.read_text())
    assert workflow[True] == {"push": {"tags": ["v*"]}}  # YAML 1.1 reads `on` as true
    assert workflow["permissions"] == {"contents": "read"}
    build, upload = workflow["jobs"]["build"]["steps"][-2:]
    assert build["run"] == './scripts/release.sh "$GITHUB_REF" dist'
    assert upload["with"]["path"] == "dist/"


def test_the_upstream_check_runs_each_day():
    workflow = yaml.safe_load(WORKFLOW.with_name("upstream.yml").read_text())
    ((schedule,), (job,)) = workflow[True]["schedule"], workflow["jobs"].values()
    assert schedule["cron"].endswith(" * * *")
    assert job["steps"][-1]["run"] == "./scripts/check_upstream.sh"


def test_the_pins_and_the_image_are_audited_each_week():
    workflow = yaml.safe_load(WORKFLOW.with_name("audit.yml").read_text())
    (schedule,) = workflow[True]["schedule"]
    assert schedule["cron"].endswith(" * * 1")
    audit = workflow["jobs"]["pins"]["steps"][-1]["run"].split()
    assert {"pip-audit", "--strict", "constraints.txt"} <= set(audit)
    build, scan = workflow["jobs"]["image"]["steps"][-2:]
    assert f"--pull --tag {scan['with']['image']} " in build["run"]
    assert scan["with"]["fail-build"]
