"""A worker remains usable after a task times out or fails."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import msgspec
import pytest
from structlog.testing import capture_logs

from hexhub.sandbox.worker import TaskTimeout, Worker

SLOW = """import sys, time
if hasattr(sys, "begun"):
    raise ImportError("libraries with extensions cannot be imported twice")
sys.begun = True
until = time.process_time() + 0.3
while time.process_time() < until:
    pass
VALUE = "whole"
"""
PROCESS = """import sys
from hexhub.sandbox import task_loop

def work():
    sys.path.insert(0, {folder!r})
    import takes_long
    total = 0
    while total >= 0 and not work.done:
        total += 1
    return takes_long.VALUE

work.done = False

def stop():
    work.done = True

task_loop.run({{"work": work, "stop": stop}})
"""
FAILING = """from hexhub.errors import Malformed
from hexhub.sandbox import task_loop

def parse(text):
    return int(text)

def recurse(text):
    recurse(text)

def reject(text):
    raise Malformed(text)

task_loop.run({"parse": parse, "recurse": recurse, "reject": reject})
"""


async def test_an_unexpected_exception_is_logged_without_its_message(tmp_path, monkeypatch, capfd):
    (module := tmp_path / "failing.py").write_text(FAILING)
    monkeypatch.setattr("hexhub.sandbox.worker.ROOT", f"{Path.cwd()}:{tmp_path}")
    worker = Worker("failing", keep_alive=True)
    try:
        with capture_logs() as logs:
            for kind in ("parse", "recurse", "reject"):
                assert (await worker.run_task("", {"kind": kind, "text": "canary"}, 60))[0] is None
            assert (await worker.run_task("", {"kind": "parse", "text": "7"}, 60))[0] == 7
    finally:
        await worker.close()
    parsing, recursion = logs
    assert (parsing["kind"], parsing["error_type"]) == ("parse", "ValueError")
    assert parsing["frames"][-1] == f"{module}:5 in parse"
    assert (recursion["error_type"], len(recursion["frames"])) == ("RecursionError", 30)
    assert "canary" not in f"{logs} {capfd.readouterr()}"


async def test_a_task_timeout_never_leaves_a_partial_import(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "takes_long.py").write_text(SLOW)
    (tmp_path / "loop_of_a_test.py").write_text(PROCESS.format(folder=str(tmp_path)))
    monkeypatch.setattr("hexhub.sandbox.worker.ROOT", f"{Path.cwd()}:{tmp_path}")
    worker = Worker("loop_of_a_test", keep_alive=True)
    try:
        with pytest.raises(TaskTimeout):
            await worker.run_task("", {"kind": "work"}, 0.1)
        await worker.run_task("", {"kind": "stop"}, 1)
        assert (await worker.run_task("", {"kind": "work"}, 1))[0] == "whole"
    finally:
        await worker.close()
    assert "takes_long" not in sys.modules


@pytest.mark.parametrize("sent", [6, None], ids=["partial task", "whole task"])
def test_a_worker_exits_silently_when_its_node_is_killed(sent):
    task = msgspec.msgpack.encode({"kind": "empty", "seconds": 10})
    program = "from hexhub.sandbox import task_loop; task_loop.run({'empty': dict})"
    pipes = dict.fromkeys(("stdin", "stdout", "stderr"), subprocess.PIPE)
    with subprocess.Popen([sys.executable, "-c", program], **pipes) as worker:
        assert worker.stdout.readline() == b"\n"
        worker.stdout.close()
        worker.stdin.write((len(task).to_bytes(4, "big") + task)[:sent])
        worker.stdin.close()
        assert worker.stderr.read() == b""
