"""Reads a backup: every member is checked against the manifest before it is used."""

from __future__ import annotations

import gzip
import hashlib
import shutil
import tarfile
import zlib
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from itertools import takewhile
from pathlib import Path
from typing import IO, TypeVar

import msgspec

from cluster import View
from hexhub.backup import (
    FORMAT,
    HEADER,
    MANIFEST,
    MEMBER,
    OBJECTS,
    SECRET,
    SMALL_MAX,
    TABLES,
    FileSum,
    Header,
    InvalidBackup,
    Manifest,
    Progress,
    ignore_progress,
    secret as backup_secret,
    table_check,
)
from hexhub.domain.core import settings
from hexhub.domain.core.objects import describe_irreplaceable
from hexhub.errors import Malformed
from hexhub.formats.crypto import sealed, signing_key
from hexhub.schema import CachedFile, empty_node, schema

CHUNK = 1 << 20
S = TypeVar("S", Header, Manifest)


class NewerBackup(InvalidBackup):
    """A backup whose format or schema this version does not support."""


@dataclass(frozen=True)
class Summary:
    """The verified content of a backup in any format. Objects are listed in hex."""

    header: Header
    files: int
    objects: int
    size: int
    missing: tuple[str, ...]
    """The absent objects that make the backup incomplete."""
    omitted: tuple[str, ...] = ()
    """The absent files of the mirror's cache."""
    unreadable: tuple[str, ...] = ()
    """Those of `missing` that were found while the backup was read."""
    labels: dict[str, str] = field(default_factory=dict)
    """The release of each missing object."""
    omitted_at_creation: int | None = None
    fill_bytes: int = 0
    """The size of the complete mirror's own files, which a restored hub downloads again."""

    @property
    def lost_files(self) -> int:
        """The number of `omitted` files that the backup had when it was created."""
        before = self.omitted_at_creation
        return 0 if before is None else max(0, len(self.omitted) - before)

    def classify(self, view: View) -> Summary:
        """Label the missing objects, and move the replaceable unreadable ones to `omitted`."""
        missing = set(map(bytes.fromhex, self.missing))
        labels = describe_irreplaceable(view, missing) if missing else {}
        cached = set(self.unreadable).difference(labels)
        return replace(
            self,
            labels=labels,
            fill_bytes=sum(row.size for row in view.scan(CachedFile) if row.is_fill),
            missing=tuple(each for each in self.missing if each not in cached),
            omitted=tuple(sorted(cached.union(self.omitted))),
            unreadable=tuple(each for each in self.unreadable if each not in cached),
        )


@dataclass(frozen=True)
class VerifiedBackup:
    """An archive that matches its manifest."""

    summary: Summary
    manifest: Manifest
    locked: bytes | None

    @property
    def header(self) -> Header:
        """The backup's metadata."""
        return self.summary.header

    @property
    def tables_checked(self) -> bool:
        """False for a backup from a newer hub."""
        return _is_supported(self.header)

    @property
    def objects(self) -> int:
        """The number of intact storage objects in the backup."""
        return self.summary.objects


def verify(
    path: Path, progress: Progress = ignore_progress, inspect: Callable[[View], None] | None = None
) -> VerifiedBackup:
    """Verify every checksum, and check the tables as a restore does.

    The returned header's `empty` is set from the tables, also for an older release's backup.
    Raises InvalidBackup, or Unavailable if there is no space to unpack the tables.
    """
    with table_check.scratch_directory() as folder:
        write_error: OSError | None = None

        def take(name: str, pieces: Iterator[bytes]) -> None:
            nonlocal write_error
            for piece in pieces:
                if name.startswith(TABLES) and write_error is None:
                    try:
                        with (folder / name.removeprefix(TABLES)).open("ab") as file:
                            file.write(piece)
                    except OSError as error:  # `walk` would report it as a damaged backup
                        write_error = error
                progress(len(piece))

        backup = walk(path, take)
        if write_error is not None:
            raise write_error
        with table_check.open_tables(folder, backup.header) as view:
            if inspect is not None:
                inspect(view)
            header = backup.header.with_contents(empty_node.read_contents(view))
            return replace(backup, summary=replace(backup.summary.classify(view), header=header))


def verify_download(path: Path) -> VerifiedBackup:
    """Like `verify`, but check only the checksums of a backup from a newer hub.

    A nightly job must keep its backups when the hub is upgraded before the CLI.
    """
    try:
        return verify(path)
    except NewerBackup as newer:
        try:
            return walk(path, lambda name, pieces: None, any_version=True)
        except InvalidBackup as error:
            raise InvalidBackup(f"{error} ({newer})") from None


def walk(
    path: Path, take: Callable[[str, Iterator[bytes]], None], *, any_version: bool = False
) -> VerifiedBackup:
    """Stream a backup's table and object files to `take`, and return the verified backup.

    The data passed to `take` is valid only once this returns, because the manifest comes last.
    An object that does not match its name is listed as unreadable: releases before 0.8.0 could
    archive a corrupt one. Raises InvalidBackup.
    """
    seen: dict[str, FileSum] = {}
    header: Header | None = None
    secret: bytes | None = None
    manifest: Manifest | None = None
    with _open_archive(path) as archive:
        for info in archive:
            if not info.isreg() or not MEMBER.fullmatch(info.name) or info.name in seen:
                raise InvalidBackup(f"{path}: {info.name[:80]!r} does not belong in a backup")
            if manifest is not None:
                raise InvalidBackup(f"{path}: unexpected data follows the manifest")
            if (header is None) != (info.name == HEADER):
                raise InvalidBackup(f"{path} is not a backup")
            file = archive.extractfile(info)
            assert file is not None
            pieces = _HashingReader(file)
            if info.name == HEADER:
                header = _decoded(_read_metadata(info, pieces), Header)
                if not any_version:
                    check_supported(header)
            elif info.name == SECRET:
                secret = _read_metadata(info, pieces)
            elif info.name == MANIFEST:
                manifest = _decoded(_read_metadata(info, pieces), Manifest)
                continue
            else:
                take(info.name, iter(pieces))
            seen[info.name] = pieces.member()
    if header is None or manifest is None:
        raise InvalidBackup(f"{path} is truncated: it has no manifest")
    if manifest.members != seen:
        mismatched = {
            name
            for name in {*seen, *manifest.members}
            if seen.get(name) != manifest.members.get(name)
        }
        raise InvalidBackup(
            f"{path} was changed or is damaged: {', '.join(sorted(mismatched)[:5])}"
        )
    return VerifiedBackup(_summarize(header, manifest), manifest, secret)


def _summarize(header: Header, manifest: Manifest) -> Summary:
    members = manifest.members
    names = [name.removeprefix(OBJECTS) for name in members if name.startswith(OBJECTS)]
    corrupt = tuple(name for name in names if members[OBJECTS + name].sha256 != name)
    return Summary(
        header,
        files=len(members),
        objects=len(names) - len(corrupt),
        size=sum(each.size for each in members.values()),
        missing=(*manifest.missing, *corrupt),
        omitted=manifest.omitted,
        unreadable=corrupt,
    )


def read_header(path: Path) -> tuple[Header, bytes | None]:
    """Read only the header and the encrypted root secret. Raises InvalidBackup."""
    with _open_archive(path) as archive:
        header: Header | None = None
        for info in archive:
            file = archive.extractfile(info) if info.isreg() else None
            if info.name == HEADER and file is not None:
                header = check_supported(
                    _decoded(_read_metadata(info, _HashingReader(file)), Header)
                )
                if header.secrets == "none":
                    return header, None
            elif info.name == SECRET and header is not None and file is not None:
                return header, _read_metadata(info, _HashingReader(file))
            else:
                break
    raise InvalidBackup(f"{path} is not a backup")


def complete_header(path: Path) -> Header:
    """Read the facts that an older header lacks from the tables, which precede the objects.

    Raises like `verify`.
    """
    header = read_header(path)[0]
    with table_check.scratch_directory() as folder:
        with _open_archive(path) as archive:
            for info in takewhile(lambda each: not each.name.startswith(OBJECTS), archive):
                is_table = info.name.startswith(TABLES) and MEMBER.fullmatch(info.name)
                if is_table and info.isreg() and (source := archive.extractfile(info)):
                    with (folder / info.name.removeprefix(TABLES)).open("wb") as target:
                        shutil.copyfileobj(source, target)
        with table_check.open_tables(folder, header) as view:
            return header.with_contents(empty_node.read_contents(view))


def verify_root_secret(header: Header, root: bytes) -> None:
    """Verify that `root` decrypts the backup's keys, and check the signing key's fingerprint.

    Raises InvalidBackup.
    """
    try:
        pem = sealed.unwrap(root, settings.SIGNING_KEY, header.keys[settings.SIGNING_KEY])
        sealed.unwrap(root, settings.HASHING_KEY, header.keys[settings.HASHING_KEY])
        found = signing_key.fingerprint(signing_key.load_private_key(pem))
    except KeyError:
        raise InvalidBackup("the backup has no signing key") from None
    except Malformed:
        raise InvalidBackup(
            "the secret cannot decrypt the signing key of this backup: set the SECRET_KEY_BASE "
            "of the original hub"
        ) from None
    if found != header.fingerprint:
        raise InvalidBackup(
            f"the signing key is {found}, but the header lists {header.fingerprint}"
        )


def decrypt_root_secret(
    header: Header, secret: bytes | None, passphrase: str | None
) -> bytes | None:
    """Decrypt the backup's root secret; None if it has none. Raises InvalidBackup."""
    if header.secrets == "none" or secret is None:
        return None
    if passphrase is None:
        raise InvalidBackup("the secrets of this backup are encrypted: use --passphrase-file")
    return backup_secret.decrypt(secret, passphrase)


def check_supported(header: Header) -> Header:
    """Return the header if its format and schema are supported. Raises InvalidBackup."""
    if not _is_supported(header):
        raise NewerBackup(
            f"this backup is from a newer HexHub ({header.version}): format {header.format}, "
            f"schema {header.schema}; this version supports format {FORMAT}, schema {schema.number}"
        )
    return header


def _is_supported(header: Header) -> bool:
    return header.format <= FORMAT and header.schema <= schema.number


class _HashingReader:
    """Hashes an archive member while it is read."""

    def __init__(self, file: IO[bytes]) -> None:
        self._file = file
        self._digest = hashlib.sha256()
        self._size = 0

    def __iter__(self) -> Iterator[bytes]:
        while piece := self._file.read(CHUNK):
            self._digest.update(piece)
            self._size += len(piece)
            yield piece

    def member(self) -> FileSum:
        """The hash of the member, after reading the rest."""
        for _ in self:
            pass
        return FileSum(self._size, self._digest.hexdigest())


@contextmanager
def _open_archive(path: Path) -> Iterator[tarfile.TarFile]:
    try:
        with gzip.open(path) as plain, tarfile.open(fileobj=plain, mode="r|") as archive:
            yield archive
    except (tarfile.TarError, EOFError, zlib.error, OSError) as error:
        raise InvalidBackup(f"{path} cannot be read as a backup: {error}") from None


def _read_metadata(info: tarfile.TarInfo, pieces: _HashingReader) -> bytes:
    if info.size > SMALL_MAX:
        raise InvalidBackup(f"{info.name} is too big")
    return b"".join(pieces)


def _decoded(body: bytes, type: type[S]) -> S:
    try:
        return msgspec.json.decode(body, type=type)
    except (msgspec.MsgspecError, UnicodeDecodeError) as error:
        raise InvalidBackup(f"the {type.__name__.lower()} cannot be read: {error}") from None
