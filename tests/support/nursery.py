"""Starts `hexhub` by forking a process that has already imported it.

Imports take most of the time of a start or a command, and the tests run hundreds. Forks share a
hash seed, so cluster members, which must agree regardless of theirs, use different nurseries. An
earlier release has one nursery. Nodes start as new processes for any other checkout, and if the
system or Python cannot wait for a process by its descriptor.
"""

from __future__ import annotations

import atexit
import gc
import importlib
import json
import math
import os
import pkgutil
import runpy
import select
import signal
import socket
import struct
import subprocess
import sys
import threading
import time
import traceback
from collections.abc import Mapping, Sequence
from functools import cache, partial
from pathlib import Path
from tempfile import TemporaryFile
from typing import Any

ROOT = Path(__file__).resolve().parents[2]
CODE = struct.Struct("!i")
ABOUT_PYTHON = ("LD_", "PYTHON", "MALLOC_")
"""Variables that take effect at the interpreter's start, so a fork cannot change them."""

read_only_roots = {ROOT}
"""The checkouts whose code does not change after a nursery has imported it."""


def _namespaces() -> list[str]:
    """This thread's namespaces. Some tests have their own network or mounts."""
    return [os.readlink(f"/proc/thread-self/ns/{kind}") for kind in ("net", "mnt")]


NAMESPACES = _namespaces() if sys.platform == "linux" else []
_one_at_a_time = threading.Lock()


def _readable(file: int, seconds: float | None) -> bool:
    """Like `select`, which rejects file descriptors above 1023."""
    poll = select.poll()
    poll.register(file, select.POLLIN)
    return bool(poll.poll(None if seconds is None else seconds * 1000))


class Started:
    """A `hexhub` process, with the parts of `subprocess.Popen` that the tests use."""

    def __init__(self, pid: int, ended: int) -> None:
        self.pid = pid
        self.returncode: int | None = None
        self._ended = ended
        """The connection that delivers its exit code."""
        self._lock = threading.Lock()
        """Several threads may poll, and only one may read and close the descriptor."""

    def poll(self) -> int | None:
        with self._lock:
            if self.returncode is None and _readable(self._ended, 0):
                self._read()
        return self.returncode

    def wait(self, timeout: float | None = None) -> int:
        deadline = time.monotonic() + (math.inf if timeout is None else timeout)
        while (code := self.poll()) is None:
            if time.monotonic() >= deadline:
                raise subprocess.TimeoutExpired("hexhub", timeout or 0)
            _readable(self._ended, 0.1)
        return code

    def _read(self) -> None:
        code = os.read(self._ended, CODE.size)
        os.close(self._ended)
        self.returncode = CODE.unpack(code)[0] if code else -signal.SIGKILL

    def send_signal(self, number: int) -> None:
        if self.poll() is None:
            os.kill(self.pid, number)

    def kill(self) -> None:
        self.send_signal(signal.SIGKILL)

    def terminate(self) -> None:
        self.send_signal(signal.SIGTERM)


def may_copy(root: Path, environment: Mapping[str, str]) -> bool:
    """Whether a fork would behave like a new process."""
    return (
        root in read_only_roots
        and hasattr(os, "pidfd_open")
        and _namespaces() == NAMESPACES
        and not any(name.startswith(ABOUT_PYTHON) for name in environment)
    )


def start(
    arguments: Sequence[str],
    environment: Mapping[str, str],
    streams: tuple[int, int, int],
    *,
    root: Path = ROOT,
    nursery: int = 0,
    show_seconds: float = 0.0,
    prepare: str = "",
) -> Started:
    """Run `hexhub ARGUMENTS` in the checkout `root`; `show_seconds` as in members.PATIENT.

    `prepare` names a module whose `install` function runs in the new process first.
    """
    with _one_at_a_time:
        way = _nursery(root, nursery if root == ROOT else 0)
    ended, end = os.pipe()
    try:
        job = json.dumps([list(arguments), dict(environment), show_seconds, prepare]).encode()
        with _one_at_a_time:
            socket.send_fds(way, [CODE.pack(len(job))], [*streams, end])
            way.sendall(job)
            (pid,) = CODE.unpack(_exactly(way, CODE.size))
        return Started(pid, ended)
    finally:
        os.close(end)


def finished(
    arguments: Sequence[str],
    environment: Mapping[str, str],
    stdin: str,
    timeout_s: float,
    root: Path = ROOT,
) -> tuple[int, str, str]:
    """Run a command to completion, and return its exit code and both output streams."""
    with TemporaryFile() as given, TemporaryFile() as out, TemporaryFile() as errors:
        given.write(stdin.encode())
        given.seek(0)
        streams = given.fileno(), out.fileno(), errors.fileno()
        process = start(arguments, environment, streams, root=root)
        try:
            code = process.wait(timeout_s)
        except subprocess.TimeoutExpired:
            process.kill()
            process.wait()
            raise
        records = []
        for file in (out, errors):
            file.seek(0)
            records.append(file.read().decode("utf-8", "replace"))
        return code, records[0], records[1]


@cache
def _nursery(root: Path, number: int) -> socket.socket:
    """The way to the process of this number that is copied. It does not outlive the test process."""
    ours, theirs = socket.socketpair()
    command = [sys.executable, __file__, str(theirs.fileno())]
    environment = {"PATH": os.environ["PATH"], "LANG": "C.UTF-8"}
    nothing = subprocess.DEVNULL
    process = subprocess.Popen(
        command,
        cwd=root,
        env=environment,
        pass_fds=[theirs.fileno()],
        stdin=nothing,
        stdout=nothing,
        stderr=nothing,
    )
    theirs.close()

    def end() -> None:
        ours.close()
        process.wait()

    atexit.register(end)
    return ours


def _exactly(way: socket.socket, size: int) -> bytes:
    found = b""
    while len(found) < size:
        piece = way.recv(size - len(found))
        assert piece, "the nursery ended"
        found += piece
    return found


def _next_job(way: socket.socket) -> Any:
    """Fork for each job. Returns the job in the child, and None in the parent when the tests end."""
    running: dict[int, tuple[int, int]] = {}
    while True:
        for ready in select.select([way, *running], [], [])[0]:
            if ready is not way:
                pid, end = running.pop(ready)
                os.write(end, CODE.pack(os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])))
                os.close(end)
                os.close(ready)
                continue
            head, passed, _, _ = socket.recv_fds(way, CODE.size, 4)
            if not head:  # the test process has exited
                for left, _ in running.values():
                    os.kill(left, signal.SIGKILL)
                return None
            *streams, end = passed
            job = json.loads(_exactly(way, CODE.unpack(head)[0]))
            pid = os.fork()
            if pid == 0:
                for number, stream in enumerate(streams):
                    os.dup2(stream, number)
                way.detach()
                os.closerange(3, 1024)
                return job
            running[os.pidfd_open(pid)] = pid, end
            for stream in streams:
                os.close(stream)
            way.sendall(CODE.pack(pid))


def _preload() -> None:
    """Import the server and all commands."""
    from hexhub import cli

    is_first_release = Path("hexhub/serving.py").exists()
    for name in ("uvloop", "hexhub.serving" if is_first_release else "hexhub.node.serving"):
        importlib.import_module(name)
    for module in pkgutil.walk_packages(cli.__path__, "hexhub.cli."):
        importlib.import_module(module.name)


def _use_cheap_password_hashes() -> None:
    """A real hash takes as long as a node's start. Nodes that begin anew still compute them."""
    package = "hexhub" if Path("hexhub/passwords.py").exists() else "hexhub.runtime"  # since 0.7.0
    passwords = importlib.import_module(f"{package}.passwords")
    cheap = {"time_cost": 1, "memory_cost": 8, "parallelism": 1}
    passwords.PasswordHasher = partial(passwords.PasswordHasher, **cheap)


def _main() -> None:
    gc.disable()  # imports make no garbage
    sys.path[0] = os.getcwd()  # as with `python -m hexhub`
    from cluster import store

    _preload()
    _use_cheap_password_hashes()
    gc.freeze()
    gc.enable()
    # The inherited number may be above 1023, which `select` refuses. A duplicate gets the lowest.
    with socket.socket(fileno=int(sys.argv[1])) as inherited:
        way = inherited.dup()
    job = _next_job(way)
    if job is not None:
        arguments, environment, show_seconds, prepare = job
        if prepare:
            importlib.import_module(prepare).install()
        if show_seconds:
            store.VISIBILITY_SECONDS = store.SHOW_SECONDS = show_seconds  # the latter in 0.1.0
        os.environ.clear()
        os.environ.update(environment)
        time.tzset()
        sys.argv = ["hexhub", *arguments]
        code = 0
        try:
            runpy.run_module("hexhub", run_name="__main__")
        except SystemExit as ended:
            code = ended.code if isinstance(ended.code, int) else int(ended.code is not None)
        except Exception:
            traceback.print_exc()
            code = 1
        # Exit as Python does, but skip the teardown of modules, which is the slowest part.
        threading._shutdown()  # type: ignore[attr-defined]
        atexit._run_exitfuncs()
        sys.stdout.flush()
        sys.stderr.flush()
        os._exit(code)


if __name__ == "__main__":
    _main()
