"""Updates the static registries in a directory: archives, then entries, lists and deletions.

The hub signs an entry only for the tarballs that are on disk, and the lists only for those entries.
A package that changes between these steps is exported again.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path

from hexhub.cli.common.exit_codes import ExitCode
from hexhub.cli.common.progress import Progress
from hexhub.cli.framework.export_report import ExportReport
from hexhub.cli.framework.follow_ups import with_hub
from hexhub.cli.framework.node import Failed, Options
from hexhub.cli.packages.package_export.directory import (
    RegistryDirectory,
    StagedFile,
    open_directory,
    read_last_export,
)
from hexhub.cli.packages.package_export.source import (
    ExportSource,
    HostedRelease,
    PackageChanged,
    UnreadableObject,
)
from hexhub.formats.dependencies.lockfile import LockedRelease
from hexhub.formats.repository.registry_values import VersionsEntry
from hexhub.formats.repository.resource_path import Resource
from hexhub.formats.text.plurals import pluralize

ATTEMPTS_MAX = 5
UNKNOWN_REPOSITORY = (
    "is locked, but the hub has no such repository: correct the lock file, or select a --repository"
)


def export_packages(
    options: Options,
    folder: Path,
    repository: str | None,
    locks: Sequence[Path],
    include_blocked: bool,
) -> ExportReport:
    """Export one repository or all. With `locks`, only their releases are added. Raises Failed."""
    previous = read_last_export(folder)
    source, report = ExportSource(options, repository, include_blocked, previous), ExportReport()
    locked: dict[str, dict[str, set[LockedRelease]]] = defaultdict(dict)
    for path in dict.fromkeys(locks):
        for each in source.locked_releases(path):
            if each.repository in source.repositories:
                locked[each.repository].setdefault(each.name, set()).add(each)
            else:
                tarball = Resource("tarballs", each.name, each.version)
                report.omitted[f"repos/{each.repository}/{tarball.path}"] = UNKNOWN_REPOSITORY
    populated = {name for name, packages in source.repositories.items() if packages}
    with open_directory(folder) as directory:
        directory.begin(source.id, previous)
        selected = directory.repositories().union(
            locked if locks else populated.union(source.with_removals)
        )
        for name in [repository] if repository else sorted(selected):
            registry = directory.registry(name)
            # A deleted organization leaves an empty registry, whose facts name its removals.
            RepositoryExporter(source, registry, locked[name] if locks else None, report).run()
            report.deleted += (f"repos/{name}/{path}" for path in registry.prune())
    return report


@dataclass
class _PackageResult:
    entry: VersionsEntry | None = None
    blocked: dict[str, str] = field(default_factory=dict)
    omitted: dict[str, str] = field(default_factory=dict)


class RepositoryExporter:
    """Writes one registry. `locked` has the releases to add by package, or is None for all."""

    def __init__(
        self,
        source: ExportSource,
        registry: RegistryDirectory,
        locked: Mapping[str, Iterable[LockedRelease]] | None,
        report: ExportReport,
    ) -> None:
        self._source = source
        self._registry = registry
        self._repository = registry.repository
        self._locked = locked
        self._report = report
        added = source.repositories.get(self._repository, ()) if locked is None else locked
        self._names = sorted(registry.packages().union(added))
        self._results: dict[str, _PackageResult] = {}
        self._progress = Progress(f"packages of {self._repository}")

    def run(self) -> None:
        """Write the registry, and mark its files as retained. Raises Failed."""
        self._registry.write("public_key", self._source.public_key)
        try:
            lists, entries = self._export_until_consistent()
        finally:
            self._progress.end()
        covered = self._registry.cover(self._names)
        lists |= self._source.facts(
            self._repository, covered, lists["versions"], is_complete=self._locked is None
        )
        for path, content in lists.items():
            self._registry.write(path, content)
        self._registry.retain("", ["public_key", *lists])
        self._report.repositories[self._repository] = {
            "packages": len(entries),
            "releases": sum(len(each.versions) for each in entries),
        }
        prefix = f"repos/{self._repository}/"
        for result in self._results.values():
            self._report.blocked |= {prefix + path: why for path, why in result.blocked.items()}
            self._report.omitted |= {prefix + path: why for path, why in result.omitted.items()}

    def _export_until_consistent(self) -> tuple[dict[str, bytes], set[VersionsEntry]]:
        pending = self._names
        for _ in range(ATTEMPTS_MAX):
            for name in pending:
                with suppress(PackageChanged):
                    self._results[name] = self._export_package(name)
            entries = {each.entry for each in self._results.values() if each.entry}
            lists, listed = self._source.lists(self._repository, entries)
            for outdated in entries - listed:
                del self._results[outdated.name]
            pending = [name for name in self._names if name not in self._results]
            if not pending:
                return lists, entries
        text = f"{self._repository}/{pending[0]} changed repeatedly during the export: run it again"
        raise Failed(text, ExitCode.UNAVAILABLE)

    def _export_package(self, name: str) -> _PackageResult:
        releases = {each.version: each for each in self._source.releases(self._repository, name)}
        result, checksums, paths = _PackageResult(), {}, []
        replacements: dict[str, StagedFile] = {}
        for release in self._select(name, releases, result):
            copied = f", {pluralize(self._report.copied, 'archive')} copied"
            self._progress.show(len(self._results), len(self._names), copied)
            file = Resource("tarballs", name, release.version)
            try:
                self._copy(file, release.tarball, replacements)
                paths.append(file.path)
                checksums[release.version] = release.tarball
                if release.docs:
                    file = Resource("docs", name, release.version)
                    self._copy(file, release.docs, replacements)
                    paths.append(file.path)
            except UnreadableObject as error:
                advice = with_hub("run `hexhub storage verify`, and export again")
                result.omitted[file.path] = f"{error}: {advice}"
        if checksums:
            signed, result.entry = self._source.entry(self._repository, name, checksums)
            for path, staged in replacements.items():
                self._registry.install(path, staged)
            self._registry.write(f"packages/{name}", signed)
            paths.append(f"packages/{name}")
        self._registry.retain(name, paths)
        return result

    def _select(
        self, name: str, releases: Mapping[str, HostedRelease], result: _PackageResult
    ) -> list[HostedRelease]:
        """Return the releases to export, and add the excluded ones to `result`."""
        added = set(releases) if self._locked is None else set()
        for locked in (self._locked or {}).get(name, ()):
            if problem := _lock_problem(locked, releases.get(locked.version)):
                result.omitted[Resource("tarballs", name, locked.version).path] = problem
            else:
                added.add(locked.version)
        selected = []
        for version, release in releases.items():
            path = Resource("tarballs", name, version).path
            # A narrower selection must not delete what an earlier export wrote.
            if version not in added and not self._registry.is_recorded(path):
                continue
            if release.blocked is None:
                selected.append(release)
            else:
                result.blocked[path] = release.blocked
        return selected

    def _copy(self, file: Resource, checksum: str, replacements: dict[str, StagedFile]) -> None:
        """Download a file unless it is unchanged. Raises PackageChanged, UnreadableObject."""
        existing = self._registry.checksum(file.path)
        if existing == checksum:
            return
        staged = self._registry.stage(self._source.download(self._repository, file, checksum))
        if staged.checksum != checksum:
            raise UnreadableObject("the download does not match its checksum")
        self._report.copied += 1
        if existing is None:
            self._registry.install(file.path, staged)
        else:  # the entry on disk has the old checksum until the hub signs a new one
            replacements[file.path] = staged


def _lock_problem(locked: LockedRelease, release: HostedRelease | None) -> str | None:
    if release is None:
        return "is locked, but was removed or is not published: update the dependency"
    if locked.checksum not in (None, release.tarball):
        return "has another checksum in the lock file: update the dependency"
    if release.blocked is not None:
        return f"is locked, but blocked ({release.blocked}): update it, or add --include-blocked"
    return None
