"""Shared by all commands: selects the node or hub, sends requests and prints results."""

from __future__ import annotations

import json
import os
import re
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from functools import cached_property
from pathlib import Path
from typing import TYPE_CHECKING, Any
from urllib.parse import quote

import click

from hexhub.cli.common.exit_codes import ExitCode
from hexhub.cli.common.failures import Failed as Failed
from hexhub.cli.common.hub_version import VersionCheck
from hexhub.cli.common.local_node import LocalNode, Shell, any_node_exists, select_node
from hexhub.cli.common.transfers import Upload
from hexhub.cli.common.transport import TIMEOUT_S, Request, Response, SocketTransport, Transport
from hexhub.cli.common.urls import normalize_url
from hexhub.cli.framework.any_member import any_member
from hexhub.cli.remote import credentials
from hexhub.config import Config
from hexhub.formats.text.control_characters import for_terminal

if TYPE_CHECKING:
    from hexhub.cli.remote.hub_client import HubClient

STREAM_TIMEOUT_S = 600.0
NEXT_LINK = re.compile(r'<([^<>]*)>; ?rel="?next\b')


@dataclass
class Options:
    data_dir: str | None
    config_file: str | None
    flags: dict[str, str] = field(default_factory=dict)
    """Settings given as options of the command, by name."""
    hub: str | None = None
    """The value of `--hub`. An empty string selects the local node despite HEXHUB_HUB."""
    hub_ca_file: str | None = None
    hub_allow_http: bool = False
    node: str | None = None
    """The cluster member that handles the requests to a hub."""
    connects: bool = True
    """Whether the command needs a running node."""
    default_hub: str = ""
    """The hub of `login --default`, if this command uses it."""
    is_hub_wide: bool = False
    """Whether the command has the same effect on every member."""
    with_hub: Callable[[str], str] = str
    """`follow_ups.with_hub`, which depends on this module."""

    def select_default_hub(self) -> None:
        """Select the hub of `login --default`, unless another target may be intended.

        A login alone never selects a hub: a node that has yet to start leaves no trace, so a
        script that waits for it would change that hub instead.
        """
        # HEXHUB_API_KEY may belong to another hub, and must not be sent to this one.
        if self.hub is not None or "HEXHUB_HUB" in os.environ or os.environ.get("HEXHUB_API_KEY"):
            return
        if self.data_dir is not None or self.config_file is not None:
            return
        urls = credentials.default_urls()
        if len(urls) == 1 and not any_node_exists(Shell(self.flags, None)):
            self.default_hub = urls[0]

    @property
    def is_remote(self) -> bool:
        """Whether `--hub`, HEXHUB_HUB or `login --default` selects a hub."""
        return bool(self._selected_hub)

    @property
    def hub_url(self) -> str:
        """The normalized URL of the selected hub. Raises Failed if there is none."""
        if not self.is_remote:
            raise Failed("no hub specified: use --hub URL or set HEXHUB_HUB", ExitCode.USAGE)
        return normalize_url(self._selected_hub)

    @property
    def _selected_hub(self) -> str:
        return (
            os.environ.get("HEXHUB_HUB", self.default_hub).strip() if self.hub is None else self.hub
        )

    @cached_property
    def hub_client(self) -> HubClient:
        """The authenticated client for any path of the selected hub."""
        # Deferred for startup time: local commands need no HTTP library.
        from hexhub.cli.remote.hub_client import HubClient, environment_key

        if self.default_hub:
            click.echo(for_terminal(f"hexhub: target: {self.hub_url}"), err=True)
        return HubClient(
            self.hub_url,
            api_key=environment_key(),
            ca_file=self.hub_ca_file,
            allow_http=self.hub_allow_http,
        )

    @cached_property
    def transport(self) -> Transport:
        """The transport to the operator routes of the selected hub or the local node."""
        if not self.is_remote:
            return VersionCheck(SocketTransport(self.node_dir))
        from hexhub.cli.remote.admin_transport import AdminTransport
        from hexhub.cli.remote.cluster_transport import ClusterTransport

        return ClusterTransport(VersionCheck(AdminTransport(self.hub_client)), self.node)

    @property
    def target_node(self) -> str | None:
        """The member that `--node` names, or else the one that this command's responses describe."""
        return self.node or getattr(vars(self).get("transport"), "pinned", None)

    def close(self) -> None:
        """Close the connections to the hub, if any were opened."""
        if "hub_client" in vars(self):
            self.hub_client.connection.close()

    def require_local(self, reason: str) -> None:
        """Raise Failed if a hub is selected. `reason` states what needs the local node."""
        if self.is_remote:
            selector = "HEXHUB_HUB" if self.hub is None else "--hub"
            raise Failed(
                f"{reason}: run it on the node's machine, without {selector}", ExitCode.USAGE
            )

    @property
    def shell(self) -> Shell:
        """This command's own settings. Raises Failed if a hub is selected."""
        self.require_local("this command reads the node's settings")
        if self.node is not None:
            raise Failed(
                "--node requires --hub: select a local node with --data-dir", ExitCode.USAGE
            )
        flags = ({"data_dir": self.data_dir} if self.data_dir else {}) | self.flags
        return Shell(flags, self.config_file)

    def read_config(self) -> Config:
        """Load the settings of a node that runs in this process."""
        return self.shell.load()

    @cached_property
    def local(self) -> LocalNode:
        """The node on this machine that the command addresses."""
        node = select_node(self.shell, connects=self.connects)
        node.is_only = node.is_only and not credentials.default_urls()  # that hub may be intended
        return any_member(node) if self.is_hub_wide else node

    @cached_property
    def config(self) -> Config:
        """The settings of the addressed node."""
        return self.local.config

    @property
    def listening(self) -> tuple[str, int]:
        """The node's host and port."""
        return self.local.listening

    @property
    def node_dir(self) -> Path:
        """The directory of the node's control socket. Raises Failed if several nodes match."""
        if self.local.ambiguous_for_reads:
            raise self.local.ambiguity()
        return self.local.data_dir

    @contextmanager
    def open(
        self,
        method: str,
        path: str,
        *,
        query: Mapping[str, str] | None = None,
        body: Mapping[str, object] | None = None,
        content: bytes | Iterable[bytes] | None = None,
        headers: Mapping[str, str] | None = None,
        timeout_s: float = TIMEOUT_S,
        check: bool = True,
    ) -> Iterator[Response]:
        """Send a request to an operator route and yield the unread response.

        Raises Failed for a transport error and, with `check`, for an error status.
        """
        if method != "GET" and not self.is_remote:
            self.local.confirm_target()
        request = Request(method, path, query, body, content, headers or {}, timeout_s)
        with self.transport.open(request) as response:
            response.print_warning()
            if check and response.status >= 400:
                raise response.failure()
            yield response

    def request(
        self,
        method: str,
        path: str,
        *,
        query: Mapping[str, str] | None = None,
        body: Mapping[str, object] | None = None,
        timeout_s: float = TIMEOUT_S,
    ) -> Any:
        """Send a request and return the decoded JSON, with all pages of a list. Raises Failed."""
        items: list[Any] = []
        visited = set()
        while path not in visited:
            visited.add(path)
            with self.open(method, path, query=query, body=body, timeout_s=timeout_s) as response:
                value = response.json()
            if method != "GET" or not isinstance(value, list):
                return value
            items += value
            link = NEXT_LINK.search(response.headers.get("link", ""))
            if link is None:
                return items
            # Only the query is used. Credentials thus stay with the selected URL, which may differ
            # from the public URL in the link, as with a forwarded port.
            path, query = f"{path.partition('?')[0]}?{link[1].partition('?')[2]}", None
        raise Failed(
            "the hub returned the same page twice: check any proxy in front of it",
            ExitCode.UNAVAILABLE,
        )

    def upload(self, path: str, query: Mapping[str, str], content: bytes | Upload) -> Any:
        """POST a file and return the decoded JSON. Raises Failed."""
        headers = {"Content-Length": str(len(content))}
        with self.open("POST", path, query=query, content=content, headers=headers) as response:
            return response.json()

    @contextmanager
    def request_stream(self, path: str, body: Mapping[str, object]) -> Iterator[Iterator[bytes]]:
        """POST JSON and stream the response body. Raises Failed."""
        with self.open("POST", path, body=body, timeout_s=STREAM_TIMEOUT_S) as response:
            yield response.chunks


def quote_segment(text: str) -> str:
    """Quote one segment of a path. An empty one would select the route of the whole collection."""
    if not text:
        raise Failed("a name is empty, as with an unset variable", ExitCode.NOT_FOUND)
    return quote(text, safe="")


def show(value: object, as_json: bool, text: str) -> None:
    """Print `value` as JSON if requested, otherwise `text`. Print its `warnings` on stderr.

    The text may contain user input, so terminal control sequences are neutralized.
    """
    click.echo(json.dumps(value, indent=2) if as_json else for_terminal(text, lines=True))
    print_warnings(value)


def print_warnings(value: object) -> None:
    """Print the `warnings` and `notes` of a result, or of each of its items. Both are optional."""
    context = click.get_current_context(silent=True)
    options = context.find_object(Options) if context else None
    with_hub = options.with_hub if options else str
    for item in value if isinstance(value, list) else [value]:
        for level in ("warning", "note"):
            texts = item.get(f"{level}s") if isinstance(item, dict) else None
            for text in texts if isinstance(texts, list) else ():
                click.echo(for_terminal(f"{level}: {with_hub(str(text))}"), err=True)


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
