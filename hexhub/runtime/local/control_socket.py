"""HTTP client for a node's Unix control socket."""

from __future__ import annotations

import errno
import http.client
import json
import os
import socket
import tempfile
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any

NAME = "admin.sock"
PATH_LENGTH_MAX = 100
"""The kernel limits socket paths to 107 bytes. Longer paths use a temporary symlink."""


@contextmanager
def short_path(data_dir: Path, *, fresh: bool = False) -> Iterator[str]:
    """Yield a temporary socket path within the length limit. `fresh` removes an old socket."""
    path = data_dir.absolute() / NAME
    if fresh:
        remove(data_dir)
    if len(os.fsencode(path)) <= PATH_LENGTH_MAX:
        yield str(path)
        return
    with tempfile.TemporaryDirectory(prefix="hexhub-") as folder:
        link = Path(folder) / "d"
        link.symlink_to(path.parent)
        yield str(link / NAME)


def remove(data_dir: Path) -> None:
    """Remove the socket file, unless the file system is read-only."""
    try:
        (data_dir / NAME).unlink(missing_ok=True)
    except OSError as error:
        if error.errno != errno.EROFS:
            raise


def request(
    data_dir: Path,
    method: str,
    path: str,
    body: Mapping[str, object] | None = None,
    *,
    timeout_s: float = 30.0,
) -> tuple[int, Any]:
    """Send a JSON request and return the status and decoded body.

    Raises OSError if the node is unreachable.
    """
    payload = json.dumps(body).encode() if body is not None else None
    headers = {"Content-Type": "application/json"} if body is not None else {}
    with exchange(data_dir, method, path, payload, headers, timeout_s) as response:
        return response.status, decode_body(response.read())


def decode_body(data: bytes) -> Any:
    """Decode a JSON body. Any other text is wrapped as a `message`."""
    try:
        return json.loads(data) if data else None
    except ValueError:
        return {"message": data.decode("utf-8", "replace").strip()}


@contextmanager
def exchange(
    data_dir: Path,
    method: str,
    path: str,
    payload: bytes | Iterable[bytes] | None,
    headers: Mapping[str, str],
    timeout_s: float,
) -> Iterator[http.client.HTTPResponse]:
    """Send a request and yield the unread response. Raises OSError if the connection fails."""
    with short_path(data_dir) as socket_path:
        connection = _Connection(socket_path, timeout_s)
        try:
            with suppress(BrokenPipeError):  # the node may reject a request before its body ends
                connection.request(method, path, payload, headers)
            with connection.getresponse() as response:
                yield response
        except http.client.HTTPException as error:
            raise ConnectionError(f"no response: {error!r}") from error
        finally:
            connection.close()


class _Connection(http.client.HTTPConnection):
    """HTTP over a unix socket."""

    def __init__(self, path: str, timeout_s: float) -> None:
        super().__init__("localhost", timeout=timeout_s)
        self._path = path

    def connect(self) -> None:
        self.sock = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
        self.sock.settimeout(self.timeout)
        self.sock.connect(self._path)
