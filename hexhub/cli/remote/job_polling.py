"""Waits for a job across lost connections, and returns its result."""

from __future__ import annotations

import json
import time
from collections.abc import Mapping
from contextlib import suppress
from typing import Any
from urllib.parse import quote

import click

from hexhub.cli.common.exit_codes import ExitCode
from hexhub.cli.common.failures import AccessDenied, Failed
from hexhub.cli.common.progress import Progress
from hexhub.cli.common.transport import Request, Response, SocketTransport, Transport
from hexhub.formats.text.control_characters import for_terminal

POLL_INTERVAL_S = 0.2
RECONNECT_INTERVAL_S = 1.0
RECONNECT_TIMEOUT_S = 120.0
"""Longer than the heartbeat timeout, after which other nodes report a job as interrupted."""


def wait(
    transport: Transport,
    id: str,
    unit: str = "items",
    *,
    lost_code: ExitCode = ExitCode.UNAVAILABLE,
) -> dict[str, Any]:
    """Return the job once it has ended. Raises Failed if it is lost or stays unreachable."""
    bar, advice = Progress(unit), f"run `hexhub job attach {id}`"
    failing_since = None
    try:
        while True:
            try:
                job = _poll(transport, id)
            except AccessDenied as error:
                raise AccessDenied(f"{error}. Job {id} may still be running") from None
            except Failed as error:
                # A control socket fails only with its node, and there is no other node to ask.
                if error.exit_code != ExitCode.UNAVAILABLE or isinstance(
                    transport, SocketTransport
                ):
                    raise
                if failing_since is None:
                    failing_since = time.monotonic()
                    bar.end()
                    click.echo(for_terminal(f"hexhub: reconnecting to job {id}"), err=True)
                if time.monotonic() - failing_since >= RECONNECT_TIMEOUT_S:
                    text = f"{error}. The job's outcome is unknown: {advice}"
                    raise Failed(text, ExitCode.UNAVAILABLE) from None
                time.sleep(RECONNECT_INTERVAL_S)
                continue
            failing_since = None
            if job["state"] != "running":
                break
            if job["total"]:
                bar.show(job["done"], job["total"])
            time.sleep(POLL_INTERVAL_S)
    except KeyboardInterrupt:
        raise Failed(f"interrupted; the job continues: {advice}", ExitCode.INTERRUPTED) from None
    finally:
        bar.end()
    if job["state"] == "interrupted":
        raise Failed(
            f"job {id} was lost: node {job['node']} stopped or became unreachable while running "
            "it. It may be partly complete: run the command again",
            lost_code,
        )
    return job


def _poll(transport: Transport, id: str) -> dict[str, Any]:
    path = f"/jobs/{quote(id, safe='')}"
    try:
        return _get(transport, f"{path}/result")
    except Failed as error:
        # The job's node is down or was removed, but every node has the job's state.
        if error.exit_code in (ExitCode.NOT_FOUND, ExitCode.UNAVAILABLE):
            with suppress(Failed):
                job = _get(transport, path)
                if job["state"] == "interrupted" or error.exit_code == ExitCode.NOT_FOUND:
                    return job
        raise


def _get(transport: Transport, path: str) -> dict[str, Any]:
    with transport.open(Request("GET", path)) as response:
        if response.status >= 400:
            raise response.failure()
        return dict(response.json())


def response_of(job: Mapping[str, Any]) -> Response:
    """Return the response of a command's ended job. Raises Failed if there is none."""
    if (stored := job.get("response")) is not None:
        body = json.dumps(stored["body"]).encode() + b"\n"
        return Response(stored["status"], stored["headers"], iter([body]))
    if job["state"] == "done":
        raise Failed(
            f"job {job['id']} finished, but node {job['node']} no longer has its result: "
            "run the command again",
            ExitCode.UNAVAILABLE,
        )
    code = ExitCode.UNAVAILABLE if job["state"] == "stopped" else ExitCode.FAILURE
    raise Failed(f"job {job['id']} {job['state']} on node {job['node']}: {job['result']}", code)
