"""Imports packages from a static registry or a Phoenix HexHub backup."""

from __future__ import annotations

import io
import json
import re
import tarfile
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import click

from hexhub.cli import progress
from hexhub.cli.follow_ups import with_hub
from hexhub.cli.groups import CommandGroup
from hexhub.cli.node import Failed, Options, as_json, show
from hexhub.cli.transfers import Upload
from hexhub.errors import Malformed
from hexhub.formats import envelope, registry, signing_key
from hexhub.formats.registry_values import RegistryRelease, RetirementReason
from hexhub.formats.version import Version

PARTIAL = 10
FILE_SIZE_MAX = 64 << 20
PACKAGE_SIZE_MAX = 64 << 20
ARCHIVE_NAME = re.compile(r"(?:.*/)?([a-z][a-z0-9_]*)-(\d+\.\d+\.\d+\S*?)\.(?:tar\.gz|tar)")


@dataclass
class Report:
    """The result for each file; `skipped` has the reasons by file."""

    counts: Counter[str] = field(default_factory=Counter)
    skipped: dict[str, str] = field(default_factory=dict)


class Importer:
    """Sends files to the node and collects results. A rejected file does not stop the others."""

    def __init__(self, options: Options, repository: str, user: str, dry_run: bool) -> None:
        self.options = options
        self.repository = repository
        self._query = {"repository": repository, "user": user}
        if dry_run:
            self._query["dry_run"] = "true"
        self.dry_run = dry_run
        self.report = Report()

    def import_file(self, kind: str, name: str, body: bytes | Upload, **more: str) -> bool:
        """Send a tarball or documentation archive. Returns whether it is on the hub now."""
        try:
            query = self._query | more
            said = self.options.upload(f"/import/{kind}", query, body)
        except Failed as error:
            if error.aborts_batch:
                raise
            self.report.skipped[name] = str(error)
            return False
        self.report.counts[f"{kind} {said['state']}"] += 1
        if said.get("clash") == "unchecked":
            self.report.counts["names that could not be looked up at the upstream"] += 1
        return True

    def import_record(self, kind: str, name: str, body: dict[str, Any]) -> None:
        """Import an owner or a retirement, unless in a dry run, and record the result."""
        if self.dry_run:
            self.report.counts[f"{kind} would be imported"] += 1
            return
        query = {key: value for key, value in self._query.items() if key != "dry_run"}
        try:
            said = self.options.request("POST", f"/import/{kind}", query=query, body=body)
        except Failed as error:
            if error.aborts_batch:
                raise
            self.report.skipped[name] = str(error)
            return
        self.report.counts[f"{kind} {said['state']}"] += 1

    def finish(self, as_json: bool) -> None:
        """Print the results. Raises Failed with 10 when something was skipped."""
        lines = [f"{count} {what}" for what, count in sorted(self.report.counts.items())]
        lines += [
            f"skipped {name}: {with_hub(reason)}" for name, reason in self.report.skipped.items()
        ]
        value = {"counts": dict(self.report.counts), "skipped": self.report.skipped}
        show(value, as_json, "\n".join(lines) or "nothing found")
        if self.report.skipped:
            raise Failed(f"the import is incomplete: {len(self.report.skipped)} skipped", PARTIAL)


@click.group("import", cls=CommandGroup)
def import_() -> None:
    """Import packages from another registry or a backup.

    Tarballs are imported unchanged. Rerun an interrupted import to resume it.
    """


repository_option = click.option(
    "--repository", default="hexpm", show_default=True, help="The repository to import into."
)
user_option = click.option(
    "--user", required=True, help="The publisher for packages without a local owner."
)
dry_run = click.option("--dry-run", is_flag=True, help="Validate without importing.")


@import_.command("static")
@click.argument("folder", type=click.Path(path_type=Path, exists=True, file_okay=False))
@repository_option
@user_option
@dry_run
@as_json
@click.pass_obj
def static(
    options: Options, folder: Path, repository: str, user: str, dry_run: bool, as_json: bool
) -> None:
    """Import a static registry built by `mix hex.registry build`.

    FOLDER contains tarballs/, packages/ and public_key.
    """
    tarballs = folder / "tarballs"
    if not tarballs.is_dir():
        raise Failed(f"{folder} has no tarballs/: it is not a static registry", 2)
    importer = Importer(options, repository, user, dry_run)
    known = dict(_registry(folder, importer.report))
    found = sorted(tarballs.glob("*.tar"), key=lambda path: _order(path.name))
    for path in progress.track(found, "tarballs"):
        name, version = _parse_archive_name(path.name)
        said = known.get((name, version))
        if path.stat().st_size > FILE_SIZE_MAX:
            importer.report.skipped[path.name] = "too big"
            continue
        if known and said is None:
            importer.report.skipped[path.name] = "not in the registry's packages/"
            continue
        more = signed_fields(name, said) if said else {}
        with path.open("rb") as file:
            body = Upload(file, path.stat().st_size)
            imported = importer.import_file("release", path.name, body, **more)
        if imported and said and said.retired:
            reason = retirement_reason_name(said.retired.reason)
            message = said.retired.message or "retired in the source registry"
            importer.import_record(
                "retirement",
                path.name,
                {"package": name, "version": version, "reason": reason, "message": message},
            )
    importer.finish(as_json)


def signed_fields(name: str, release: RegistryRelease) -> dict[str, str]:
    """Return the signed fields that the node verifies a tarball against, and its publish date."""
    more = {"package": name, "version": release.version, "inner": release.inner_checksum.hex()}
    if release.outer_checksum is not None:
        more["outer"] = release.outer_checksum.hex()
    if release.published_at is not None:
        more["published_at"] = release.published_at.isoformat()
    return more


def retirement_reason_name(number: int) -> str:
    """The name of a retirement reason; `other` for an unknown one."""
    try:
        return RetirementReason(number).name.lower()
    except ValueError:
        return RetirementReason.OTHER.name.lower()


def _registry(folder: Path, report: Report) -> Iterator[tuple[tuple[str, str], RegistryRelease]]:
    """Yield each release in the signed registry. Yields nothing without a public key."""
    key_file = folder / "public_key"
    if not key_file.is_file():
        return
    try:
        key = signing_key.load_public_key(key_file.read_bytes())
    except Malformed as error:
        raise Failed(f"{key_file}: {error}", 7) from None
    for path in sorted((folder / "packages").glob("*")):
        try:
            payload = envelope.unseal(path.read_bytes(), key, size_max=PACKAGE_SIZE_MAX)
            package = registry.decode_package(payload)
        except Malformed as error:
            report.skipped[f"packages/{path.name}"] = str(error)
            continue
        for release in package.releases:
            yield (package.name, release.version), release


@import_.command("phoenix")
@click.argument("file", type=click.Path(path_type=Path, exists=True, dir_okay=False))
@repository_option
@user_option
@dry_run
@as_json
@click.pass_obj
def phoenix(
    options: Options, file: Path, repository: str, user: str, dry_run: bool, as_json: bool
) -> None:
    """Import users, owners, releases and docs from a Phoenix HexHub backup.

    Passwords are not imported. Create a reset link for each user with `hexhub user password NAME`.
    """
    importer = Importer(options, repository, user, dry_run)
    try:
        with tarfile.open(file) as archive:
            _from_phoenix(archive, importer, options)
    except (tarfile.TarError, EOFError, OSError) as error:
        raise Failed(f"{file} cannot be read: {error}", 7) from None
    importer.finish(as_json)


def _from_phoenix(archive: tarfile.TarFile, importer: Importer, options: Options) -> None:
    members = {info.name.removeprefix("./"): info for info in archive if info.isreg()}
    if "manifest.json" not in members:
        raise Failed("this is not a backup of the Phoenix HexHub: it has no manifest.json", 7)
    _users(_rows(archive, members, "users.json"), importer, options)
    owners = _rows(archive, members, "owners.json")
    first = {
        str(row.get("package_name")): str(row.get("username"))
        for row in reversed(owners)
        if row.get("level") == "full"
    }
    names = [name for name in members if ARCHIVE_NAME.fullmatch(name)]
    # In these backups a `.tar.gz` file may be uncompressed, so the content decides.
    tarballs = sorted((n for n in names if n.startswith("packages/")), key=_order)
    for name in progress.track(tarballs, "tarballs"):
        package = _parse_archive_name(name)[0]
        more = {"user": first[package]} if package in first and not importer.dry_run else {}
        importer.import_file("release", name, _body(archive, members[name]), **more)
    for row in owners:
        body = {
            "package": row.get("package_name"),
            "username": row.get("username"),
            "level": row.get("level"),
        }
        importer.import_record("owner", f"owner {body['username']} of {body['package']}", body)
    for row in _rows(archive, members, "releases.json"):
        retired = row.get("retired")
        if isinstance(retired, dict) and retired.get("reason"):
            said = {
                "package": row.get("package_name"),
                "version": row.get("version"),
                "reason": retired["reason"],
                "message": retired.get("message") or "retired in the source registry",
            }
            importer.import_record("retirement", f"retirement of {said['package']}", said)
    docs = sorted((n for n in names if n.startswith("docs/")), key=_order)
    for name in progress.track(docs, "docs"):
        package, version = _parse_archive_name(name)
        importer.import_file(
            "docs", name, _body(archive, members[name]), package=package, version=version
        )


def _users(rows: list[dict[str, Any]], importer: Importer, options: Options) -> None:
    there = {row["username"] for row in options.request("GET", "/users")}
    for row in rows:
        name = str(row.get("username"))
        if name in there or row.get("deactivated_at"):
            importer.report.counts["users there" if name in there else "users left out"] += 1
            continue
        if importer.dry_run:
            importer.report.counts["users would be imported"] += 1
            continue
        try:
            options.request("POST", "/users", body={"name": name, "email": row.get("email")})
        except Failed as error:
            if error.aborts_batch:
                raise
            importer.report.skipped[f"user {name}"] = str(error)
            continue
        importer.report.counts["users imported"] += 1


def _rows(
    archive: tarfile.TarFile, members: dict[str, tarfile.TarInfo], name: str
) -> list[dict[str, Any]]:
    if name not in members:
        return []
    try:
        found = json.loads(b"".join(_body(archive, members[name])))
    except (ValueError, RecursionError):
        raise Failed(f"{name} in the backup is not JSON", 7) from None
    if not isinstance(found, list):
        raise Failed(f"{name} in the backup is not a list", 7)
    return [row for row in found if isinstance(row, dict)]


def _body(archive: tarfile.TarFile, info: tarfile.TarInfo) -> Upload:
    if info.size > FILE_SIZE_MAX:
        raise Failed(f"{info.name} in the backup is too big", 7)
    return Upload(archive.extractfile(info) or io.BytesIO(), info.size)


def _parse_archive_name(file: str) -> tuple[str, str]:
    match = ARCHIVE_NAME.fullmatch(file)
    return (match[1], match[2]) if match else (file, "")


def _order(file: str) -> tuple[str, bool, Any]:
    """Sort key: package, then version, with invalid versions last."""
    name, version = _parse_archive_name(file)
    try:
        return name, False, Version.parse(version)
    except Malformed:
        return name, True, file


COMMANDS = (import_,)
