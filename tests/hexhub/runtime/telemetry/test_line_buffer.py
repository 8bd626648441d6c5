"""Buffered log lines are written whole, in order, and before the process exits."""

from __future__ import annotations

import json
import os
import subprocess
import sys

import pytest

from hexhub.runtime.telemetry.line_buffer import LINES_MAX, PIECE, LineBuffer, StandardError

REQUESTS = """
import asyncio, sys
from cluster.consensus.raft import crash
from hexhub.http.request_log import RequestLog
from hexhub.runtime.telemetry import logs

log = logs.configure("json", "info")
requests = RequestLog(log)

def ask(number):
    requests.record(f'{number}"', "GET", "/x", "/ä\\udc80?secret", 200, 0.0012, None, "::1")

async def main():
    ask(1)
    log.info("between")
    ask(2)
    WAIT
    ask(3)
    END

asyncio.run(main())
"""
WRITER = """
import sys
from hexhub.runtime.telemetry.line_buffer import LineBuffer, StandardError
lines = LineBuffer(StandardError(), lambda flush: None)
print("ready", flush=True)
for number in range(3000):
    lines.add(f"{sys.argv[1]} {number:04} " + sys.argv[1] * (number % 500) + "\\n")
lines.flush()
"""


class RecordingOutput:
    """An output that remembers each write."""

    def __init__(self) -> None:
        self.writes: list[str] = []

    def write(self, text: str) -> int:
        self.writes.append(text)
        return len(text)


def run_and_read_log(end: str, wait: str = "pass") -> tuple[int, list[dict[str, object]]]:
    script = REQUESTS.replace("WAIT", wait).replace("END", end)
    done = subprocess.run([sys.executable, "-c", script], stderr=subprocess.PIPE, check=False)
    return done.returncode, [json.loads(line) for line in done.stderr.splitlines()]


@pytest.mark.extended
@pytest.mark.parametrize(
    ("end", "status", "last"),
    [
        ("pass", 0, None),
        ("sys.exit(3)", 3, None),
        ("crash('no')", 70, "fatal Raft error, exiting: no"),
    ],
)
def test_buffered_lines_are_flushed_on_exit(end: str, status: int, last: str | None) -> None:
    code, lines = run_and_read_log(end)
    assert code == status
    assert [line["event"] for line in lines] == [
        "request",
        "between",
        "request",
        "request",
        *([last] if last else []),
    ]
    assert [line["request_id"] for line in lines if "request_id" in line] == ['1"', '2"', '3"']


def test_a_kill_loses_only_the_most_recent_lines() -> None:
    code, lines = run_and_read_log("import os; os.kill(os.getpid(), 9)", "await asyncio.sleep(0.5)")
    assert code == -9
    assert [line.get("request_id") for line in lines] == ['1"', None, '2"']


def test_a_request_log_line_has_the_released_fields() -> None:
    _, [line, *_] = run_and_read_log("pass")
    assert list(line) == [
        *("request_id", "method", "route", "path", "status", "duration_ms", "actor", "ip"),
        *("event", "level", "ts"),
    ]
    assert (line["path"], line["duration_ms"], line["actor"]) == ("/ä\udc80", 1.2, None)


def test_lines_are_batched_and_a_full_buffer_is_flushed_immediately() -> None:
    out, waiting = RecordingOutput(), []
    lines = LineBuffer(out, waiting.append)
    for number in range(LINES_MAX + 2):
        lines.add(f"{number}\n")
    assert [text.count("\n") for text in out.writes] == [LINES_MAX]
    assert len(waiting) == 2
    waiting[1]()
    assert "".join(out.writes) == "".join(f"{number}\n" for number in range(LINES_MAX + 2))


def test_lines_from_several_processes_do_not_interleave_on_a_pipe() -> None:
    reading, writing = os.pipe()
    writers = [
        subprocess.Popen(
            [sys.executable, "-c", WRITER, name], stdout=subprocess.PIPE, stderr=writing
        )
        for name in "ab"
    ]
    os.close(writing)
    for each in writers:
        assert each.stdout is not None
        with each.stdout as out:
            assert out.readline() == b"ready\n"
    data = b""
    while piece := os.read(reading, 5000):  # slowly: both wait for room most of the time
        data += piece
    os.close(reading)
    assert [each.wait(60) for each in writers] == [0, 0]
    lines = data.decode().splitlines()
    for name in "ab":
        wanted = [f"{name} {number:04} {name * (number % 500)}" for number in range(3000)]
        assert [line for line in lines if line.startswith(name)] == wanted


def test_long_lines_are_written_whole_and_a_closed_pipe_is_tolerated() -> None:
    text = f"{'x' * PIECE * 2}\nshort\n{'y' * PIECE}"
    reading, writing = os.pipe()
    StandardError(writing).write(text)
    assert os.read(reading, 1 << 16) == text.encode()
    os.close(reading)
    assert StandardError(writing).write("nobody hears this\n") == 18
    os.close(writing)
