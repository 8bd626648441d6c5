"""Requests the files of an export from the hub, and verifies their signatures."""

from __future__ import annotations

import base64
import hashlib
import json
from collections.abc import Iterable, Iterator, Mapping
from pathlib import Path

import msgspec

from hexhub.cli.common.exit_codes import ExitCode
from hexhub.cli.common.failures import ConnectionFailed
from hexhub.cli.common.lock_files import read_lock
from hexhub.cli.framework.node import STREAM_TIMEOUT_S, Failed, Options
from hexhub.errors import Malformed
from hexhub.formats.crypto import signing_key
from hexhub.formats.dependencies import lockfile
from hexhub.formats.repository import registry as wire
from hexhub.formats.repository.resource_path import ADVISORIES_FILE, FACTS_FILE, Resource

ROUTE = "/package-export"
PAYLOAD_SIZE_MAX = 256 * 1024 * 1024


class PackageChanged(Exception):
    """A release was removed, replaced or blocked after the hub listed it."""


class UnreadableObject(Exception):
    """One tarball or docs archive cannot be copied. The message is the reason."""


class HostedRelease(msgspec.Struct, frozen=True):
    """A release with the checksums of its files, and the reason for any block."""

    version: str
    tarball: str
    docs: str | None
    blocked: str | None


class ExportSource:
    """One audited export on the hub. Every method raises Failed."""

    def __init__(
        self, options: Options, repository: str | None, include_blocked: bool, previous: str | None
    ) -> None:
        body = {"repository": repository, "include_blocked": include_blocked, "previous": previous}
        started = options.request("POST", ROUTE, body=body)
        self.public_key: bytes = started["public_key"].encode()
        self.id: str = started["export"]
        self.repositories: dict[str, list[str]] = started["repositories"]
        self.with_removals: list[str] = started.get("with_removals", [])
        self._options = options
        self._selected = repository
        self._key = signing_key.load_public_key(self.public_key)

    def locked_releases(self, path: Path) -> list[lockfile.LockedRelease]:
        """Return the releases of a lock file that this export must contain."""
        query = {"file": path.name} | ({"repository": self._selected} if self._selected else {})
        _, data, lock = read_lock(str(path))
        if not lock.releases and not lock.external:
            return []
        rows = self._options.upload(f"{ROUTE}/lock", query, data)
        releases = msgspec.convert(rows, list[lockfile.LockedRelease])
        return [each for each in releases if self._selected in (None, each.repository)]

    def releases(self, repository: str, name: str) -> list[HostedRelease]:
        """Return the current releases of a package, which need not exist."""
        query = self._query(repository, package=name)
        value = self._options.request("GET", f"{ROUTE}/releases", query=query)
        return msgspec.convert(value["releases"], list[HostedRelease])

    def download(self, repository: str, file: Resource, checksum: str) -> Iterator[bytes]:
        """Stream a tarball or docs archive. Raises PackageChanged, UnreadableObject."""
        query = self._query(repository, package=file.name, version=file.version, checksum=checksum)
        with self._options.open(
            "GET", f"{ROUTE}/object", query=query, timeout_s=STREAM_TIMEOUT_S, check=False
        ) as response:
            if response.status == 404:
                raise PackageChanged
            if response.status == 409:
                raise UnreadableObject(str(response.failure()))
            if response.status != 200:
                error = response.failure()
                raise Failed(f"cannot read {file.path} of {repository}: {error}", error.exit_code)
            try:
                yield from response.chunks
            except ConnectionFailed:
                # The hub detects a corrupt S3 object only while sending it. If the hub is down
                # instead, the next request fails, before anything is deleted.
                raise UnreadableObject("the download was interrupted") from None

    def entry(
        self, repository: str, name: str, checksums: Mapping[str, str]
    ) -> tuple[bytes, wire.VersionsEntry]:
        """Return the signed entry for exactly these tarballs, and what `versions` must list.

        Raises PackageChanged.
        """
        body = {"package": name, "versions": list(checksums)}
        with self._options.open(
            "POST", f"{ROUTE}/entry", query=self._query(repository), body=body, check=False
        ) as response:
            if response.status == 404:
                raise PackageChanged
            if response.status != 200:
                raise response.failure()
            signed = response.data
        releases = wire.decode_package(self._verify(signed)).releases
        if {each.version: (each.outer_checksum or b"").hex() for each in releases} != checksums:
            raise PackageChanged
        return signed, wire.VersionsEntry(
            name,
            tuple(each.version for each in releases),
            tuple(index for index, each in enumerate(releases) if each.retired),
            tuple(index for index, each in enumerate(releases) if each.advisory_indexes),
        )

    def lists(
        self, repository: str, entries: Iterable[wire.VersionsEntry]
    ) -> tuple[dict[str, bytes], set[wire.VersionsEntry]]:
        """Return the lists and advisories by path, and the entries that `versions` contains."""
        value = self._options.request(
            "POST",
            f"{ROUTE}/lists",
            query=self._query(repository),
            body={"packages": {each.name: " ".join(each.versions) for each in entries}},
            timeout_s=STREAM_TIMEOUT_S,
        )
        files = {path: base64.b64decode(value[path]) for path in ("names", "versions")}
        if value["advisories"]:
            files[ADVISORIES_FILE] = json.dumps(value["advisories"]).encode()
        self._verify(files["names"])
        return files, set(wire.decode_versions(self._verify(files["versions"])).packages)

    def facts(
        self, repository: str, names: list[str], versions: bytes, *, is_complete: bool
    ) -> dict[str, bytes]:
        """Return the facts file that belongs to this `versions` file, by its path."""
        value = self._options.request(
            "POST",
            f"{ROUTE}/facts",
            query=self._query(repository),
            body={"packages": names, "complete": is_complete},
            timeout_s=STREAM_TIMEOUT_S,
        )
        value["versions_sha256"] = hashlib.sha256(versions).hexdigest()
        return {FACTS_FILE: json.dumps(value).encode()}

    def _query(self, repository: str, **parameters: str) -> dict[str, str]:
        return {"export": self.id, "repository": repository, **parameters}

    def _verify(self, signed: bytes) -> bytes:
        try:
            return wire.unseal(signed, self._key, size_max=PAYLOAD_SIZE_MAX)
        except Malformed as error:
            text = f"{error}. If the signing key was rotated during the export, run it again"
            raise Failed(text, ExitCode.CORRUPT) from None
