"""Findings for the releases in a lock file, and the versions that fix them.

These are pure functions; `services/repositories/lock_check.py` loads the registry data.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime

from hexhub.domain.catalog import resolver
from hexhub.domain.rules import license_rules
from hexhub.domain.rules.known_package import KnownPackage
from hexhub.domain.rules.release_rules import SEVERITIES, Verdict
from hexhub.errors import Malformed
from hexhub.formats.advisories.advisory_ids import alias_groups, normalize_id
from hexhub.formats.dependencies.lockfile import LockedRelease
from hexhub.formats.git import git_names
from hexhub.formats.repository.registry_values import (
    Advisory,
    RegistryPackage,
    RegistryRelease,
    RetirementReason,
    Severity,
)
from hexhub.schema import AcceptedAdvisory

LEVELS = SEVERITIES[1:]
"""Severities of findings, from `low` to `critical`."""
UNRATED = "high"
"""The severity of an advisory that has no rating: a gate must not let it through unseen."""
HELD_BY_MAX = 20
PREFERRED_IDS = ("EEF-", "GHSA-", "CVE-", "")
"""Which of several aliased advisories names the finding."""
UNVERIFIED_COMMIT = b"unverified Git commit".ljust(32).hex()
"""The checksum of a Git dependency on this hub until its commit is matched to a release.

No tarball has it, so an older member that reads a stored lock file reports a mismatch too.
"""

# Why a release was not checked. All but the last make the check incomplete.
OUTAGE = "upstream_unavailable"
NO_ACCESS = "no_access"
NO_UPSTREAM = "no_upstream"
UNCONFIRMED = "unconfirmed"
OTHER_REPOSITORY = "other_repository"


@dataclass(frozen=True, slots=True)
class Finding:
    """One reason not to use a release.

    `kind` is `advisory`, `checksum`, `retired`, `rule`, `license`, `cooldown`, `removed`,
    `withheld` or `unknown`. `id` is the advisory, the rule or the retirement reason.
    """

    kind: str
    severity: str
    id: str
    text: str
    url: str | None = None
    aliases: tuple[str, ...] = ()


WITHHELD = Finding(
    "withheld",
    "critical",  # its advisories cannot be fetched, and it may be an imitation
    "name",
    "this hub withholds the upstream package, because a local package or a reservation has its name",
)


@dataclass(frozen=True, slots=True)
class CheckedRelease:
    """A locked release with its findings, the worst first.

    `clean` is the lowest fixed version that is compatible with the rest of the lock; if there
    is none, `held_by` names what in the lock keeps a clean version out, as `ecto 3.5.0 (~> 1.6)`.
    `fixes` has both for each level, considering the versions whose findings are all below it.
    `fix_in_cooldown` is an upstream version that would be `clean` without the cooldown.
    `not_checked` is the reason why registry data was missing. `stale` is true when a cached
    registry entry was used because the upstream is unavailable. A `contradicted` release is not
    checked, as in an outage, because the upstream's list and its registry entry disagree. Nor is one
    with a `signature_failure`, which has the cause and the next step. `is_unconfirmed` is true when
    no active signing key is known to have signed its registry entry.
    """

    release: LockedRelease
    findings: tuple[Finding, ...] = ()
    clean: str | None = None
    held_by: tuple[str, ...] = ()
    fixes: Mapping[str, tuple[str | None, tuple[str, ...]]] = field(default_factory=dict)
    fix_in_cooldown: str | None = None
    accepted: tuple[tuple[Finding, AcceptedAdvisory], ...] = ()
    not_checked: str | None = None
    stale: bool = False
    as_of: datetime | None = None
    """When the upstream last confirmed a stale entry."""
    contradicted: bool = False
    signature_failure: str | None = None
    is_unconfirmed: bool = False
    is_hosted: bool = False
    known: KnownPackage | None = field(default=None, compare=False, repr=False)
    """The upstream package that the check loaded, which saves a second lookup."""

    @property
    def worst(self) -> str | None:
        """The highest severity among the findings, or None without findings."""
        return self.findings[0].severity if self.findings else None


def rank(severity: str | None) -> int:
    """Return a severity's sort rank, or 0 for None."""
    return LEVELS.index(severity) + 1 if severity else 0


def of_release(
    locked: LockedRelease, package: RegistryPackage, release: RegistryRelease
) -> list[Finding]:
    """Return a locked release's advisory, checksum mismatch and retirement findings."""
    listed = package.advisories
    found = of_advisories([listed[i] for i in release.advisory_indexes if i < len(listed)])
    if any(index >= len(listed) for index in release.advisory_indexes):
        text = "the registry marks this release as affected without naming the advisory"
        found.append(Finding("advisory", UNRATED, f"unnamed-{locked.name}", text))
    if checksum_differs(locked, release) and locked.checksum != UNVERIFIED_COMMIT:
        text = "the locked checksum differs from the registry's"
        found.append(Finding("checksum", "high", "mismatch", text))
    if release.retired is not None:
        found.append(_retired(release.retired.reason, release.retired.message))
    return found


def of_commit(locked: LockedRelease) -> list[Finding]:
    """Return the finding for a commit that is unverified, or is not the requested release."""
    if locked.checksum == UNVERIFIED_COMMIT:  # unknown code must fail every threshold
        text = "the locked Git commit could not be matched to a release"
        return [Finding("checksum", "critical", "commit", text)]
    # After a ref is changed, Gleam keeps the old commit while another dependency requires it.
    if locked.ref and git_names.is_tag(locked.ref) and locked.ref != git_names.tag(locked.version):
        text = f"the locked Git commit is not {locked.ref}: run `gleam update {locked.name}`"
        return [Finding("checksum", "medium", "ref", text)]
    return []


def checksum_differs(locked: LockedRelease, release: RegistryRelease) -> bool:
    """Whether the lock file and the registry both have an outer checksum, and disagree."""
    known = release.outer_checksum
    return bool(locked.checksum and known and locked.checksum != known.hex())


def of_advisories(advisories: Sequence[Advisory]) -> list[Finding]:
    """One finding per vulnerability, with the highest rating among its aliased advisories."""
    found = []
    for group in alias_groups(advisories):
        first = min(
            group, key=lambda one: ([not one.id.startswith(p) for p in PREFERRED_IDS], one.id)
        )
        rated = [_severity(each.severity) for each in group if each.severity is not None]
        aliases = sorted({id for each in group for id in (each.id, *each.aliases)} - {first.id})
        severity, url = max(rated, key=rank, default=UNRATED), first.html_url or None
        found.append(Finding("advisory", severity, first.id, first.summary, url, tuple(aliases)))
    return found


def acceptance_of(
    finding: Finding, accepted: Mapping[str, AcceptedAdvisory]
) -> AcceptedAdvisory | None:
    """The acceptance that covers an advisory finding under any of its IDs."""
    if finding.kind != "advisory":
        return None
    ids = map(normalize_id, (finding.id, *finding.aliases))
    return next((accepted[id] for id in ids if id in accepted), None)


def of_verdict(verdict: Verdict) -> Finding:
    """The finding for a release that a rule blocks."""
    rule = verdict.rule
    kind = "license" if rule is not None and rule.kind == license_rules.KIND else "rule"
    kind, severity = ("cooldown", "low") if verdict.until else (kind, "high")
    text = verdict.why
    if rule is not None and rule.kind == "advisory":  # accepting the advisory does not lift it
        text = f"the rule '{rule.id}' blocks it: {text}"
    return Finding(kind, severity, rule.id if rule else "", text)


def _severity(number: int) -> str:
    if number >= len(SEVERITIES):
        return UNRATED
    return LEVELS[max(0, number - Severity.LOW)]


def _retired(reason: int, message: str | None) -> Finding:
    known = {each.value: each.name.lower() for each in RetirementReason}
    name = known.get(reason, "other")
    severity = "high" if reason == RetirementReason.SECURITY else "low"
    return Finding("retired", severity, name, message or f"retired: {name}")


class Upgrades:
    """The releases of a package as upgrade candidates. Each is evaluated at most once."""

    def __init__(
        self,
        package: RegistryPackage,
        is_blocked: Callable[[RegistryRelease], bool],
        accepted: Mapping[str, AcceptedAdvisory],
    ) -> None:
        self._package, self._is_blocked, self._accepted = package, is_blocked, accepted
        self._releases = {each.version: each for each in package.releases}
        self._versions = resolver.Resolver(map(resolver.Candidate, self._releases))
        self._ranks: dict[str, int] = {}

    def _worst_rank(self, version: str) -> int:
        """A blocked release cannot be installed, so it passes no level."""
        if (worst := self._ranks.get(version)) is None:
            package, release = self._package, self._releases[version]
            findings = of_release(LockedRelease(package.name, version), package, release)
            left = [each for each in findings if not acceptance_of(each, self._accepted)]
            worst = max((rank(each.severity) for each in left), default=0)
            worst = self._ranks[version] = len(LEVELS) if self._is_blocked(release) else worst
        return worst

    def lowest_passing(
        self,
        level: str,
        current: str,
        needed: Mapping[str, Sequence[str]],
        locked: Mapping[tuple[str, str], str],
    ) -> tuple[str | None, tuple[str, ...]]:
        """Find the lowest unblocked upgrade that fits the lock file and passes the gate at `level`.

        Returns that version, or None and the conflicting locked releases (`CheckedRelease.held_by`).
        `needed` maps each requirement on this package to the locked releases that have it. `locked`
        has the version of every repository and package in the lock. An optional dependency
        constrains a package once that is locked. A requirement that the lock already violates is
        overridden, and constrains nothing.
        """
        package, releases = self._package, self._releases
        held: tuple[str, ...] = ()
        needed = {text: each for text, each in needed.items() if _satisfies(text, current)}

        def passes(candidate: resolver.Candidate) -> bool:
            return self._worst_rank(candidate.version) < rank(level)

        def conflicts(version: str) -> Iterator[str]:
            for each in releases[version].dependencies if version in releases else ():
                pinned = locked.get((each.repository or package.repository, each.package))
                if pinned is not None and not _satisfies(each.requirement, pinned):
                    yield f"{each.package} {pinned}"

        overridden = set(conflicts(current))
        try:
            for version in self._versions.upgrades(current, among=passes):
                against = [
                    f"{dependent} ({requirement})"
                    for requirement, dependents in needed.items()
                    if not _satisfies(requirement, version)
                    for dependent in dependents[:HELD_BY_MAX]
                ]
                against += [each for each in conflicts(version) if each not in overridden]
                if not against:
                    return version, ()
                held = held or tuple(against[:HELD_BY_MAX])
        except Malformed:  # the locked version is invalid, so none is later
            return None, ()
        return None, held


def _satisfies(requirement: str, version: str) -> bool:
    """An unreadable requirement holds no update back: the client decides."""
    try:
        return resolver.satisfies(requirement, version)
    except Malformed:
        return True
