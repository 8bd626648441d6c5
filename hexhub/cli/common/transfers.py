"""Streams files to and from a hub. An incomplete download never replaces a file."""

from __future__ import annotations

import secrets
from collections.abc import Callable, Iterable, Iterator
from contextlib import AbstractContextManager
from dataclasses import dataclass
from pathlib import Path
from typing import IO, BinaryIO, TypeVar

from hexhub.cli.common.exit_codes import ExitCode
from hexhub.cli.common.failures import Failed
from hexhub.cli.common.progress import Progress
from hexhub.cli.common.transport import CHUNK_SIZE

T = TypeVar("T")


@dataclass(frozen=True)
class Upload:
    """A request body that is read in chunks. Each iteration starts over, so it can be resent."""

    file: IO[bytes]
    size: int

    def __len__(self) -> int:
        return self.size

    def __iter__(self) -> Iterator[bytes]:
        self.file.seek(0)
        remaining = self.size
        while remaining:
            if not (chunk := self.file.read(min(remaining, CHUNK_SIZE))):
                raise Failed("the file was truncated during the upload", ExitCode.CORRUPT)
            remaining -= len(chunk)
            yield chunk


def replacing(target: Path, mode: int = 0o600) -> AbstractContextManager[BinaryIO]:
    """Yield a temporary file that replaces `target` only if the block succeeds."""
    from cluster import files  # only here: importing `cluster` is slow

    if target.exists() and not target.is_file():
        raise OSError(f"{target} is not a regular file")
    partial = target.with_name(f"{target.name}.{secrets.token_hex(4)}.part")
    return files.replacing(target, partial, mode)


def save(target: Path, pieces: Iterable[bytes], verify: Callable[[Path], T]) -> tuple[int, T]:
    """Write and verify a download, then rename it. Returns its size and the result of `verify`."""
    bar = Progress("MB received")
    with replacing(target) as file:
        try:
            for piece in pieces:
                file.write(piece)
                bar.count(file.tell() // 1_000_000)
        finally:
            bar.end()
        file.flush()
        return file.tell(), verify(Path(file.name))
