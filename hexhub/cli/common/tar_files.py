"""Opens a tar file that may be compressed, for reading its members in any order."""

from __future__ import annotations

import errno
import io
import math
import shutil
import tarfile
import tempfile
import zlib
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from lzma import LZMAError
from pathlib import Path
from typing import IO, cast

from cluster.files import free_bytes
from hexhub.backup import scratch
from hexhub.cli.common.exit_codes import ExitCode
from hexhub.cli.common.failures import Failed
from hexhub.cli.common.local_node import warn

READ_ERRORS = (tarfile.TarError, EOFError, OSError, zlib.error, LZMAError)
OTHER_FORMATS = {b"PK\x03\x04": "a ZIP archive", b"\x28\xb5\x2f\xfd": "compressed with zstd"}


def _open(path: Path | str) -> tarfile.TarFile:
    """Try a plain archive first, because the detection of LZMA reads a file of zeros to its end."""
    with suppress(tarfile.ReadError):
        return tarfile.open(path, "r:")
    return tarfile.open(path)


@contextmanager
def open_tar(path: Path | str) -> Iterator[tarfile.TarFile]:
    """Yield the archive. Raises READ_ERRORS, or Failed if the temporary directory is full."""
    if Path(path).is_fifo():
        raise Failed(f"{path} is a pipe: save it as a file first", ExitCode.USAGE)
    with ExitStack() as stack:
        try:
            archive = stack.enter_context(_open(path))
        except tarfile.ReadError:
            if kind := OTHER_FORMATS.get(stack.enter_context(Path(path).open("rb")).read(4)):
                raise Failed(f"{path} is {kind}: extract it first", ExitCode.USAGE) from None
            raise
        content = cast(IO[bytes], archive.fileobj)
        # Each backward seek in a compressed file would decompress it again from the start.
        if not isinstance(content, io.BufferedReader):
            advice, parent = "decompress it first, or set TMPDIR", scratch.parent()
            free, size = free_bytes(parent) if parent else math.inf, Path(path).stat().st_size
            if free < size:
                raise Failed(f"{parent} has no space to decompress {path}: {advice}")
            if free < 2 * size:  # a bucket, or a hub that has most of the files, needs no more
                warn(f"{parent} may be too small for both {path} and its files: {advice}")
            plain = stack.enter_context(tempfile.TemporaryFile(dir=parent))
            content.seek(0)
            try:
                shutil.copyfileobj(content, plain)
                plain.seek(0)
            except OSError as error:
                if error.errno != errno.ENOSPC:
                    raise
                raise Failed(f"no temporary space to decompress {path}: {advice}") from None
            archive = stack.enter_context(tarfile.open(fileobj=plain, mode="r:"))
        yield archive
