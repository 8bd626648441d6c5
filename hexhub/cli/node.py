"""Shared by all commands: locates the running node, sends requests and prints results."""

from __future__ import annotations

import json
import os
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from functools import cached_property
from pathlib import Path
from typing import Any
from urllib.parse import quote, urlencode

import click

from hexhub.config import DEFAULT, SERVICE_DATA, Config, find_checkout, find_home, load
from hexhub.formats.control_characters import for_terminal
from hexhub.local import control_socket, nodes

TIMEOUT_S = 30.0
EXIT_CODES = {401: 4, 403: 4, 404: 3, 409: 5, 422: 5, 503: 6, 504: 6}


class Failed(Exception):
    """A command failure, with a message for the operator and an exit code."""

    def __init__(self, text: str, exit_code: int = 1) -> None:
        super().__init__(for_terminal(text, lines=True))
        self.exit_code = exit_code


def _resolve_path(path: str) -> str:
    """Resolve a command-line path against the current directory.

    A path that exists only in the checkout is resolved there, as in earlier versions.
    """
    if os.path.exists(path) or not os.path.exists(find_checkout() / path):
        return os.path.abspath(path)
    return path


@dataclass
class Options:
    data_dir: str | None
    config_file: str | None
    flags: dict[str, str] = field(default_factory=dict)
    """Settings given as options of the command, by name."""

    @cached_property
    def config(self) -> Config:
        """The settings, from flags, environment and file."""
        return self.read_config()

    def read_config(self) -> Config:
        """Load the settings, bypassing the cache."""
        flags = ({"data_dir": self.data_dir} if self.data_dir else {}) | self.flags
        if "data_dir" in flags:
            flags["data_dir"] = _resolve_path(flags["data_dir"])
        file = Path(_resolve_path(self.config_file)) if self.config_file else None
        home = find_home(os.environ)
        return load(os.environ, checkout=find_checkout(), home=home, file=file, flags=flags)

    @property
    def listening(self) -> tuple[str, int]:
        """The node's host and port. An explicit PORT overrides the registered one."""
        config = self.config
        if config.sources.get("port", DEFAULT) == DEFAULT:
            with suppress(Failed):
                for node in nodes.nodes(config.home):
                    if node.port and Path(node.data_dir) == self.node_dir:
                        return node.host, node.port
        return config.host, config.port

    @cached_property
    def node_dir(self) -> Path:
        """The data directory of the target node.

        In order: an explicit data directory or NODE_NAME, the only running local node, the default
        directory, and the systemd service's directory.
        """
        sources = self.config.sources
        explicit = any(sources.get(name, DEFAULT) != DEFAULT for name in ("data_dir", "node_name"))
        if explicit:
            return self.config.data_dir
        running = nodes.nodes(self.config.home)
        if len(running) == 1:
            return Path(running[0].data_dir)
        if not running:
            usual = self.config.data_dir
            return SERVICE_DATA if SERVICE_DATA.exists() and not usual.exists() else usual
        names = ", ".join(f"{node.name} ({node.data_dir})" for node in running)
        raise Failed(f"several nodes are running: set NODE_NAME or DATA_DIR to one of {names}", 2)

    def request(
        self,
        method: str,
        path: str,
        *,
        query: Mapping[str, str] | None = None,
        body: Mapping[str, object] | None = None,
        timeout_s: float = TIMEOUT_S,
    ) -> Any:
        """Send a request to the node and return the decoded JSON. Raises Failed."""
        if query:
            path += "?" + urlencode(query)
        with self._connection_errors():
            status, value = control_socket.request(
                self.node_dir, method, path, body, timeout_s=timeout_s, tell=_warn
            )
        if status >= 400:
            raise Failed(_error_message(value, status), EXIT_CODES.get(status, 1))
        return value

    def request_bytes(
        self, method: str, path: str, query: Mapping[str, str], payload: bytes | None = None
    ) -> bytes:
        """Send raw bytes to the node and return the response body. Raises Failed."""
        with self._connection_errors():
            status, data = control_socket.request_bytes(
                self.node_dir, method, f"{path}?{urlencode(query)}", payload
            )
        if status >= 400:
            raise Failed(_error_message(json.loads(data), status), EXIT_CODES.get(status, 1))
        return data

    @contextmanager
    def request_stream(self, path: str, body: Mapping[str, object]) -> Iterator[Iterator[bytes]]:
        """POST to the node and stream the response body. Raises Failed."""
        with (
            self._connection_errors(),
            control_socket.request_stream(self.node_dir, path, body) as (status, pieces),
        ):
            if status >= 400:
                value = json.loads(b"".join(pieces))
                raise Failed(_error_message(value, status), EXIT_CODES.get(status, 1))
            yield pieces

    @contextmanager
    def _connection_errors(self) -> Iterator[None]:
        try:
            yield
        except OSError as error:
            raise Failed(_unreachable_message(self.node_dir, error), 6) from None


def _warn(text: str) -> None:
    """Print a warning that accompanied the node's response."""
    click.echo(for_terminal(text, lines=True), err=True)


def _unreachable_message(node_dir: Path, error: OSError) -> str:
    prefix = f"cannot reach a node in {node_dir} ({error.strerror or error}); "
    if isinstance(error, PermissionError):
        return prefix + "another user owns the directory: run this as that user, or with sudo"
    return prefix + "start one with `hexhub serve`, or specify its --data-dir"


def quote_segment(text: str) -> str:
    """Quote one segment of a path."""
    return quote(text, safe="")


def _error_message(value: Any, status: int) -> str:
    if not isinstance(value, dict):
        return f"the node returned {status}"
    errors = value.get("errors")
    if isinstance(errors, str):
        return errors
    if isinstance(errors, dict):
        return "; ".join(f"{field}: {_flat(text)}" for field, text in errors.items())
    message = str(value.get("message"))
    return "not found" if status == 404 and message == "Page not found" else message


def _flat(value: object) -> str:
    if isinstance(value, dict):
        return ", ".join(f"{field} {_flat(text)}" for field, text in value.items())
    return str(value)


def show(value: object, as_json: bool, text: str) -> None:
    """Print `value` as JSON if requested, otherwise `text`.

    The text may contain user input, so terminal control sequences are neutralized.
    """
    click.echo(json.dumps(value, indent=2) if as_json else for_terminal(text, lines=True))


def format_table(rows: Sequence[tuple[str, ...]], titles: tuple[str, ...]) -> str:
    """Format rows as aligned columns, one line per row."""
    rows = [tuple(map(for_terminal, row)) for row in rows]
    widths = [max(len(row[i]) for row in [titles, *rows]) for i in range(len(titles))]
    lines = [
        "  ".join(cell.ljust(width) for cell, width in zip(row, widths, strict=True)).rstrip()
        for row in [titles, *rows]
    ]
    return "\n".join(lines)


as_json = click.option("--json", "as_json", is_flag=True, help="Print JSON.")
