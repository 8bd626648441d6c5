"""Iterates over the files in documentation archives and package tarballs.

Archives are validated at publish time, but this module still treats them as untrusted.
"""

from __future__ import annotations

import io
import tarfile
import zlib
from collections.abc import Iterator
from gzip import GzipFile

from hexhub.errors import Malformed
from hexhub.storage.unpacked.pack import File

SIZE_MAX = 134_217_728
FILES_MAX = 100_000
"""Higher than the publishing limit (formats/packages/file_tree.py), since older releases can exceed that."""
PATH_MAX = 1024
READ_SIZE = 65_536
GIT_HEAD = "HEAD"


def docs_files(archive: bytes) -> Iterator[File]:
    """Iterate over the regular files of a documentation archive. Raises Malformed."""
    return (file for file in _files(archive) if not file.link)


def package_files(archive: bytes) -> Iterator[File]:
    """Iterate over the files and symbolic links of a package tarball. Raises Malformed."""
    try:
        with tarfile.open(fileobj=io.BytesIO(archive), mode="r:") as outer:
            member = outer.next()
            while member is not None and member.name != "contents.tar.gz":
                member = outer.next()
            contents = outer.extractfile(member) if member is not None else None
            if contents is None:
                raise Malformed("no contents.tar.gz")
            inner = contents.read()
    except (tarfile.TarError, EOFError, OSError, ValueError) as error:
        raise Malformed("not a tarball") from error
    yield from _files(inner)


def git_files(archive: bytes) -> Iterator[File]:
    """Yield a tarball's Git objects by ID, and the commit ID as GIT_HEAD. Raises Malformed."""
    from hexhub.formats.git import git_objects  # deferred for startup time: it imports dulwich

    for id, entry in git_objects.pack_entries(archive):
        yield File(id, entry, raw=True)
    yield File(GIT_HEAD, id.encode())


def _files(archive: bytes) -> Iterator[File]:
    """Yield regular files and links with safe paths. A path can be repeated."""
    left = SIZE_MAX
    try:
        # Decompress here, because tarfile would copy the decompressed data for every entry.
        inflated = GzipFile(fileobj=io.BytesIO(archive))
        with tarfile.open(fileobj=inflated, mode="r|", bufsize=READ_SIZE) as reader:
            for count, member in enumerate(reader):
                if count > FILES_MAX:
                    raise Malformed("too many files")
                left -= member.size
                if left < 0:
                    raise Malformed("too big (uncompressed)")
                path = _safe_path(member.name)
                if path is None or not (member.isreg() or member.issym()):
                    continue
                if member.issym():
                    target = member.linkname.encode("utf-8", "replace")
                    yield File(path, target, member.mode, link=True)
                    continue
                content = reader.extractfile(member)
                if content is not None:
                    yield File(path, content.read(), member.mode)
    except (tarfile.TarError, EOFError, OSError, zlib.error, ValueError, RecursionError) as error:
        raise Malformed("not a gzipped tar") from error


def _safe_path(name: str) -> str | None:
    """Normalize a path. Return None if it is invalid or escapes the archive root."""
    if len(name) > PATH_MAX or "\0" in name or "\\" in name or name.startswith("/"):
        return None
    try:
        name.encode()
    except UnicodeEncodeError:
        return None
    parts = [part for part in name.split("/") if part not in ("", ".")]
    return None if not parts or ".." in parts else "/".join(parts)
