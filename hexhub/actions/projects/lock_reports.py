"""The result of a lock file check, as JSON and as text."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from datetime import datetime
from functools import cached_property
from typing import Any

from hexhub.derived import time_slices
from hexhub.domain.projects import accepted_advisories, lock_findings
from hexhub.domain.projects.lock_findings import (
    NO_ACCESS,
    NO_UPSTREAM,
    OTHER_REPOSITORY,
    OUTAGE,
    UNCONFIRMED,
    CheckedRelease,
    Finding,
)
from hexhub.formats.dependencies.lockfile import ExternalDependency
from hexhub.formats.text.control_characters import for_terminal
from hexhub.formats.text.plurals import pluralize
from hexhub.schema import PUBLIC, AcceptedAdvisory

NOT_CHECKED = {
    OUTAGE: "the upstream is unavailable",
    NO_ACCESS: "possibly private, and not readable with these credentials",
    NO_UPSTREAM: "this hub has no upstream",
    UNCONFIRMED: "the upstream has not confirmed it for a day",
    OTHER_REPOSITORY: "third-party repository",
}
CONTRADICTED = "the upstream's list and registry entry disagree"
BAD_SIGNATURE = "the upstream's registry has a bad signature"
WAIVE = "accept that with allow_incomplete=true (--allow-incomplete)"
SUMMARY_MAX = 5


@dataclass(frozen=True)
class LockReport:
    """`file` is the kind of lock file, and `threshold` the level that its advice must pass."""

    file: str
    releases: Sequence[CheckedRelease]
    external: Sequence[ExternalDependency]
    threshold: str | None = None

    @cached_property
    def found(self) -> list[CheckedRelease]:
        """Releases with findings, the most severe first."""
        named = [each for each in self.releases if each.findings]
        return sorted(named, key=lambda each: -lock_findings.rank(each.worst))

    @cached_property
    def gaps(self) -> Counter[str]:
        """How many releases were not checked, by reason. Declared third parties do not count."""
        reasons = (each.not_checked for each in self.releases)
        return Counter(each for each in reasons if each and each != OTHER_REPOSITORY)

    @property
    def incomplete(self) -> bool:
        """Whether a release was not checked."""
        return bool(self.gaps)

    @cached_property
    def as_of(self) -> datetime | None:
        """When the upstream last confirmed the oldest stale entry."""
        return min(
            (each.as_of for each in self.releases if each.stale and each.as_of), default=None
        )

    @property
    def worst(self) -> str | None:
        """The highest severity in the report, or None without findings."""
        return self.found[0].worst if self.found else None

    def outcome(self, threshold: str | None = None) -> str:
        """`failed`, `incomplete` or `passed`. Without a threshold every finding counts."""
        if self.found and lock_findings.rank(self.worst) >= lock_findings.rank(threshold):
            return "failed"
        return "incomplete" if self.incomplete else "passed"

    def not_checked(self) -> Iterator[str]:
        """The dependencies that were not checked, as `name (reason)`."""
        yield from map(str, self.external)
        for each in self.releases:
            if each.not_checked:
                yield f"{name(each)} ({unchecked_reason(each)})"


def unchecked_reason(each: CheckedRelease) -> str:
    """Return why a release was not checked."""
    if each.contradicted:
        return CONTRADICTED
    if each.signature_failure and each.not_checked == OUTAGE:
        return BAD_SIGNATURE
    return NOT_CHECKED[each.not_checked or OUTAGE]


async def as_json(report: LockReport, threshold: str | None = None) -> dict[str, Any]:
    """The report for the API."""
    return {
        "file": report.file,
        "outcome": report.outcome(threshold),
        "packages": len(report.releases),
        "worst": report.worst,
        "findings": await time_slices.gather(
            _release_json(each, threshold) for each in report.found
        ),
        "accepted": await time_slices.gather(
            _identity(each)
            | _finding_json(one)
            | {"reason": row.reason, "expires_on": row.expires_on}
            for each in report.releases
            for one, row in each.accepted
        ),
        "not_checked": await time_slices.gather(_not_checked_json(report)),
        "not_judged": await time_slices.gather(report.not_checked()),
        "stale": [name(each) for each in report.releases if each.stale],
        "as_of": report.as_of,
        "tls_only": [],
        "unconfirmed": [name(each) for each in report.releases if each.is_unconfirmed],
    }


def acceptance_json(row: AcceptedAdvisory, now: datetime) -> dict[str, Any]:
    """An acceptance for the API, the CLI and the pages."""
    return {
        "organization": row.organization,
        "project": row.project or None,
        "advisory": row.advisory,
        "reason": row.reason,
        "expires_on": row.expires_on,
        "expired": accepted_advisories.is_expired(row, now),
        "accepted_by": row.accepted_by,
        "accepted_at": row.accepted_at,
    }


def _not_checked_json(report: LockReport) -> Iterator[dict[str, Any]]:
    for one in report.external:
        yield {
            "repository": None,
            "package": one.name,
            "version": one.version,
            "reason": one.source,
        }
    for each in report.releases:
        if each.not_checked:
            state = {"state": "contradicted"} if each.contradicted else {}
            if each.signature_failure:
                state["signature_failure"] = each.signature_failure
            yield _identity(each) | {"reason": each.not_checked} | state


def _identity(each: CheckedRelease) -> dict[str, Any]:
    release = each.release
    return {"repository": release.organization, "package": release.name, "version": release.version}


def _finding_json(one: Finding) -> dict[str, Any]:
    return {
        "kind": one.kind,
        "severity": one.severity,
        "id": one.id,
        "aliases": list(one.aliases),
        "text": one.text,
        "url": one.url,
    }


def _release_json(each: CheckedRelease, threshold: str | None) -> dict[str, Any]:
    return _identity(each) | {
        "severity": each.worst,
        "reasons": list(map(_finding_json, each.findings)),
        "clean_version": each.clean,
        "held_by": list(each.held_by),
        "passing_version": each.fixes.get(threshold or "", (None,))[0],
    }


def name(each: CheckedRelease) -> str:
    """A release as `jason 1.4.1` or `acme/core 2.0.0`."""
    of = each.release
    return f"{'' if of.organization == PUBLIC else f'{of.organization}/'}{of.name} {of.version}"


def remedy(each: CheckedRelease, threshold: str | None = None) -> str:
    """Return advice for resolving a release's findings, such as `update to 1.4.1`."""
    if any(one.kind == "checksum" for one in each.findings):
        return "find out whether the release or the lock file was changed, then lock it again"
    if lock_findings.WITHHELD in each.findings:
        allow = f"hexhub package allow hexpm/{each.release.name} --wins upstream"
        return (
            "depend on the local package, and check a private one with an API key that can read it; "
            f"if the upstream one is trusted, `{allow}` serves it instead"
        )
    # Unless the release fails a threshold, prefer a clean version to one without its worst finding.
    level = threshold if threshold in each.fixes else None if each.clean else each.worst
    version, held_by = each.fixes.get(level or "", (each.clean, ()))
    if version and version == each.clean:
        return f"update to {version}"
    if version:
        clean = f"; {each.clean} is clean" if each.clean else ""
        return f"update to {version}, whose findings are below {level}{clean}"
    if held_by != each.held_by:
        return f"a version whose findings are below {level} conflicts with {', '.join(held_by)}"
    if each.held_by:
        return f"a clean version conflicts with {', '.join(each.held_by)}"
    if each.fix_in_cooldown:
        return (
            f"update to {each.fix_in_cooldown} after the hub's cooldown, or ask an administrator "
            f"to run `hexhub rules allow {each.release.name} --version '== {each.fix_in_cooldown}' "
            "--despite cooldown`"
        )
    partial_fix, _ = each.fixes.get(each.worst or "", (None, ()))
    better = f"; the findings of {partial_fix} are below {each.worst}" if partial_fix else ""
    return f"no newer clean version is known{better}"


def describe(one: Finding) -> str:
    """A finding in one line."""
    if one.kind == "retired" and not one.text.startswith("retired"):
        return f"retired: {one.text}"
    return f"{one.id}: {one.text}" if one.kind == "advisory" else one.text


def failure_message(report: LockReport) -> str:
    """The most severe findings in one line."""
    first, more = report.found[:SUMMARY_MAX], len(report.found) - SUMMARY_MAX
    named = "; ".join(
        f"{name(each)} ({each.worst}): {remedy(each, report.threshold)}" for each in first
    )
    return named + (f"; and {more} more" if more > 0 else "")


def incomplete_message(report: LockReport) -> str:
    """Each reason why the check is incomplete, with the way forward."""
    parts, total = [], pluralize(len(report.releases), "release")
    for reason in filter(report.gaps.get, NOT_CHECKED):
        count = report.gaps[reason]
        unchecked = f"{'was' if count == 1 else 'were'} not checked"
        parts.append(f"{count} of {total} {_explain_gap(report, reason, unchecked)}")
    return f"The check is incomplete: {' '.join(parts)}"


def _explain_gap(report: LockReport, reason: str, unchecked: str) -> str:
    if reason == NO_ACCESS:
        names = {each.release.repository for each in report.releases if each.not_checked == reason}
        return (
            f"may be private and {unchecked}. Use an API key that can read them all, which for "
            "several organizations is a personal key. Or list "
            "repositories outside this hub in third_party "
            f"(--third-party {','.join(sorted(names)[:SUMMARY_MAX])})."
        )
    if reason == NO_UPSTREAM:
        return (
            f"{unchecked} because this hub has no upstream. Enable it with "
            f"HEXHUB_UPSTREAM_ENABLED, or {WAIVE}."
        )
    if reason == UNCONFIRMED:
        return (
            f"{unchecked} against current data, because the upstream has been unavailable or "
            f"paused for over a day. Restore or resume it (see hexhub status), or {WAIVE}."
        )
    if failures := [each.signature_failure for each in report.releases if each.signature_failure]:
        return f"{unchecked}, because {failures[0]}."
    if contradicted := sum(each.contradicted for each in report.releases):
        return (
            f"{unchecked}. For {contradicted}, {CONTRADICTED}, so a cache is outdated, "
            "or an upstream hub blocks them: check the lock file there. Otherwise, "
            "try again later, or on an offline hub, import a new export of these packages."
        )
    return f"{unchecked} because the upstream is unavailable. Retry later, or {WAIVE}."


def as_text(report: LockReport) -> str:
    """The report for a terminal or a CI log."""
    found, count = report.found, len(report.releases)
    skipped = sum(bool(each.not_checked) for each in report.releases)
    lines = [incomplete_message(report)] if report.incomplete else []
    if found:
        verb = "has" if len(found) == 1 else "have"
        lines.append(
            f"{len(found)} of {pluralize(count, 'release')} in {report.file} {verb} findings"
        )
    elif skipped:
        lines.append(
            f"{count - skipped} of {pluralize(count, 'release')} in {report.file} checked, no findings"
        )
    else:
        lines.append(f"{pluralize(count, 'release')} in {report.file}, nothing found")
    for each in found:
        lines += ["", f"{each.worst}: {name(each)}"]
        for one in each.findings:
            lines.append(f"  {describe(one)}")
            lines += [f"  aliases: {', '.join(one.aliases)}"] if one.aliases else []
            lines += [f"  {one.url}"] if one.url else []
        lines.append(f"  -> {remedy(each, report.threshold)}")
    sections = {
        "accepted": [
            f"{name(each)}: {one.id} ({one.severity}) until {row.expires_on}: {row.reason}"
            for each in report.releases
            for one, row in each.accepted
        ],
        "not checked": list(report.not_checked()),
        "checked against cached data, because the upstream is unavailable": [
            name(each) for each in report.releases if each.stale and not each.not_checked
        ],
    }
    for title, entries in sections.items():
        lines += ["", f"{title}:", *(f"  {entry}" for entry in entries)] if entries else []
    if report.as_of:
        lines += ["", f"note: advisories and removals after {report.as_of:%Y-%m-%d} may be missing"]
    if count := sum(each.is_unconfirmed for each in report.releases):
        note = f"the registry entries of {pluralize(count, 'release')} have no confirmed signature"
        lines += ["", f"note: {note}; an administrator can run hexhub doctor"]
    return "\n".join(map(for_terminal, lines)) + "\n"
