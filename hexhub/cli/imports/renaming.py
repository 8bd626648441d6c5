"""Checks that a source is imported into the repository that it belongs to."""

from __future__ import annotations

from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from hexhub.cli.common.exit_codes import ExitCode
from hexhub.cli.framework.node import Failed
from hexhub.cli.imports import comparison
from hexhub.cli.imports.report import ImportReport
from hexhub.cli.imports.source import Source
from hexhub.cli.imports.target import Target
from hexhub.errors import Malformed
from hexhub.schema import PUBLIC


@dataclass(frozen=True, slots=True)
class Renaming:
    """`folder` is the source's directory, if it has one."""

    is_confirmed: bool = False
    folder: Path | None = None

    async def check(
        self, source: Source, names: list[str], target: Target, report: ImportReport
    ) -> None:
        """Raise Failed if the import would probably disclose one team's packages to another."""
        signed = await source.signed_repository()
        if self.is_confirmed or signed is None or signed == target.repository:
            return
        shown = signed[:100] if signed.isprintable() else ascii(signed[:100])
        readers = "the public repository" if target.repository == PUBLIC else target.repository
        mismatch = f"the source is {shown}, but the target is {readers}"
        is_suspect = (
            self._has_directory(target.repository) or signed in await target.organizations()
        )
        if is_suspect and not await _was_imported(source, names, target):
            raise Failed(
                f"{mismatch}, whose readers could then fetch these packages. Nothing was imported. "
                "Correct --repository, or confirm with --rename",
                ExitCode.USAGE,
            )
        if target.repository == PUBLIC:
            report.warnings["repository"] = f"{mismatch}: use --repository for an organization"
        elif signed != PUBLIC:  # the usual name of a private server's only repository
            report.warnings["repository"] = mismatch

    def _has_directory(self, repository: str) -> bool:
        """Whether the source is part of an export that has another directory for the target."""
        if self.folder is None:
            return False
        folder = self.folder.resolve()
        is_other = folder.parent.name == "repos" and folder.name != repository
        return is_other and (folder.parent / repository / "names").exists()


async def _was_imported(source: Source, names: list[str], target: Target) -> bool:
    """Whether this repeats an import, as a script from before `--rename` does."""
    for name in sorted(await target.package_names() & set(names)):
        hub = await target.read(name)
        with suppress(Malformed):  # the import reports it
            for release in await source.releases(name):
                if comparison.is_same_release(release, hub.releases.get(release.version)):
                    return True
    return False
