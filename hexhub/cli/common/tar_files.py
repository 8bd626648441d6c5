"""Opens a tar file that may be compressed, for reading its members in any order."""

from __future__ import annotations

import errno
import io
import shutil
import tarfile
import tempfile
import zlib
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from lzma import LZMAError
from pathlib import Path
from typing import IO, cast

from hexhub.backup import scratch
from hexhub.cli.common.failures import Failed

READ_ERRORS = (tarfile.TarError, EOFError, OSError, zlib.error, LZMAError)


@contextmanager
def open_tar(path: Path | str) -> Iterator[tarfile.TarFile]:
    """Yield the archive. Raises READ_ERRORS, or Failed if the temporary directory is full."""
    with ExitStack() as stack:
        archive = stack.enter_context(tarfile.open(path))
        content = cast(IO[bytes], archive.fileobj)
        # Each backward seek in a compressed file would decompress it again from the start.
        if not isinstance(content, io.BufferedReader):
            plain = stack.enter_context(tempfile.TemporaryFile(dir=scratch.parent()))
            content.seek(0)
            try:
                shutil.copyfileobj(content, plain)
                plain.seek(0)
            except OSError as error:
                if error.errno != errno.ENOSPC:
                    raise
                advice = "decompress it first, or set TMPDIR"
                raise Failed(f"no temporary space to decompress {path}: {advice}") from None
            archive = stack.enter_context(tarfile.open(fileobj=plain, mode="r:"))
        yield archive
