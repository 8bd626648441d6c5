"""Imports the security facts beside a static registry, and reports those that are absent."""

from __future__ import annotations

import hashlib
from collections.abc import Collection, Iterator
from dataclasses import replace
from pathlib import Path

import msgspec

from hexhub.cli.common.exit_codes import ExitCode
from hexhub.cli.framework.node import Failed
from hexhub.cli.imports.advisories import import_advisories
from hexhub.cli.imports.report import ImportReport
from hexhub.cli.imports.source import SourceRelease
from hexhub.cli.imports.static import read_file
from hexhub.cli.imports.target import HubPackage, Target
from hexhub.errors import Malformed
from hexhub.formats.repository import export_facts
from hexhub.formats.repository.export_facts import ExportFacts, PackageFacts
from hexhub.formats.repository.resource_path import ADVISORIES_FILE, EXPORT_STATE, FACTS_FILE
from hexhub.schema import PUBLIC

TRANSFER_AGAIN = "export again, and replace this directory with a complete copy"
NO_FACTS = (
    "is missing, so removals and the advisories of blocked releases were not compared: "
    "export with HexHub 0.7.0 or later, and transfer the whole directory"
)
NOT_COVERED = (
    "is on the hub, but not covered by this export, so its advisories, retirements and removals "
    "were not compared. If the source still has it, export once without --lock"
)


class FactsImport:
    """The facts of one directory. Every method raises Failed."""

    def __init__(
        self, folder: Path, target: Target, report: ImportReport, *, dry_run: bool
    ) -> None:
        self._folder = folder
        self._target = target
        self._report = report
        self._dry_run = dry_run
        self._file = self._read()
        self._packages = self._file.packages if self._file else {}
        self.covered = frozenset(self._packages)
        # Advisory IDs by package.
        self._exported: dict[str, set[str]] = {}
        self._signed: dict[str, set[str]] = {}
        self._on_hub: dict[str, frozenset[str]] = {}

    def _read(self) -> ExportFacts | None:
        try:
            if (data := read_file(self._folder / FACTS_FILE)) is None:
                return None
            facts = export_facts.decode(data)
            versions = read_file(self._folder / "versions") or b""
        except Malformed as error:
            text = f"{self._folder / FACTS_FILE}: {error}. To import without its facts, delete it"
            raise Failed(text, ExitCode.CORRUPT) from None
        if facts.versions_sha256 != hashlib.sha256(versions).hexdigest():
            text = f"and the registry are from different exports: {TRANSFER_AGAIN}"
            self._report.unverified[FACTS_FILE] = text
        return facts

    def has_only_removals(self) -> bool:
        """Whether the export covers packages, none of which has a release left."""
        return bool(self._packages) and not any(
            each.is_published for each in self._packages.values()
        )

    async def start(self) -> None:
        """Import an organization's advisories first, so that no release is served without them."""
        if self._target.repository != PUBLIC:
            await self._import_advisories()

    async def apply(
        self, name: str, releases: list[SourceRelease], hub: HubPackage
    ) -> tuple[PackageFacts | None, list[SourceRelease]]:
        """Store a package's facts. Return the newest ones, and the releases that they confirm."""
        self._signed[name] = {id for each in releases for id in each.advisories}
        own, stored = self._packages.get(name), hub.facts
        if own is None:
            if self._file or stored:
                self._report.unverified[FACTS_FILE] = (
                    f"lacks {name}: {TRANSFER_AGAIN}" if self._file else NO_FACTS
                )
            if stored is None:
                return None, releases
            # Its age is unknown, so it may add versions, but changes none that the facts describe.
            unknown = [each for each in releases if stored.of(each.version) is None]
            known = [each for each in releases if stored.of(each.version) is not None]
            return stored, [*self._confirmed(known, stored, is_older=True), *unknown]
        for version, fact in own.releases.items():
            # A copy into an earlier one retains the tarballs that the export deleted.
            is_deleted = fact.state != "published" or fact.blocked
            if is_deleted and self._report.skipped.pop(f"{name}-{version}.tar", None):
                self._report.counts["files of an earlier export ignored"] += 1
        if stored is not None and stored.exported_at > own.exported_at:
            date = stored.exported_at.isoformat(timespec="seconds")
            self._report.tolerate(
                FACTS_FILE, f"is older than the export of {date}, whose facts apply"
            )
            return stored, list(self._confirmed(releases, stored, is_older=True))
        self._on_hub[name] = hub.advisories
        if self._file and self._file.is_complete:
            self._report_omitted(name, own, {*hub.releases, *(each.version for each in releases)})
        if own != stored and not self._dry_run:
            await self._store(name, own)
        return own, list(self._confirmed(releases, own, is_older=False))

    def _report_omitted(self, name: str, facts: PackageFacts, present: set[str]) -> None:
        for version, fact in facts.releases.items():
            if fact.state == "published" and version not in present:
                self._report.tolerate(
                    f"{name}-{version}.tar",
                    f"is not imported, because the source blocks it ({fact.blocked}): "
                    "to transfer it, export with --include-blocked"
                    if fact.blocked
                    else f"is in the source, but not in this export: {TRANSFER_AGAIN}",
                )

    def _confirmed(
        self, releases: list[SourceRelease], facts: PackageFacts, *, is_older: bool
    ) -> Iterator[SourceRelease]:
        for release in releases:
            fact = facts.of(release.version)
            if fact and fact.checksum == release.outer:
                yield replace(release, retirement=fact.retirement)
            elif fact and fact.state == "expired" and fact.checksum is None:
                yield release
            elif is_older or (fact and fact.state == "removed"):
                text = "is not imported, because the source has since removed or replaced it"
                self._report.tolerate(release.file, text)
            else:
                self._report.skipped[release.file] = f"contradicts {FACTS_FILE}: {TRANSFER_AGAIN}"

    async def _store(self, name: str, facts: PackageFacts) -> None:
        try:
            await self._target.write(
                "facts", {"package": name, "facts": msgspec.to_builtins(facts)}
            )
        except Failed as error:
            if error.aborts_batch:
                raise
            self._report.unverified[FACTS_FILE] = str(error)

    async def finish(self, names: Collection[str]) -> None:
        """Report the advisories and packages that the comparison of the packages did not cover."""
        if self._target.repository == PUBLIC:  # only hosted packages accept them
            await self._import_advisories()
        await self._report_missing_advisories()
        for name, ids in self._on_hub.items():
            for id in ids - self._exported.get(name, set()):
                self._report.tolerate(f"advisory {id} of {name}", "is on the hub only")
        if self._file is not None:
            for name in await self._target.package_names() - self.covered.union(names):
                self._report.tolerate(f"package {name}", NOT_COVERED)
        elif FACTS_FILE not in self._report.unverified and self._is_export():
            self._report.tolerate(FACTS_FILE, NO_FACTS)

    def _is_export(self) -> bool:
        folder = self._folder.resolve()
        return (folder / ADVISORIES_FILE).exists() or (folder.parent.parent / EXPORT_STATE).exists()

    async def _import_advisories(self) -> None:
        file = FACTS_FILE if self._file else ADVISORIES_FILE
        try:
            records = (
                msgspec.json.encode(self._file.advisories)
                if self._file
                else read_file(self._folder / file)
            )
        except Malformed as error:
            self._report.skipped[file] = str(error)
            return
        if records is not None:
            self._exported = await import_advisories(
                self._target, file, records, self._report, dry_run=self._dry_run
            )

    async def _report_missing_advisories(self) -> None:
        lacking = [
            (name, id)
            for name, ids in self._signed.items()
            for id in ids - self._exported.get(name, set())
        ]
        stored = await self._target.advisory_packages() if lacking else {}
        for name, id in lacking:
            if f"{self._target.repository}/{name}" not in stored.get(id, ()):
                self._report.differences[f"advisory {id}"] = (
                    f"is in the signed entry of {name}, but missing on the hub: {TRANSFER_AGAIN}, "
                    "or import its OSV record with `hexhub advisory import`"
                )
