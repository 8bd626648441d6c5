"""A node in a temporary directory, for check_upstream.py and demo.py."""

from __future__ import annotations

import http.client
import json
import os
import signal
import socket
import subprocess
import sys
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import closing, contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any, TypeVar

T = TypeVar("T")

HEXHUB = (sys.executable, "-P", "-m", "hexhub")
"""Without -P, a directory called hexhub in the working directory would hide the package."""
START_TIMEOUT_S = 120
POLL_S = 0.1
INHERITED = (
    *("HEXHUB_UPSTREAM_VERIFY", "HEXHUB_UPSTREAM_CA_FILE", "SSL_CERT_FILE", "SSL_CERT_DIR"),
    *("HTTPS_PROXY", "https_proxy", "NO_PROXY", "no_proxy"),
)
"""Any other variable could select the data, storage or cluster of a real hub."""


class StepFailed(Exception):
    """A step failed or could not run. The message states why."""


@dataclass(frozen=True)
class TemporaryHub:
    """A running node."""

    port: int
    log: Path
    environment: Mapping[str, str]

    @property
    def url(self) -> str:
        """The base URL for clients."""
        return f"http://127.0.0.1:{self.port}"

    def download(self, path: str, key: str | None = None) -> bytes | None:
        """Return a file, or None if the hub does not serve it."""
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=60)
        with closing(connection), suppress(OSError, http.client.HTTPException):
            connection.request("GET", path, headers={"Authorization": key} if key else {})
            response = connection.getresponse()
            return response.read() if response.status == 200 else None
        return None

    def wait_until_ready(self, process: subprocess.Popen[bytes]) -> None:
        """Wait until the node accepts writes. Raises StepFailed."""
        is_decided = wait_for(
            lambda: process.poll() is not None or self.download("/health/ready"), START_TIMEOUT_S
        )
        if not is_decided or process.poll() is not None:
            raise StepFailed(f"the hub did not start:\n{self.log.read_text('utf-8')}")

    def command(self, *arguments: str) -> str:
        """Run `hexhub` as the operator, and return its output. Raises StepFailed."""
        command = [*HEXHUB, *arguments]
        done = subprocess.run(
            command,
            cwd=self.log.parent,
            env=self.environment,
            input="",
            capture_output=True,
            text=True,
            check=False,
        )
        if done.returncode:
            raise StepFailed(f"hexhub {' '.join(arguments)} failed:\n{done.stderr}")
        return done.stdout.strip()

    def read_log(self) -> list[dict[str, Any]]:
        """Return the log's records, including those of all completed requests."""
        # Request lines are buffered, so wait for a later one.
        marker = f"/log-marker-{os.urandom(8).hex()}"
        self.download(marker)
        if not wait_for(lambda: marker in self.log.read_text("utf-8"), 30):
            raise StepFailed("the hub no longer logs requests")
        lines = self.log.read_text("utf-8").split("\n")[:-1]
        return [json.loads(each) for each in lines if each[:1] == "{" and "log-marker" not in each]


def build_environment(folder: Path, settings: Mapping[str, str]) -> dict[str, str]:
    """Return the node's variables, with two free ports."""
    with reserve_port() as port, reserve_port() as cluster_port:
        inherited = {name: os.environ[name] for name in INHERITED if os.environ.get(name)}
        return {**inherited, **isolated_settings(folder, port, cluster_port), **settings}


def isolated_settings(folder: Path, port: int, cluster_port: int) -> dict[str, str]:
    """Return the variables that confine a node to a directory and two loopback ports."""
    return {
        **{name: os.environ[name] for name in ("PATH", "LD_LIBRARY_PATH") if name in os.environ},
        "HOME": str(folder),
        "HEXHUB_CONFIG": str(folder / "hexhub.toml"),
        "HEXHUB_DATA_DIR": str(folder / "data"),
        "HEXHUB_URL": f"http://127.0.0.1:{port}",
        "HEXHUB_PORT": str(port),
        "HEXHUB_CLUSTER_PORT": str(cluster_port),
        "HEXHUB_LOG_FORMAT": "json",
        "HEXHUB_README_PICTURES": "false",
    }


@contextmanager
def start_hub(folder: Path, settings: Mapping[str, str]) -> Iterator[TemporaryHub]:
    """Run a node in a new directory. Raises StepFailed."""
    folder.mkdir()
    (folder / "hexhub.toml").touch()  # replaces the checkout's own settings file
    environment = build_environment(folder, settings)
    hub = TemporaryHub(int(environment["HEXHUB_PORT"]), folder / "hexhub.log", environment)
    with start_process([*HEXHUB, "serve"], environment, hub.log) as node:
        hub.wait_until_ready(node)
        yield hub


@contextmanager
def start_process(
    command: Sequence[str], environment: Mapping[str, str], log: Path, cwd: Path | None = None
) -> Iterator[subprocess.Popen[bytes]]:
    """Run a command, and kill it and its children if it outlasts the block."""
    with (
        log.open("wb") as output,
        subprocess.Popen(
            command,
            cwd=cwd,
            env=environment,
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=output,
            start_new_session=True,
        ) as process,
    ):
        try:
            yield process
        finally:
            kill_group(process)


def kill_group(process: subprocess.Popen[bytes]) -> None:
    """Kill a process of `start_process` with its children, unless it has exited."""
    if process.poll() is None:
        os.killpg(process.pid, signal.SIGKILL)
        process.wait()


@contextmanager
def reserve_port() -> Iterator[int]:
    """Hold a loopback port, which accepts no connection."""
    with socket.socket() as reserved:
        reserved.bind(("127.0.0.1", 0))
        yield reserved.getsockname()[1]


def wait_for(find: Callable[[], T], timeout_s: float) -> T:
    """Return the first truthy result, or else the last one."""
    deadline = time.monotonic() + timeout_s
    while not (found := find()) and time.monotonic() < deadline:
        time.sleep(POLL_S)
    return found
