"""Reads the members of a mirror export, from its archive or from the extracted directory."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

from hexhub.cli.common.tar_files import open_tar
from hexhub.cli.common.transfers import Upload


@contextmanager
def open_export(path: str) -> Iterator[Callable[[str], Upload | None]]:
    """Yield a function that returns a regular file, until its next call. Raises like `open_tar`."""
    with ExitStack() as stack:
        if (folder := Path(path).resolve()).is_dir():

            def read_file(name: str) -> Upload | None:
                stack.close()
                # The manifest names the members, so it must not reach files outside the directory.
                file = folder / name
                if not (file.is_file() and file.resolve().is_relative_to(folder)):
                    return None
                return Upload(stack.enter_context(file.open("rb")), file.stat().st_size)

            yield read_file
            return
        archive = stack.enter_context(open_tar(path))
        # A transfer may have compressed the export, or repacked it with `tar -C DIR .`.
        entries = {entry.name.removeprefix("./"): entry for entry in archive if entry.isreg()}

        def read_member(name: str) -> Upload | None:
            file = archive.extractfile(entries[name]) if name in entries else None
            return None if file is None else Upload(file, entries[name].size)

        yield read_member
