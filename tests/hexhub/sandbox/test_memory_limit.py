"""Workers run where the system refuses a memory limit, as macOS does, and `doctor` reports it."""

import pytest

from hexhub.cli.diagnostics.checks_sandbox import check_worker
from hexhub.sandbox import worker

REFUSE_LIMIT = """
import resource
original = resource.setrlimit
def setrlimit(kind, limits):
    if kind == resource.RLIMIT_AS:
        raise ValueError("current limit exceeds maximum limit")  # Python's text for EINVAL
    original(kind, limits)
resource.setrlimit = setrlimit
"""


@pytest.fixture
def startup_file(tmp_path, monkeypatch):
    """Python code that each worker runs first."""
    monkeypatch.setattr(worker, "ROOT", f"{worker.ROOT}:{tmp_path}")
    return tmp_path / "sitecustomize.py"


@pytest.mark.parametrize(
    ("code", "level"),
    [("", "ok"), (REFUSE_LIMIT, "note"), ("import os; os._exit(1)", "bad")],
    ids=["limited", "refused", "crashed"],
)
def test_doctor_reports_the_state_of_a_real_worker(startup_file, code, level):
    startup_file.write_text(code)
    assert [finding.level for finding in check_worker()] == [level]


@pytest.mark.parametrize("kind", ["inspection", "rendering", "secret_scan"])
async def test_every_worker_runs_tasks_without_a_memory_limit(startup_file, kind):
    startup_file.write_text(REFUSE_LIMIT)
    process = worker.Worker(f"hexhub.sandbox.{kind}.process", keep_alive=False)
    assert (await process.run_task("", {"kind": "has_memory_limit"}, 30))[0] is False
