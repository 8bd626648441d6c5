"""The result of an export: its output and exit code."""

from __future__ import annotations

from dataclasses import asdict, dataclass, field
from pathlib import Path

from hexhub.cli.common.exit_codes import ExitCode
from hexhub.cli.framework.node import Failed, format_table, show


@dataclass
class ExportReport:
    """`blocked` and `omitted` have the reasons by path. Only `omitted` changes the exit code."""

    repositories: dict[str, dict[str, int]] = field(default_factory=dict)
    copied: int = 0
    deleted: list[str] = field(default_factory=list)
    blocked: dict[str, str] = field(default_factory=dict)
    omitted: dict[str, str] = field(default_factory=dict)

    def finish(self, folder: Path, *, as_json: bool) -> None:
        """Print the report. Raises Failed with 10 if the export is incomplete."""
        lines = [f"deleted {path}" for path in self.deleted]
        for label, items in (("blocked", self.blocked), ("omitted", self.omitted)):
            lines += [f"{label} {path}: {why}" for path, why in sorted(items.items())]
        rows = [
            (str(folder / "repos" / name), str(counts["packages"]), str(counts["releases"]))
            for name, counts in self.repositories.items()
        ]
        table = format_table(rows, ("REGISTRY", "PACKAGES", "RELEASES"))
        lines.append(table if rows else "No hosted release was selected.")
        lines.append(f"Archives copied: {self.copied}. Files deleted: {len(self.deleted)}.")
        show(asdict(self), as_json, "\n".join(lines))
        if self.omitted:
            raise Failed(f"the export is incomplete: {len(self.omitted)} omitted", ExitCode.PARTIAL)
