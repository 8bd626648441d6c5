"""Reads a backup archive of the Phoenix HexHub."""

from __future__ import annotations

import json
import tarfile
from collections import defaultdict
from dataclasses import replace
from datetime import datetime
from typing import Any

from hexhub.cli.common.exit_codes import ExitCode
from hexhub.cli.framework.node import Failed
from hexhub.cli.imports import source
from hexhub.cli.imports.report import ImportReport
from hexhub.cli.imports.source import FILE_SIZE_MAX, Account, SourceRelease, Unverifiable
from hexhub.domain.core.typed_names import abbreviate
from hexhub.formats.text.times import parse_utc
from hexhub.schema import PUBLIC

TABLES = ("users.json", "owners.json", "releases.json")


class PhoenixBackup:
    """The backup is unsigned, so its tarballs provide the checksums. Raises Failed."""

    has_docs = True

    def __init__(self, archive: tarfile.TarFile, report: ImportReport) -> None:
        self._archive = archive
        self._members = {info.name.removeprefix("./"): info for info in archive if info.isreg()}
        if "header.json" in self._members:
            text = "this is a backup of HexHub itself: use `hexhub backup restore`"
            raise Failed(text, ExitCode.CORRUPT)
        if "manifest.json" not in self._members:
            text = "this is not a backup of the Phoenix HexHub: it has no manifest.json"
            raise Failed(text, ExitCode.CORRUPT)
        for table in TABLES:
            if table not in self._members:
                report.unverified[table] = "is missing from the backup: create the backup again"
        users, owners, releases = map(self._rows, TABLES)
        self.accounts: list[Account] | None = [
            Account(_username(row), row.get("email"), not row.get("deactivated_at"))
            for row in users
        ]
        self._owners: dict[str, dict[str, str]] = defaultdict(dict)
        for row in owners:
            level = str(row.get("level") or "full")
            self._owners[str(row.get("package_name"))][_username(row)] = level
        self._listed: dict[str, dict[str, dict[str, Any]]] = defaultdict(dict)
        # A version can have several rows, of which the Phoenix HexHub serves the newest.
        for row in sorted(releases, key=lambda each: str(each.get("updated_at") or "")):
            self._listed[str(row.get("package_name"))][str(row.get("version"))] = row
        # In these backups a `.tar.gz` file may be uncompressed, so the content decides.
        self._files: dict[tuple[str, str, str], str] = {}
        for member in filter(source.ARCHIVE_NAME.fullmatch, self._members):
            folder, (name, version) = member.partition("/")[0], source.parse_archive_name(member)
            if folder in ("packages", "docs"):
                self._files[folder, name, version] = member
                self._listed[name].setdefault(version, {})

    def _private_names(self) -> list[str]:
        rows = self._rows("packages/metadata.json")
        return [str(row.get("name")) for row in rows if row.get("private")]

    def require_public(self) -> None:
        """Raise Failed if the backup has a private package."""
        if names := [ascii(name[:100]) for name in self._private_names()]:
            raise source.repository_required(
                f"the backup has private packages ({abbreviate(names)})"
            )

    def warn_about_private_packages(self, report: ImportReport) -> None:
        """Name the packages that an import into the public repository discloses."""
        for name in self._private_names():
            report.warnings[name] = (
                "is private in the backup, but the target is the public repository: "
                "use --repository for an organization"
            )

    async def names(self) -> list[str]:
        return sorted(self._listed)

    async def signed_repository(self) -> str | None:
        return None

    async def needs_credentials(self) -> bool:
        return False

    async def find_sibling(self, repository: str) -> str | None:
        return None

    async def has_package(self, name: str) -> bool:
        return name in self._listed

    async def releases(self, name: str) -> list[SourceRelease]:
        found = []
        for version, row in self._listed[name].items():
            release = SourceRelease(version, f"packages/{name}-{version}.tar")
            if file := self._files.get(("packages", name, version)):
                # The Phoenix HexHub serves its own packages as the repository hexpm.
                own = (None, PUBLIC)
                release = source.tarball_release(self._read(file), file, version, self._listed, own)
            found.append(replace(release, retirement=_retirement(row), published_at=_date(row)))
        return found

    async def confirms_organization(self, name: str) -> bool:
        return False

    async def owners(self, name: str) -> dict[str, str] | None:
        return self._owners[name] if "owners.json" in self._members else None

    async def tarball(self, name: str, release: SourceRelease) -> bytes | None:
        return self._read(release.file) if release.file in self._members else None

    async def docs(self, name: str, version: str) -> bytes | None:
        if file := self._files.get(("docs", name, version)):
            return self._read(file)
        if self._listed[name][version].get("has_docs"):
            raise Unverifiable("the backup lists docs, but does not have their archive")
        return None

    def known_docs(self, name: str, version: str) -> str | None:
        return None

    async def unread_versions(self) -> dict[str, str]:
        return {}

    def label(self, part: str, name: str, version: str) -> str:
        if part == "docs":
            return self._files.get(("docs", name, version), f"docs/{name}-{version}.tar.gz")
        return f"retirement of {name}"

    def _read(self, member: str) -> bytes:
        info = self._members[member]
        if info.size > FILE_SIZE_MAX:
            raise Failed(f"{info.name} in the backup is too big", ExitCode.CORRUPT)
        file = self._archive.extractfile(info)
        return file.read() if file else b""

    def _rows(self, table: str) -> list[dict[str, Any]]:
        if table not in self._members:
            return []
        try:
            rows = json.loads(self._read(table))
        except (ValueError, RecursionError):
            raise Failed(f"{table} in the backup is not JSON", ExitCode.CORRUPT) from None
        if not isinstance(rows, list) or not all(isinstance(row, dict) for row in rows):
            raise Failed(f"{table} in the backup is not a list of objects", ExitCode.CORRUPT)
        return rows


def _username(row: dict[str, Any]) -> str:
    return str(row.get("username")).lower()  # as the hub stores it


def _retirement(row: dict[str, Any]) -> tuple[str, str | None] | None:
    retired = row.get("retired")
    if not isinstance(retired, dict):
        return ("other", None) if retired else None
    if not retired.get("reason"):
        return None
    return str(retired["reason"]), str(retired.get("message") or "")


def _date(row: dict[str, Any]) -> datetime | None:
    try:
        return parse_utc(str(row.get("inserted_at")))
    except ValueError:
        return None
