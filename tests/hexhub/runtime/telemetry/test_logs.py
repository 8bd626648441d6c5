"""Every line of the log is one object, libraries' too; a traceback shows no variable of a frame."""

from __future__ import annotations

import json
import subprocess
import sys

import pytest

from hexhub.runtime.telemetry import logs

SCRIPT = """
import logging
from hexhub.runtime.telemetry import logs, tracing

log = logs.configure(FORMAT, "info")
secret = "canary-in-a-variable"  # not in the failing line, which a traceback quotes

def check(password):
    raise ValueError("wrong password")

with tracing.request("c0ffee-c0ffee-c0ffee-c0ffee", {}):
    try:
        check(secret)
    except ValueError:
        log.exception("request failed")
    logging.getLogger("cluster.node").warning("a member went away: %s", "hub2")
log.info("work of our own")
"""


def log_output(format: str) -> str:
    done = subprocess.run(
        [sys.executable, "-c", SCRIPT.replace("FORMAT", repr(format))],
        capture_output=True,
        text=True,
        check=True,
    )
    return done.stderr


def test_json_log_lines_include_their_request_id() -> None:
    failed, library, own = [json.loads(line) for line in log_output("json").splitlines()]
    assert failed["request_id"] == library["request_id"] == "c0ffee-c0ffee-c0ffee-c0ffee"
    assert failed["exception"][0]["exc_type"] == "ValueError"
    assert (library["event"], library["level"]) == ("a member went away: hub2", "warning")
    assert library["logger"] == "cluster.node"
    assert "request_id" not in own


@pytest.mark.parametrize("format", ["json", "pretty"])
def test_a_traceback_omits_local_variables(format: str) -> None:
    text = log_output(format)
    assert "check" in text
    assert "wrong password" in text
    assert "canary" not in text


def test_a_terminal_request_line_is_short_and_escapes_control_characters() -> None:
    event = {
        "event": "request",
        "method": "GET",
        "path": "/packages/jason\x1b[2J\n",
        "status": 200,
        "duration_ms": 3.21,
        "actor": "user:mara",
        "level": "info",
        "ts": "2026-01-02T03:04:05.678Z",
    }
    output = logs.short_request(None, "info", event)
    assert output["event"] == r"GET /packages/jason\x1b[2J\n 200 3 ms user:mara"
    assert output["ts"] == "03:04:05"
