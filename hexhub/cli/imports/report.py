"""The result of an import: its output and exit code."""

from __future__ import annotations

from collections import Counter
from dataclasses import dataclass, field

from hexhub.cli.common.exit_codes import ExitCode
from hexhub.cli.framework.follow_ups import with_hub
from hexhub.cli.framework.node import Failed, show
from hexhub.formats.text.control_characters import for_terminal

STATES = {"there": "already on the hub", "left out": "not imported, because they are inactive"}
DIFFERENCE_ADVICE = (
    "import its OSV record on both hubs with `hexhub advisory import`, with a later `modified`"
)


@dataclass
class ImportReport:
    """Each dictionary has the reasons by item. Only warnings leave the exit code at 0."""

    counts: Counter[str] = field(default_factory=Counter)
    skipped: dict[str, str] = field(default_factory=dict)
    differences: dict[str, str] = field(default_factory=dict)
    unverified: dict[str, str] = field(default_factory=dict)
    warnings: dict[str, str] = field(default_factory=dict)
    is_exact: bool = True
    """False if a warning describes a difference, or something that was not compared."""

    def tolerate(self, item: str, reason: str) -> None:
        """Report a difference, or a gap in the comparison, that does not fail the import."""
        self.warnings[item] = reason
        self.is_exact = False

    def finish(self, *, as_json: bool, dry_run: bool) -> None:
        """Print the report. Raises Failed with 10 unless the hub is known to match the source."""
        problems = {
            "skipped": self.skipped,
            "different": self.differences,
            "unverified": self.unverified,
        }
        lines = [_format_count(what, count) for what, count in sorted(self.counts.items())]
        for label, items in ({"warning": self.warnings} | problems).items():
            lines += [
                for_terminal(f"{label} {name}: {with_hub(why)}")
                for name, why in sorted(items.items())
            ]
        summary = ", ".join(f"{len(items)} {label}" for label, items in problems.items() if items)
        if lines and not summary and not dry_run:
            exact = "The comparison with the source found no differences."
            inexact = "The hub may differ from the source. Read the warnings."
            lines.append(exact if self.is_exact else inexact)
        value = {
            "counts": dict(self.counts),
            "skipped": self.skipped,
            "differences": self.differences,
            "unverified": self.unverified,
            "warnings": self.warnings,
        }
        show(value, as_json, "\n".join(lines) or "nothing found")
        if summary:
            raise Failed(f"the import is incomplete: {summary}", ExitCode.PARTIAL)


def _format_count(key: str, count: int) -> str:
    """Format an entry of `counts`. Its keys, such as `release there`, are part of the JSON."""
    noun, _, state = key.partition(" ")
    if noun in ("release", "owner", "retirement") and count != 1:
        noun += "s"
    return f"{count} {noun} {STATES.get(state, state)}"
