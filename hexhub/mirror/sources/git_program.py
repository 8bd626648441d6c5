"""Runs the git program on a bare repository, without the machine's configuration or credentials."""

from __future__ import annotations

import asyncio
import os
import shutil
import signal
import subprocess
import tempfile
from collections.abc import AsyncGenerator, AsyncIterator, Mapping
from contextlib import ExitStack, aclosing, suppress
from pathlib import Path
from typing import IO

from cluster.files import replace_file
from hexhub.errors import BadUpstreamResponse, Unavailable

PIECE = 256 * 1024
OUTPUT_MAX = 64 * 1024 * 1024
ERROR_MAX = 300
NOT_INSTALLED = "the git program is not installed on this node: install it to mirror repositories"

CONFIG = """\
[core]
\trepositoryformatversion = 0
\tbare = true
[fetch]
\tunpackLimit = 1
[gc]
\tauto = 0
[maintenance]
\tauto = false
[pack]
\tthreads = 1
[uploadpack]
\tallowAnySHA1InWant = true
"""
"""Every fetch must produce a packfile, and only the hub may delete one."""


class GitFailed(BadUpstreamResponse):
    """The git program exited with an error."""


def is_installed() -> bool:
    """Whether this node can mirror Git repositories."""
    return shutil.which("git") is not None


def require_installed() -> str:
    """Return the path of the git program. Raises Unavailable."""
    if (program := shutil.which("git")) is None:
        raise Unavailable(NOT_INSTALLED, 3600)
    return program


def create(folder: Path) -> None:
    """Create a bare repository. `git init` would use the ref format and hash of its version."""
    for name in ("objects/info", "objects/pack", "refs"):
        (folder / name).mkdir(parents=True, exist_ok=True)
    for name, text in (("config", CONFIG), ("HEAD", "ref: refs/heads/main\n")):
        if not (folder / name).exists():
            replace_file(folder / name, text.encode(), is_durable=False)


async def run(folder: Path, *arguments: str, stdin: bytes = b"") -> bytes:
    """Run a command, and return its output. Raises GitFailed, Unavailable."""
    output = bytearray()
    async with aclosing(stream(folder, *arguments, stdin=stdin)) as chunks:
        async for chunk in chunks:
            output += chunk
            if len(output) > OUTPUT_MAX:
                raise GitFailed("the repository has too many refs or commits")
    return bytes(output)


async def stream(
    folder: Path, *arguments: str, stdin: bytes = b"", variables: Mapping[str, str] | None = None
) -> AsyncGenerator[bytes, None]:
    """Yield a command's output. Closing the generator ends the command and its children."""
    with ExitStack() as stack:
        # The event loop's own function would fork this process, which stalls every request.
        starting = asyncio.ensure_future(
            asyncio.to_thread(_start, stack, folder, arguments, stdin, variables or {})
        )
        try:
            process, errors = await asyncio.shield(starting)
            async for chunk in _read(process):
                yield chunk
            if await asyncio.to_thread(process.wait) != 0:
                errors.seek(0)
                raise GitFailed(f"git {arguments[0]} failed: {_first_error(errors.read(PIECE))}")
        finally:
            await asyncio.wait([starting])
            if starting.exception() is None and (running := starting.result()[0]).poll() is None:
                with suppress(ProcessLookupError):
                    os.killpg(running.pid, signal.SIGKILL)
                await asyncio.to_thread(running.wait)


def _start(
    stack: ExitStack,
    folder: Path,
    arguments: tuple[str, ...],
    stdin: bytes,
    variables: Mapping[str, str],
) -> tuple[subprocess.Popen[bytes], IO[bytes]]:
    program = require_installed()
    environment = {
        "PATH": os.environ.get("PATH", os.defpath),
        "HOME": str(folder),
        "LC_ALL": "C",
        "GIT_DIR": str(folder),
        "GIT_CONFIG_NOSYSTEM": "1",
        "GIT_TERMINAL_PROMPT": "0",
        "GIT_ALLOW_PROTOCOL": "http:file",
        "GIT_NO_REPLACE_OBJECTS": "1",
        **variables,
    }
    errors = stack.enter_context(tempfile.TemporaryFile(dir=folder))  # noqa: SIM115
    with tempfile.TemporaryFile(dir=folder) as given:
        given.write(stdin)
        given.seek(0)
        process = subprocess.Popen(
            [program, *arguments],
            stdin=given,
            stdout=subprocess.PIPE,
            stderr=errors,
            cwd=folder,
            env=environment,
            start_new_session=True,
        )
    assert process.stdout is not None
    stack.callback(process.stdout.close)
    return process, errors


async def _read(process: subprocess.Popen[bytes]) -> AsyncIterator[bytes]:
    assert process.stdout is not None
    descriptor, loop = process.stdout.fileno(), asyncio.get_running_loop()
    os.set_blocking(descriptor, False)
    readable = asyncio.Event()
    while True:
        try:
            chunk = os.read(descriptor, PIECE)
        except BlockingIOError:
            readable.clear()
            loop.add_reader(descriptor, readable.set)
            try:
                await readable.wait()
            finally:
                loop.remove_reader(descriptor)
            continue
        if not chunk:
            return
        yield chunk
        await asyncio.sleep(0)  # a fast reader and writer would otherwise never yield


def _first_error(text: bytes) -> str:
    lines = text.decode(errors="replace").splitlines()
    line = next((each for each in lines if each.startswith(("fatal:", "error:"))), "no message")
    return "".join(filter(str.isprintable, line))[:ERROR_MAX]
