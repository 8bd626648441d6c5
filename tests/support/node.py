"""A real node for a test module: its process, its log, its command line, requests to it."""

from __future__ import annotations

import http.client
import json
import os
import signal
import subprocess
import sys
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from types import MappingProxyType
from typing import Any

from hexhub.runtime.local import control_socket
from tests.ports import free_ports
from tests.support import nursery
from tests.support.polling import until

ROOT = Path(__file__).resolve().parents[2]
START_S = 120.0
STOP_S = 60.0
COMMAND_S = 400.0
PASSWORD = "correct horse battery"
WORKERS = os.environ.get("TEST_WORKERS", "1")
"""The number of processes of a node, unless its test sets another."""


@dataclass(frozen=True)
class Response:
    """An HTTP response, with lowercase header names."""

    status: int
    headers: Mapping[str, str]
    body: bytes

    def json(self) -> Any:
        return json.loads(self.body)


@dataclass(frozen=True)
class Output:
    """The exit code and output of a finished command."""

    code: int
    stdout: str
    stderr: str

    @property
    def text(self) -> str:
        """Both streams: clients are not consistent in which one they use."""
        return self.stdout + self.stderr


def run(
    command: list[str],
    *,
    cwd: Path,
    environment: Mapping[str, str],
    stdin: str | None = None,
    timeout_s: float = COMMAND_S,
) -> Output:
    """Run a command to completion. After `timeout_s`, it is killed, and the test fails."""
    done = subprocess.run(
        command,
        cwd=cwd,
        env=dict(environment),
        input=stdin if stdin is not None else "",
        capture_output=True,
        text=True,
        encoding="utf-8",
        errors="replace",
        timeout=timeout_s,
        check=False,
    )
    return Output(done.returncode, done.stdout, done.stderr)


def request(
    port: int,
    method: str,
    path: str,
    *,
    key: str | None = None,
    body: bytes | None = None,
    headers: Mapping[str, str] | None = None,
) -> Response:
    """Send one request to a local port, on a new connection."""
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=60)
    fields = {"user-agent": "end-to-end tests", **(headers or {})}
    if key is not None:
        fields["authorization"] = key
    try:
        connection.request(method, path, body, fields)
        response = connection.getresponse()
        content = response.read()
    finally:
        connection.close()
    return Response(response.status, {k.lower(): v for k, v in response.getheaders()}, content)


class RunningNode:
    """Runs `python -m hexhub serve` on a free port, with its own data directory.

    In a setting's value, `{port}` is replaced with that port.
    """

    program: Sequence[str] = ("-m", "hexhub")
    """Python's arguments, if the node needs a new interpreter instead of a fork."""
    copied: Mapping[str, Any] = MappingProxyType({})
    """The arguments for a fork; see `nursery.start`."""
    process: subprocess.Popen[bytes] | nursery.Started

    def __init__(self, directory: Path, settings: Mapping[str, str], root: Path = ROOT) -> None:
        self.root = root
        """The checkout whose code it runs."""
        port, cluster_port = free_ports(2)
        self.port = int(settings.get("PORT", port))
        self.url = f"http://127.0.0.1:{self.port}"
        self.log = directory / "node.log"
        home = directory / "home"
        home.mkdir()
        self.environment = {
            "PATH": os.environ["PATH"],
            "HOME": str(home),
            "LANG": "C.UTF-8",
            "PORT": str(self.port),
            "CLUSTER_PORT": str(cluster_port),
            "DATA_DIR": str(directory / "data"),
            "NODE_NAME": "hex_hub1",
            "HEXHUB_URL": self.url,
            "UPSTREAM_ENABLED": "false",
            "DEPENDENCY_CHECK": "own",
            **({} if "TLS_CERT" in settings else {"WORKERS": WORKERS}),
            **{name: value.replace("{port}", str(self.port)) for name, value in settings.items()},
        }
        self._start()

    def _start(self) -> None:
        self.launch()
        self.wait_until_live()

    def launch(self) -> None:
        """Start the process without waiting for it."""
        with self.log.open("ab") as log, open(os.devnull, "rb") as nothing:
            if nursery.may_copy(self.root, self.environment):
                streams = nothing.fileno(), log.fileno(), log.fileno()
                self.process = nursery.start(
                    ["serve"], self.environment, streams, root=self.root, **self.copied
                )
            else:
                self.process = subprocess.Popen(
                    [sys.executable, *self.program, "serve"],
                    cwd=self.root,
                    env=self.environment,
                    stdin=nothing,
                    stdout=log,
                    stderr=subprocess.STDOUT,
                )

    def wait_until_live(self) -> None:
        def is_live() -> bool:
            assert self.process.poll() is None, f"the node ended while starting:\n{self.log_text()}"
            return self._is_live()

        try:
            until(is_live, lambda: f"the node responds:\n{self.log_text()}")
        except AssertionError:
            self.process.kill()
            self.process.wait()
            raise

    def _is_live(self) -> bool:
        """Whether the node responds. A single node has then also opened its tables."""
        try:
            if self.request("GET", "/health/live").status != 200:
                return False
        except (OSError, http.client.HTTPException):
            return False
        return "CLUSTERING_ENABLED" in self.environment or self.has_tables()

    def has_tables(self) -> bool:
        """Whether its hub has replaced the startup server, which reported a quorum before 0.5.0."""
        try:
            return b"not part of a cluster yet" not in self.request("GET", "/public_key").body
        except (OSError, http.client.HTTPException):
            return False

    def stop(self) -> int:
        """Stop the process with SIGTERM, and return its exit code. Kill it if it does not exit."""
        self.process.send_signal(signal.SIGTERM)
        try:
            return self.process.wait(STOP_S)
        except subprocess.TimeoutExpired:
            self.process.kill()
            return self.process.wait()

    def kill(self) -> None:
        """Stop the process with SIGKILL, as in a crash."""
        self.process.kill()
        self.process.wait()

    def restart(self) -> None:
        """Start the process again on the same data."""
        self._start()

    def log_text(self) -> str:
        return self.log.read_text("utf-8", errors="replace")

    # the command line

    def try_command(self, *arguments: str, stdin: str | None = None) -> Output:
        """Run `hexhub ARGUMENTS` against this node."""
        if nursery.may_copy(self.root, self.environment):
            done = nursery.finished(arguments, self.environment, stdin or "", COMMAND_S, self.root)
            return Output(*done)
        command = [sys.executable, "-m", "hexhub", *arguments]
        return run(command, cwd=self.root, environment=self.environment, stdin=stdin)

    def command(self, *arguments: str, stdin: str | None = None) -> str:
        """Run `hexhub ARGUMENTS`, which must succeed, and return its stripped output."""
        output = self.try_command(*arguments, stdin=stdin)
        assert output.code == 0, f"hexhub {' '.join(arguments)}: {output}"
        return output.stdout.strip()

    # Common setup steps use the control socket directly, because each command would start a
    # process.

    def operator(self, method: str, path: str, /, **body: object) -> Any:
        """Send a request to the control socket, once the node is ready, and require success."""
        folder = self.root / self.environment["DATA_DIR"]
        status, value = 0, None

        def responds() -> bool:
            nonlocal status, value
            try:
                status, value = control_socket.request(
                    folder, method, path, body or None, timeout_s=COMMAND_S
                )
            except (FileNotFoundError, ConnectionRefusedError):
                # A node recreates its socket when it restarts its servers in the same process.
                if self.process.poll() is not None:
                    raise
                status, value = 503, "the control socket is not listening"
            return status != 503

        until(responds, lambda: f"{method} {path}: {status} {value}")
        assert status < 400, f"{method} {path}: {status} {value}"
        return value

    def create_user(self, name: str) -> None:
        email = f"{name}@example.org"
        self.operator("POST", "/users", name=name, email=email, admin=False, password=PASSWORD)
        self.allow_public_packages()

    def allow_public_packages(self) -> None:
        """Most tests publish publicly, so `create_user` takes this step for them."""
        if (self.root / "hexhub/schema/public_packages.py").exists():  # since 0.12.0
            self.operator("PUT", "/public-packages", allowed=True)

    def create_key(self, user: str, *permissions: str, name: str = "test") -> str:
        """Create a key, and return its secret. `permissions` are `domain` or `domain:resource`."""
        wanted = []
        for each in permissions:
            domain, _, resource = each.partition(":")
            wanted.append({"domain": domain, "resource": resource or None})
        created = self.operator("POST", "/keys", name=name, user=user, permissions=wanted)
        return str(created["secret"])

    def create_organization(self, name: str, admin: str) -> None:
        self.operator("POST", "/orgs", name=name, admin=admin)

    def public_key(self) -> str:
        """The PEM that clients pin."""
        return str(self.operator("GET", "/public-key")["pem"]).rstrip() + "\n"

    def fingerprint(self) -> str:
        return str(self.operator("GET", "/public-key")["fingerprint"])

    # requests

    def request(
        self,
        method: str,
        path: str,
        *,
        key: str | None = None,
        body: bytes | None = None,
        headers: Mapping[str, str] | None = None,
    ) -> Response:
        """Send one request on a new connection."""
        return request(self.port, method, path, key=key, body=body, headers=headers)

    def publish(self, tarball: bytes, key: str, organization: str | None = None) -> Response:
        """Send `POST /publish` without permission to replace a release."""
        where = f"/repos/{organization}" if organization else ""
        return self.request(
            "POST",
            f"/api{where}/publish?replace=false",
            key=key,
            body=tarball,
            headers={"content-type": "application/octet-stream", "accept": "application/json"},
        )

    def must_publish(self, tarball: bytes, key: str, organization: str | None = None) -> None:
        response = self.publish(tarball, key, organization)
        assert response.status == 201, f"{response.status}: {response.body[:500]!r}"
