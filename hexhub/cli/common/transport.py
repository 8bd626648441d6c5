"""The interface between commands and operator routes, and its control socket implementation."""

from __future__ import annotations

import http.client
import json
from collections.abc import Iterable, Iterator, Mapping
from contextlib import AbstractContextManager, ExitStack, contextmanager
from dataclasses import dataclass, field
from functools import cached_property
from pathlib import Path
from typing import Any, Protocol
from urllib.parse import urlencode

import click

from hexhub import __version__
from hexhub.cli.common.exit_codes import ExitCode
from hexhub.cli.common.failures import ConnectionFailed, Failed
from hexhub.config import service_paths
from hexhub.formats.text.control_characters import for_terminal
from hexhub.runtime.local import control_socket

USER_AGENT = f"HexHub/{__version__} (cli)"
TIMEOUT_S = 30.0
CHUNK_SIZE = 1 << 20
EXIT_CODES = {
    401: ExitCode.PERMISSION_DENIED,
    403: ExitCode.PERMISSION_DENIED,
    404: ExitCode.NOT_FOUND,
    409: ExitCode.INVALID,
    422: ExitCode.INVALID,
    428: ExitCode.USAGE,
    429: ExitCode.UNAVAILABLE,
    503: ExitCode.UNAVAILABLE,
    504: ExitCode.UNAVAILABLE,
}
FIELD_LABELS = {
    "emails.email": "email",
    "expires_s": "expires",
    "licence": "license",
    "permissions.domain": "permission",
    "permissions.resource": "permission",
    "right": "role",
}
"""The request fields whose names differ from the command's argument."""


@dataclass(frozen=True)
class Request:
    """An HTTP request with either a JSON `body` or raw `content`.

    Iterable content is streamed, with chunked encoding unless `headers` has a Content-Length.
    `timeout_s` limits each read and write, not the whole transfer.
    """

    method: str
    path: str
    query: Mapping[str, str] | None = None
    body: Mapping[str, object] | None = None
    content: bytes | Iterable[bytes] | None = None
    headers: Mapping[str, str] = field(default_factory=dict)
    timeout_s: float = TIMEOUT_S

    @property
    def target(self) -> str:
        """The path with the query string."""
        return f"{self.path}?{urlencode(self.query)}" if self.query else self.path

    def encode(self) -> tuple[bytes | Iterable[bytes] | None, dict[str, str]]:
        """Return the payload and the headers to send."""
        if self.body is not None:
            payload = json.dumps(self.body).encode()
            return payload, {"Content-Type": "application/json", **self.headers}
        if self.content is not None:
            return self.content, {"Content-Type": "application/octet-stream", **self.headers}
        return None, dict(self.headers)


@dataclass
class Response:
    """An HTTP response. Reading a truncated body raises ConnectionFailed."""

    status: int
    headers: Mapping[str, str]
    """The names are in lowercase."""
    chunks: Iterator[bytes]

    @cached_property
    def data(self) -> bytes:
        """The whole body."""
        return b"".join(self.chunks)

    def json(self) -> Any:
        """Decode the body. Text that is not JSON is wrapped as a `message`."""
        return control_socket.decode_body(self.data)

    def print_warning(self) -> None:
        """Print the hub's warning, if it sent one."""
        if warning := self.headers.get("x-hex-message"):
            click.echo(
                for_terminal(warning.rsplit(";level=", 1)[0].strip('"'), lines=True), err=True
            )

    def failure(self) -> Failed:
        """Convert an error response to an exception."""
        return Failed(
            error_message(self.json(), self.status), EXIT_CODES.get(self.status, ExitCode.FAILURE)
        )


class Transport(Protocol):
    """Sends requests to the operator routes."""

    def open(self, request: Request) -> AbstractContextManager[Response]:
        """Return the route's response, whatever its status. Raises Failed if there is none."""


@dataclass(frozen=True)
class SocketTransport:
    """Connects to the control socket of a node on this machine."""

    node_dir: Path

    @contextmanager
    def open(self, request: Request) -> Iterator[Response]:
        """Send the request. Raises ConnectionFailed."""
        payload, headers = request.encode()
        headers = {"User-Agent": USER_AGENT, **headers}
        exchange = control_socket.exchange(
            self.node_dir, request.method, request.target, payload, headers, request.timeout_s
        )
        with ExitStack() as stack:
            with self._connection_errors():
                response = stack.enter_context(exchange)
            received = {name.lower(): value for name, value in response.getheaders()}
            yield Response(response.status, received, self._read(response))

    def _read(self, response: http.client.HTTPResponse) -> Iterator[bytes]:
        with self._connection_errors():
            yield from iter(lambda: response.read1(CHUNK_SIZE), b"")
            if response.length:  # read1 does not enforce Content-Length
                raise http.client.IncompleteRead(b"", response.length)

    @contextmanager
    def _connection_errors(self) -> Iterator[None]:
        advice = "start one with `hexhub serve`, or specify its --data-dir"
        if self.node_dir == service_paths.DATA and service_paths.UNIT.exists():
            advice = "the service is stopped or still starting: see `systemctl status hexhub`"
        try:
            yield
            return
        except OSError as error:
            reason = error.strerror or str(error)
            if isinstance(error, PermissionError):
                advice = "another user owns the directory: run this as that user, or with sudo"
        except http.client.HTTPException as error:
            reason = f"incomplete response: {error!r}"
        raise ConnectionFailed(f"cannot reach a node in {self.node_dir} ({reason}); {advice}")


def error_message(value: Any, status: int) -> str:
    """Return the text of a decoded error response."""
    if not isinstance(value, dict):
        return f"the node returned {status}"
    errors = value.get("errors")
    if isinstance(errors, str):
        return errors
    if isinstance(errors, dict):
        return "; ".join(_field_errors(errors))
    message = str(value.get("message") or value.get("error_description") or f"HTTP {status}")
    return "not found" if status == 404 and message == "Page not found" else message


def _field_errors(errors: Mapping[str, object], prefix: str = "") -> Iterator[str]:
    """Yield `field: message` for each error. A nested field is named by its dotted path."""
    for name, problem in errors.items():
        if isinstance(problem, dict):
            yield from _field_errors(problem, f"{prefix}{name}.")
        else:
            yield f"{FIELD_LABELS.get(prefix + name, prefix + name)}: {problem}"
