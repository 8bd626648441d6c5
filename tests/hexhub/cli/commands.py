"""Runs the command line against a hub, both in this process."""

from __future__ import annotations

import asyncio
import contextlib
import io
import os
import re
import sys
from collections.abc import AsyncIterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from unittest.mock import patch

from aiohttp.web import ServerRunner, UnixSite

from hexhub import cli
from hexhub.cli.framework.commands import find_command
from hexhub.http.dispatch import Dispatcher
from hexhub.http.server import HttpServer
from hexhub.monitoring.metrics.page import Metrics
from hexhub.runtime.local import control_socket
from hexhub.sites import operator
from tests.hexhub import hubs
from tests.hexhub.hubs import TestHub, quiet_log

REMOTE_ADMIN = "remote_admin"


@dataclass(frozen=True)
class Output:
    """A command's exit code and output."""

    code: int
    out: str
    err: str


class Node:
    """A hub with a control socket."""

    audit_actor = "operator"

    def __init__(self, hub: TestHub, data_dir: Path) -> None:
        self.hub = hub
        self.data_dir = data_dir

    async def __call__(self, *arguments: str, stdin: str = "", **environ: str) -> Output:
        """Run `hexhub ARGUMENTS` with only this environment."""
        known = {"DATA_DIR": str(self.data_dir), "UPSTREAM_ENABLED": "false"} | environ
        return await asyncio.to_thread(run, *arguments, stdin=stdin, environ=known)


class RemoteNode(Node):
    """Runs commands with `--hub` and an administrator's key, without the data directory."""

    audit_actor = f"user:{REMOTE_ADMIN}"

    def __init__(self, hub: TestHub, data_dir: Path, key: str) -> None:
        super().__init__(hub, data_dir)
        self._api_key = key

    async def __call__(self, *arguments: str, stdin: str = "", **environ: str) -> Output:
        """Return the output without the hub's URL and node name, as the socket would give it."""
        if not _works_remotely(*arguments[:2]):
            return await super().__call__(*arguments, stdin=stdin, **environ)
        url = self.hub.url
        # The unknown setting fails any command that loads the local settings.
        known = {"HEXHUB_API_KEY": self._api_key, "HEXHUB_NOT_A_SETTING": "1"} | environ
        name = self.hub.hub.node.settings.name
        output = await asyncio.to_thread(run, "--hub", url, *arguments, stdin=stdin, environ=known)
        if "--json" not in arguments and "Usage:" not in output.out + output.err:
            for words in re.findall(r"hexhub ([a-z-]+) ?([a-z-]*)", output.out + output.err):
                assert not _works_remotely(*words), f"a suggested command lacks --hub: {output}"
        assert "[y/N]" not in output.out + output.err or f"[{url}] " in output.err, output
        out, err = (
            re.sub(f"hexhub --hub {url} (--node {name} )?", "hexhub ", text).replace(
                f"[{url}] ", ""
            )
            for text in (output.out, output.err.replace(f"hexhub: node {name}\n", ""))
        )
        return Output(output.code, out, err)


def _works_remotely(command: str = "", subcommand: str = "") -> bool:
    found = command and find_command(f"{command} {subcommand}")
    return bool(found) and found.target.uses_operator_routes


def run(*arguments: str, stdin: str = "", environ: dict[str, str]) -> Output:
    """Run the command's `main` in this process, and capture its output and exit code."""
    out, err = io.StringIO(), io.StringIO()
    with (
        patch.dict(os.environ, {"PATH": os.environ["PATH"]} | environ, clear=True),
        patch.object(sys, "argv", ["hexhub", *arguments]),
        patch.object(sys, "stdin", io.StringIO(stdin)),
        contextlib.redirect_stdout(out),
        contextlib.redirect_stderr(err),
    ):
        try:
            cli.main()
        except SystemExit as ended:
            code = ended.code if isinstance(ended.code, int) else 1
        else:
            code = 0
    return Output(code, out.getvalue(), err.getvalue())


@contextlib.asynccontextmanager
async def operated(folder: Path, transport: str = "socket", **settings: Any) -> AsyncIterator[Node]:
    """A hub with its operator's socket, as `serve` opens it. `http` uses the admin API."""
    async with hubs.running(folder, **settings) as hub:
        async with serving(hub, Path(settings.get("data_dir", folder / "data"))) as node:
            if transport == "socket":
                yield node
            else:
                admin = await hub.user(REMOTE_ADMIN, admin=True, permissions=("admin",))
                yield RemoteNode(hub, node.data_dir, admin.authorization)
        assert not hub.faults, hub.faults[0]


@contextlib.asynccontextmanager
async def serving(hub: TestHub, data_dir: Path | None = None) -> AsyncIterator[Node]:
    """Open the operator's socket of a running hub."""
    data_dir, log = data_dir or hub.folder / "data", quiet_log(hub.faults)
    server = HttpServer(Dispatcher(hub.hub, operator.router(), Metrics(), log, trusted=True))
    runner = ServerRunner(server)
    await runner.setup()
    with control_socket.short_path(data_dir, fresh=True) as path:
        await UnixSite(runner, path).start()
    try:
        yield Node(hub, data_dir)
    finally:
        await runner.cleanup()
        control_socket.remove(data_dir)
