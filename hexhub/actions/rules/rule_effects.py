"""Reports the releases that a rule affects, and the targets that it probably misses."""

from __future__ import annotations

import asyncio
import fnmatch
from collections.abc import Sequence
from itertools import islice

from hexhub.actions.catalog import typed_packages
from hexhub.actions.rules import blocked_dependencies
from hexhub.derived import table_scans
from hexhub.domain.accounts import viewers
from hexhub.domain.accounts.viewers import Viewer
from hexhub.domain.catalog import hosted_verdicts, registry
from hexhub.domain.catalog.typed_packages import Intent, Resolution, Target
from hexhub.domain.core import change_notices
from hexhub.domain.core.change_notices import NoticeKind
from hexhub.domain.core.typed_names import MATCHED_MAX, Match, abbreviate, suggest_versions
from hexhub.domain.rules import precedence
from hexhub.domain.rules.release_rules import Blocked, Verdict
from hexhub.formats.advisories.advisory_ids import normalize_id
from hexhub.formats.configuration.rule_names import (
    ALLOWING,
    DESPITE_ADVISORY,
    DESPITE_DENY,
    NAMED,
    NARROW,
    cite,
    display_name,
)
from hexhub.formats.packages.version import is_stable, sort_key
from hexhub.hub import Hub
from hexhub.schema import PUBLIC, Rule

PACKAGES_MAX = 200
"""The number of packages whose releases are evaluated for one rule."""
EXEMPTED_MAX = 10
"""The number of packages whose dependencies are checked for one rule."""


async def report(hub: Hub, rule: Rule, viewer: Viewer = viewers.UNRESTRICTED) -> tuple[Match, bool]:
    """Warn about a new rule. Returns the releases that it affects, and whether that list is whole.

    The warnings suggest only packages that the viewer may see.
    """
    match, is_complete = await _describe(hub, rule, viewer)
    change_notices.warn(NoticeKind.RULE_EFFECT, *match.warnings)
    return Match(match.matched, match.suggestions), is_complete


async def _describe(hub: Hub, rule: Rule, viewer: Viewer) -> tuple[Match, bool]:
    (found,) = await _resolve(hub, [rule], viewer)
    match, targets = await _check(hub, rule, found, ()), _governed(found)
    warn_of_client_caches(hub, match, rule)
    stored = hub.registry.filtered.rules.for_repository(rule.repository).rules
    warn_of_broad_grant(match, rule, stored)
    if rule.kind == "allow" and not _decides_all(rule):
        _warn_of_allowlist(hub, match, rule, ())
    if len(targets) > PACKAGES_MAX and precedence.is_general(rule):
        return match, False  # the alphabetically first packages say nothing about a general rule
    if rule.kind == DESPITE_ADVISORY and 0 < len(targets) <= PACKAGES_MAX:
        known = [await _advisory_ids(hub, each) for each in targets]
        if not any(rule.value in each for each in known):
            match.warn(
                f"No known release of {rule.pattern} has the advisory {rule.value}. Check the ID"
            )
    overridden: list[str] = []
    exempted: dict[str, str] = {}
    for target in targets[:PACKAGES_MAX]:
        versions = await _selected_versions(hub, rule, target)
        blocked = await _blocked(hub, target, versions)
        effective = {each for each in versions if _has_effect(rule, blocked, each)}
        if rule.kind == DESPITE_ADVISORY:
            effective = await _select_unblocked(hub, rule, target, effective)
        for version in versions:
            if version in effective:
                match.matched.append(f"{target} {version}")
            elif _is_overridden(rule, blocked.get(version)):
                overridden.append(f"{target} {version}")
        if rule.kind == DESPITE_ADVISORY and versions:  # older releases often have other advisories
            newest = max(versions, key=_recency)
            if (left := blocked.get(newest)) and left.rule and left.rule.kind != "cooldown":
                match.warn(f"{target} {newest} is still blocked by {cite(left.rule.id, left.why)}")
        if rule.kind in ALLOWING and (allowed := set(versions) - blocked.keys()):
            exempted[target.name] = max(allowed, key=_recency)
    await asyncio.gather(
        *(
            blocked_dependencies.warn(hub, match, rule.repository, *each)
            for each in islice(exempted.items(), EXEMPTED_MAX)
        )
    )
    if overridden:
        outcome = "allows" if rule.kind == "deny" else "blocks"
        match.warn(f"Another rule takes precedence, and still {outcome} {abbreviate(overridden)}")
    is_complete = len(targets) <= PACKAGES_MAX and len(match.matched) <= MATCHED_MAX
    del match.matched[MATCHED_MAX:]
    return match, is_complete


async def review(hub: Hub, rules: Sequence[Rule]) -> list[Match]:
    """Return the warnings about each rule's name and versions. The rules need not be stored."""
    resolved = await _resolve(hub, rules, viewers.UNRESTRICTED) if rules else []
    return [
        await _check(hub, rule, found, rules) for rule, found in zip(rules, resolved, strict=True)
    ]


def is_probable_mistake(hub: Hub, rule: Rule, match: Match) -> bool:
    """Whether a rule misses a likely target. `deny acme_*` deliberately spares acme's packages."""
    if _decides_all(rule):
        return bool(match.warnings)
    if rule.repository == PUBLIC and rule.kind == "deny" and rule.pattern.endswith("*"):
        prefix = rule.pattern.rstrip("_*")
        if hub.upstreams.mirror(prefix) is None:
            return any(not each.startswith(f"{prefix}/") for each in match.suggestions)
    return bool(match.suggestions)


def warn_of_client_caches(hub: Hub, match: Match, rule: Rule) -> None:
    """Warn if mix recently fetched a registry from which the hub cannot omit a denied release."""
    mirror = hub.upstreams.mirror(rule.repository)
    if rule.kind == "deny" and mirror is not None and mirror.transparent_use.is_recent:
        route = "the transparent mirror" if mirror.is_public else f"/upstreams/{rule.repository}"
        match.warn(
            f"In the last week, mix used {route}, which still lists blocked releases. Those "
            "clients can install a cached copy. Move them to the standard setup "
            "on /setup, or delete their package caches and run `hexhub check mix.lock` in CI"
        )


def _warn_of_allowlist(hub: Hub, match: Match, rule: Rule, planned: Sequence[Rule]) -> None:
    """Warn if plain `allow` rules admit the packages, so that no automatic rule has an effect."""
    stored = hub.registry.filtered.rules.for_repository(rule.repository).rules
    rules = [each for each in (*stored, *planned) if each.repository == rule.repository]
    kinds = {each.kind for each in rules}
    # Beside a narrow allowlist, a plain grant for one version is a deliberate exception.
    broad = [
        each
        for each in rules
        if each.kind == "allow" and not (each.requirement and DESPITE_DENY in kinds)
    ]
    if broad and any(map(_decides_all, rules)) and not kinds.issubset(NAMED):
        match.warn(
            f"{_title(broad[0])} overrides every advisory, retirement, cooldown and license rule, "
            f"as does each plain `allow` rule. Replace them with `{DESPITE_DENY}` rules"
        )


def warn_of_broad_grant(match: Match, rule: Rule, others: Sequence[Rule]) -> None:
    """Warn if a narrow rule exempts more than it seems. It does not replace a plain one."""
    if rule.kind not in (*NARROW.values(), DESPITE_ADVISORY):
        return
    if precedence.is_general(rule) and not rule.requirement:  # the form's default
        match.warn(
            f"{_title(rule)} applies to every package. To exempt one, remove it and name that"
        )
    for each in others:
        is_same = each.pattern == rule.pattern and each.requirement in (None, rule.requirement)
        if each.kind == "allow" and is_same:
            match.warn(
                f"{_title(each)} still overrides all other kinds of rules, until you remove it"
            )


def _recency(version: str) -> tuple[object, ...]:
    return is_stable(version), sort_key(version)


def _decides_all(rule: Rule) -> bool:
    return rule.kind in ("allow", "deny") and precedence.is_general(rule) and not rule.requirement


async def _resolve(hub: Hub, rules: Sequence[Rule], viewer: Viewer) -> list[Resolution]:
    names = [(rule.repository, rule.pattern, _intent(rule)) for rule in rules]
    return await typed_packages.resolve_all(hub, viewer, names)


async def _known_versions(hub: Hub, target: Target) -> list[str]:
    return await typed_packages.versions_of(hub, viewers.UNRESTRICTED, target)


def _intent(rule: Rule) -> Intent:
    return Intent.EXACT if precedence.is_grant(rule) else Intent.SEARCH_OR_BLOCK


def _title(rule: Rule) -> str:
    return f"The rule '{display_name(rule.id)}' of {rule.repository}"


def _governed(found: Resolution) -> list[Target]:
    return [each for each in found.matched if each.is_mirrored or each.repository != PUBLIC]


def _needs_own_rule(hub: Hub, rule: Rule, namesake: Target, planned: Sequence[Rule]) -> bool:
    """Whether a package in another repository could have such a rule, and has none."""
    where = namesake.repository
    if where == PUBLIC or (namesake.is_mirrored and rule.kind != "deny"):
        return False
    own = [each for each in planned if each.repository == where]
    own += hub.registry.filtered.rules.for_repository(where).rules
    if precedence.is_grant(rule) and not own:
        return False
    return not any(
        each.kind == rule.kind
        and each.requirement in (None, rule.requirement)
        and fnmatch.fnmatchcase(namesake.name.lower(), each.pattern.lower())
        for each in own
    )


async def _check(hub: Hub, rule: Rule, found: Resolution, planned: Sequence[Rule]) -> Match:
    await asyncio.sleep(0)
    match, targets = Match(), _governed(found)
    if rule.kind not in NAMED or _decides_all(rule):  # once for a file, not for each grant
        _warn_of_allowlist(hub, match, rule, planned)
    if precedence.is_general(rule):
        return match
    if not found.matched:
        is_unknown = found.suggestions or not await _is_listed_upstream(hub, rule)
        if is_unknown and not _was_removed_upstream(hub, rule):
            match.warn(f"{_title(rule)} matches no known package", found.suggestions)
    elif not targets:
        match.suggestions.append(str(found.matched[0]))
        match.warn(
            f"{_title(rule)} does not apply to {found.matched[0]}, which is published on this hub. "
            "To stop its downloads, remove the release",
            found.suggestions,
        )
    else:
        target = targets[0]
        if (
            rule.requirement
            and len(targets) == 1
            and not await _selected_versions(hub, rule, target)
        ):
            versions = await _known_versions(hub, target)
            close = await asyncio.to_thread(suggest_versions, rule.requirement, versions)
            problem = "matches no known release"
            if target.is_mirrored and not versions:
                problem = f"applies to {target}, which is not cached, so the version is unconfirmed"
            match.warn(f"{_title(rule)} {problem}", [f"{target} {each}" for each in close])
        if rule.repository == PUBLIC and (
            missed := [
                each for each in found.suggestions if _needs_own_rule(hub, rule, each, planned)
            ]
        ):
            names = abbreviate([str(each) for each in targets])
            match.warn(f"{_title(rule)} applies only to {names}", missed)
    return match


def _was_removed_upstream(hub: Hub, rule: Rule) -> bool:
    """Whether a `deny` rule names a removed package. Malware often resembles another's name."""
    mirror = hub.upstreams.mirror(rule.repository)
    return bool(mirror and rule.kind == "deny" and mirror.facts.get(rule.pattern.lower()).removals)


async def _is_listed_upstream(hub: Hub, rule: Rule) -> bool:
    """Whether a pattern matches a package that is not cached yet."""
    mirror = hub.upstreams.mirror(rule.repository)
    names = await mirror.names.cached_names() if mirror and "*" in rule.pattern else None
    return bool(names and await asyncio.to_thread(fnmatch.filter, names, rule.pattern))


async def _selected_versions(hub: Hub, rule: Rule, target: Target) -> list[str]:
    versions = await _known_versions(hub, target)
    return await asyncio.to_thread(
        lambda: [each for each in versions if precedence.matches(rule, target.name, each)]
    )


async def _advisory_ids(hub: Hub, target: Target) -> set[str]:
    if (mirror := hub.upstreams.mirror(target.repository)) is not None:
        entry = (await mirror.releases.cached_package(target.name)).entry
        package = entry and mirror.verdicts.with_advisories(entry)
    else:
        package = await table_scans.read_in_thread(
            hub.store, registry.package, target.repository, target.name
        )
    advisories = package.advisories if package else ()
    return {normalize_id(id) for each in advisories for id in (each.id, *each.aliases)}


async def _blocked(hub: Hub, target: Target, versions: list[str]) -> Blocked:
    if (mirror := hub.upstreams.mirror(target.repository)) is None:
        return await hub.registry.filtered.blocked(target.repository, target.name)
    known = await mirror.releases.cached_package(target.name)
    found = await mirror.verdicts.of_package(known, download=False)
    blocked = {key: each for key, each in found.blocked.items() if found.blocks(key)}
    for version in set(versions) - known.releases.keys():  # cached, but removed upstream
        verdict = (await mirror.verdicts.of_release(known, version, download=False)).verdict
        if verdict.refused:
            blocked[version] = verdict
    return blocked


async def _select_unblocked(hub: Hub, rule: Rule, target: Target, allowed: set[str]) -> set[str]:
    """Return the allowed versions that would be blocked without this advisory exemption."""
    if rule.value not in await _advisory_ids(hub, target):
        return set()
    where, name = target.repository, target.name
    if (mirror := hub.upstreams.mirror(where)) is None:
        rules, now = hub.registry.filtered.rules.for_repository(where), hub.now()
        verdicts = await table_scans.read_in_thread(
            hub.store,
            lambda view: {
                each: hosted_verdicts.of_release(view, rules, where, name, each, now)
                for each in allowed
            },
        )
    else:
        known, verdicts = await mirror.releases.cached_package(name), {}
        for each in allowed:
            verdicts[each] = (await mirror.verdicts.of_release(known, each, download=False)).verdict
            await asyncio.sleep(0)
    return {each for each, found in verdicts.items() if found.rule and found.rule.id == rule.id}


def _has_effect(rule: Rule, blocked: Blocked, version: str) -> bool:
    if (verdict := blocked.get(version)) is None:
        return rule.kind in ALLOWING
    cause = verdict.rule
    return cause is not None and (cause.id == rule.id or cause.kind == rule.kind == "deny")


def _is_overridden(rule: Rule, verdict: Verdict | None) -> bool:
    """A narrow rule for a whole package is meant to leave the automatic rules in effect."""
    if rule.kind == "deny":  # an allowlist's grants are meant to override its general rule
        return verdict is None and not _decides_all(rule)
    if rule.kind in NARROW.values() and not rule.requirement:
        return bool(verdict and verdict.rule and verdict.rule.kind == "deny")
    return rule.kind in NAMED and rule.kind != DESPITE_ADVISORY
