"""Verifies the page structure of an LMDB file and hashes its rows, without mapping the file.

LMDB trusts its pages, and aborts the process on a damaged one. Its offline verifier is written in
Python instead, so a large file is checked in a child process that does not compete for the
interpreter lock. That process runs this file as a script, which must not import `cluster`.
"""

from __future__ import annotations

import errno
import hashlib
import json
import os
import subprocess
import sys
import time
from collections.abc import Callable
from concurrent import futures
from contextlib import suppress
from pathlib import Path
from typing import IO, Any, Final, NamedTuple

import lmdb.verify

IN_PROCESS_BYTES_MAX: Final = 2 << 20
"""A smaller file is checked faster than a process starts."""
POLL_SECONDS: Final = 0.1
CHILD_SECONDS: Final = 60.0
CHILD_BYTES_PER_SECOND: Final = 1 << 20
"""A child process has failed after CHILD_SECONDS plus the time to read its file at this rate."""
UNREADABLE: Final = frozenset({errno.ENOENT, errno.EIO, errno.EBADMSG, 117})
"""Errors that concern the file itself. 117 is EUCLEAN, which only Linux defines."""


class Canceled(Exception):
    """The check was stopped before it had a result."""


class Result(NamedTuple):
    """The result of a check. If there is a `problem`, the other fields are empty."""

    problem: str = ""
    spaces: tuple[str, ...] = ()
    """The names of the databases in the file."""
    applied: str = ""
    """The stored index and term of the last applied entry, in hex."""
    digest: str = ""
    """The digest of all rows and index rows, which does not depend on the page layout."""


def check(
    path: Path,
    *,
    meta_pages: bytes = b"",
    digest: bool = False,
    canceled: Callable[[], bool] = lambda: False,
) -> Result:
    """Check a file. Raises Canceled, or OSError for a failure that is not caused by the file.

    To check a file that is in use, pass the meta pages of a transaction that a reader keeps open.
    """
    with suppress(OSError, ValueError):  # if the child process fails, check in this one
        if path.stat().st_size > IN_PROCESS_BYTES_MAX:
            return _check_in_child(path, meta_pages, digest, canceled)
    return _check_here(path, meta_pages, digest, canceled)


def _check_in_child(
    path: Path, meta_pages: bytes, digest: bool, canceled: Callable[[], bool]
) -> Result:
    command = [sys.executable, "-P", __file__, str(path), "digest" if digest else "structure"]
    pipe = subprocess.PIPE
    deadline = time.monotonic() + CHILD_SECONDS + path.stat().st_size / CHILD_BYTES_PER_SECOND
    with (
        # A new session, so that Ctrl-C reaches only the node.
        subprocess.Popen(command, stdin=pipe, stdout=pipe, start_new_session=True) as child,
        futures.ThreadPoolExecutor(1, "file-check") as executor,
    ):
        try:
            # One call in a thread: after a timeout, `communicate` never sends the remaining input.
            output = executor.submit(child.communicate, meta_pages)
            while not canceled():
                if futures.wait([output], POLL_SECONDS).done:
                    problem, spaces, *rest = json.loads(output.result()[0])
                    return Result(problem, tuple(spaces), *rest)
                if time.monotonic() > deadline:
                    raise TimeoutError(f"the process that checks {path} does not finish")
        finally:
            child.kill()
    raise Canceled


def _check_here(
    path: Path, meta_pages: bytes, digest: bool, canceled: Callable[[], bool]
) -> Result:
    try:
        with path.open("rb", buffering=0) as file:
            walker = _Walker(file, meta_pages, digest, canceled)
            problems = walker.verify()  # type: ignore[no-untyped-call]
    except (Canceled, MemoryError):
        raise
    except OSError as error:
        if error.errno not in UNREADABLE:
            raise
        return Result(str(error))
    except Exception as error:  # damaged pages can also break the verifier's own assumptions
        return Result(str(error) or type(error).__name__)
    if problems:
        return Result(problems[0])
    rows = walker.rows.hexdigest() if digest else ""
    return Result("", tuple(walker.spaces), walker.applied.hex(), rows)


class _Walker(lmdb.verify._Verifier):
    """Extends the verifier through private names, so its minor version is pinned."""

    def __init__(
        self, file: IO[bytes], meta_pages: bytes, digest: bool, canceled: Callable[[], bool]
    ) -> None:
        super().__init__(file, os.fstat(file.fileno()).st_size)  # type: ignore[no-untyped-call]
        self._descriptor = file.fileno()
        self._meta_pages = meta_pages
        self._canceled = canceled
        self._wanted = {"main", "main/meta", *(["main/rows"] if digest else [])}
        self.spaces: list[str] = []
        self.applied = b""
        self.rows = hashlib.sha256()

    def _read_at(self, off: int, n: int) -> bytes:
        if self._canceled():
            raise Canceled
        if off < len(self._meta_pages):
            return self._meta_pages[off : off + n]
        return os.pread(self._descriptor, n, off)

    def _leaf_value(self, ctx: dict[str, Any], *node: Any) -> None:
        _verify_leaf_value(self, ctx, *node)
        if ctx["name"] not in self._wanted or self.errors:
            return
        _, _, page, offset, flags, key_size, size, key = node
        start = offset + 8 + key_size + (key_size % 2 if self.eng["has_txnid"] else 0)
        if flags & lmdb.verify.F_BIGDATA:
            first = int.from_bytes(page[start : start + 8], sys.byteorder)
            value = self._read_at(first * self.psize + self.hdrsz, size)
        else:
            value = page[start : start + size]
        if ctx["name"] == "main/rows":
            self.rows.update(b"%d %d %b%b" % (key_size, size, key, value))
        elif ctx["name"] == "main":
            self.spaces.append(key.decode(errors="replace"))
        elif key == b"applied":
            self.applied = value


_verify_leaf_value: Callable[..., None] = lmdb.verify._Verifier._leaf_value

if __name__ == "__main__":
    _file, _mode = sys.argv[1:]
    _result = _check_here(Path(_file), sys.stdin.buffer.read(), _mode == "digest", lambda: False)
    with suppress(BrokenPipeError):  # the node was killed meanwhile
        os.write(1, json.dumps(_result).encode())
