"""Decides why a registry entry or a tarball is not served to an authorized caller.

The lookup's error retains its status. The refusal adds what the hub knows without the upstream:
`deny` rules, recorded removals and withheld names.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass
from datetime import datetime, timedelta
from enum import StrEnum, auto
from itertools import chain

from hexhub.domain.rules import precedence
from hexhub.domain.rules.precedence import RuleSet
from hexhub.errors import HubError, NotFound, NotLicensed, RefusedByRule, Unreachable
from hexhub.formats.configuration import rule_names
from hexhub.formats.repository.resource_path import Resource
from hexhub.http import responses
from hexhub.http.call import Call
from hexhub.schema import EXPIRY_REASON, PUBLIC, Removed
from hexhub.sites.shared.content import archives

NO_RULES = RuleSet(())
ANNOUNCED_MAX = 3
ANNOUNCED_FOR = timedelta(days=7)
ADVICE = (
    "A project on an allowed version needs no change. "
    "Otherwise, run HEX_COOLDOWN=0d mix deps.update {name}"
)
"""Hex lifts its own cooldown for a locked release that has an advisory, but cannot see the advisory
of an omitted release. It would then skip a recent fix, and downgrade."""
UNLISTED = "The upstream had no package named {name} on {at:%Y-%m-%d}. Check the name"


class Kind(StrEnum):
    """The values appear in the request log and in metrics."""

    DENIED = auto()
    REMOVED = auto()
    WITHHELD = auto()
    ABSENT = auto()
    UNAVAILABLE = auto()


@dataclass(frozen=True, slots=True)
class Refusal:
    kind: Kind
    message: str | None = None
    forbids_cached_copy: bool = False
    """Without evidence against a release, a client's copy may be the last one."""
    rule_kind: str | None = None


async def report(call: Call, wanted: Resource, error: HubError) -> Refusal:
    """Decide on the refusal, and add it to the response, the log and the metrics."""
    refusal = await _decide(call, wanted, error)
    call.refusal, call.cache_terms = refusal.kind.value, None
    call.metrics.refusals.labels(refusal.kind.value).inc()
    if refusal.rule_kind is not None:
        call.hub.registry.filtered.rules.refused[refusal.rule_kind] += 1
    if refusal.message is not None:
        call.message = responses.quoted_message(refusal.message)
    return refusal


def describe_denials(call: Call, name: str) -> str | None:
    """Describe a served package's own `deny` rules, and the advisories of its releases in use.

    The request names no version, so a more general rule would add a line to unaffected builds.
    """
    rules = _rules_for(call, name)
    if not ((denying := rules.denying_any_version(name)) or call.blocked_releases):
        return None
    if (whole := rules.denying_package(name)) and not precedence.is_general(whole):
        return rule_names.with_reason(f"The hub blocks {name}", whole.reason)
    parts = [
        rule_names.with_reason(rule.requirement or "except its allowed versions", rule.reason)
        for rule in sorted(denying, key=lambda rule: rule.created_at, reverse=True)
        if "*" not in rule.pattern
    ]
    parts += _describe_advisories(call, name)
    more = " and more" * (len(parts) > ANNOUNCED_MAX)
    versions = f"{', '.join(parts[:ANNOUNCED_MAX])}{more}"
    return f"The hub blocks {name} {versions}. {ADVICE.format(name=name)}" if parts else None


def _describe_advisories(call: Call, name: str) -> Iterator[str]:
    """Such a block begins without an administrator's action, and breaks yesterday's build."""
    mirror, blocked = call.hub.upstreams.mirror(archives.repository(call)), call.blocked_releases
    if mirror is None or not blocked or not mirror.rules.asks_for_advisories:
        return
    for version, row in mirror.cached.tarballs(name).items():
        verdict = blocked.get(version)
        if (
            verdict
            and verdict.rule
            and verdict.rule.kind == "advisory"
            and call.now - mirror.cached.last_used(row) < ANNOUNCED_FOR
        ):
            yield f"{version} ({verdict.why})"


async def _decide(call: Call, wanted: Resource, error: HubError) -> Refusal:
    if isinstance(error, RefusedByRule):
        return Refusal(Kind.DENIED, str(error), True, error.rule_kind)
    name, is_absent = wanted.name, isinstance(error, NotFound)
    rules = _rules_for(call, name)
    if wanted.version:
        deny = rules.applicable(name, wanted.version).deny
    elif is_absent:  # in allowlist mode, an unknown name remains a 404
        denying = rules.denying_any_version(name)
        deny = next((rule for rule in denying if not precedence.is_general(rule)), None)
    else:
        deny = rules.denying_package(name)
    if deny is not None:
        text = rule_names.with_reason(f"{name} is blocked by the rule '{deny.id}'", deny.reason)
        return Refusal(Kind.DENIED, text, True, deny.kind)
    unlisted_at = None if is_absent else await _unlisted_at(call, wanted, error)
    if (is_absent or unlisted_at) and await _was_removed(call, wanted):
        return Refusal(Kind.REMOVED, f"{name} was removed from the repository", True)
    if not is_absent:
        if wanted.version or not rules.denying_any_version(name):
            # The status remains, because the upstream may have published the name since.
            hint = UNLISTED.format(name=name, at=unlisted_at) if unlisted_at else None
            return Refusal(Kind.UNAVAILABLE, hint)
        # The client's entry may list a denied version, and the hub has none to filter.
        text = f"{name} cannot be looked up now, and a deny rule may block its cached versions"
        return Refusal(Kind.UNAVAILABLE, text, True)
    if _is_withheld(call, name):
        text = f"{name} is withheld, because its name is reserved or private"
        return Refusal(Kind.WITHHELD, text, True)
    return Refusal(Kind.ABSENT, str(error) if isinstance(error, NotLicensed) else None)


def _rules_for(call: Call, name: str) -> RuleSet:
    """The rules of the public repository apply only to upstream packages."""
    repository = archives.repository(call)
    rules = call.hub.registry.filtered.rules.for_repository(repository)
    is_exempt = rules.rules and repository == PUBLIC and archives.is_hosted(call, name)
    return NO_RULES if is_exempt else rules


async def _unlisted_at(call: Call, wanted: Resource, error: HubError) -> datetime | None:
    """When the cached lists proved an upstream entry's absence, which an outage cannot hide."""
    mirror, name = call.hub.upstreams.mirror(archives.repository(call)), wanted.name
    if mirror is None or wanted.version:
        return None
    # After a storage failure, reading the lists would probably repeat the wait.
    if isinstance(error, Unreachable) or mirror.facts.get(name).removals:
        with suppress(HubError):  # partial or contradictory lists prove nothing
            lists = await mirror.verified.cached_lists()
            return lists.as_of if lists is not None and lists.package(name) is None else None
    return None


async def _was_removed(call: Call, wanted: Resource) -> bool:
    repository = archives.repository(call)
    if repository != PUBLIC or archives.may_read_hosted(call):
        with call.hub.store.view() as view:
            rows = chain(
                view.scan(Removed, repository, wanted.name, ""),
                view.scan(Removed, repository, wanted.name, *filter(None, [wanted.version])),
            )
            if any(row.reason != EXPIRY_REASON for row in rows):
                return True
    if (mirror := call.hub.upstreams.mirror(repository)) is None:
        return False
    removed = (await mirror.releases.cached_package(wanted.name)).removed
    return wanted.version in removed if wanted.version else bool(removed)


def _is_withheld(call: Call, name: str) -> bool:
    """Only for a cached upstream package. Otherwise, callers could probe for private names."""
    mirror = call.hub.upstreams.mirror(archives.repository(call))
    if mirror is None or not mirror.cached.get(f"packages/{name}"):
        return False
    return bool(mirror.names.withheld_among([name]))
