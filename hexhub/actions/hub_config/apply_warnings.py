"""Warns about the changes of an apply that probably miss their target."""

from __future__ import annotations

import asyncio
from collections import defaultdict
from collections.abc import Iterable
from dataclasses import replace
from datetime import datetime

from cluster import View
from hexhub.actions.accounts import sso_requirement
from hexhub.actions.rules import rule_effects
from hexhub.derived import table_scans
from hexhub.domain.accounts import managed_members, memberships, viewers
from hexhub.domain.catalog.typed_packages import SPELLING_SEARCHES_MAX, Intent, PackageResolver
from hexhub.domain.core import name_patterns
from hexhub.domain.core.typed_names import Match, similar
from hexhub.domain.hub_config import member_entries
from hexhub.domain.hub_config.config_items import SSO_EXEMPTION, SSO_REQUIREMENT, Name
from hexhub.domain.hub_config.steps import Change
from hexhub.domain.rules import release_rules
from hexhub.domain.sso import requirement
from hexhub.formats.configuration import group_advice
from hexhub.hub import Hub
from hexhub.schema import GroupRole, Rule, User


async def add_warnings(
    hub: Hub, changes: list[Change], members: Iterable[Name], now: datetime
) -> None:
    """Add the warnings to their changes. `members` are the file's entries, as written."""
    added = {at: each for at, each in enumerate(changes) if each.kind == "rule" and each.after}
    rules = await asyncio.to_thread(
        lambda: [release_rules.parse_rule(each.after, now, each.name[0]) for each in added.values()]
    )
    found = dict(zip(added, await rule_effects.review(hub, rules), strict=True))
    pairs = list(zip(found.values(), rules, strict=True))
    if pairs:
        await table_scans.read_in_thread(hub.store, _review_grants, changes, pairs)
    denials = {rule.repository: (match, rule) for match, rule in pairs if rule.kind == "deny"}
    for match, rule in denials.values():  # once for each repository
        rule_effects.warn_of_client_caches(hub, match, rule)
    found |= await table_scans.read_in_thread(hub.store, _review_packages, changes)
    unproven = () if hub.confirm_addresses else members
    found |= await table_scans.read_in_thread(hub.store, _review_members, changes, unproven)
    found |= await table_scans.read_in_thread(hub.store, _review_sso, hub, changes)
    for at, match in found.items():
        changes[at] = replace(
            changes[at], suggestions=tuple(match.suggestions), warnings=tuple(match.warnings)
        )


def _review_grants(view: View, changes: list[Change], added: list[tuple[Match, Rule]]) -> None:
    """Compare with the rules after the apply, which a plan has not stored."""
    changed = {each.name for each in changes if each.kind == "rule"}
    retained = (
        row for row in release_rules.list_all(view) if (row.repository, row.id) not in changed
    )
    by_pattern = defaultdict(list)
    for rule in (*retained, *(rule for _, rule in added)):
        by_pattern[rule.repository, rule.pattern].append(rule)
    for match, rule in added:
        rule_effects.warn_of_broad_grant(match, rule, by_pattern[rule.repository, rule.pattern])


def _review_packages(view: View, changes: list[Change]) -> dict[int, Match]:
    """A protection may precede a first release, so an unknown package is not an error."""
    positions = {
        each.name[:2]: at
        for at, each in enumerate(changes)
        if each.sign != "-"
        and each.kind.startswith(("package ", "publisher"))
        and not name_patterns.is_pattern(each.name[1])
    }
    if not positions:
        return {}
    found: dict[int, Match] = defaultdict(Match)
    resolver = PackageResolver(view, viewers.UNRESTRICTED, {})
    for (repository, name), at in positions.items():
        known = resolver.resolve(repository, name, Intent.EXACT)
        if not known.matched:
            problem = f"{repository}/{name} is not published, so its settings have no effect yet"
            found[at].warn(problem, known.suggestions)
    return found


def _review_sso(view: View, hub: Hub, changes: list[Change]) -> dict[int, Match]:
    found: dict[int, Match] = defaultdict(Match)
    for at, change in enumerate(changes):
        if change.sign == "-":
            continue
        if change.kind == SSO_EXEMPTION and view.get(User, *change.name) is None:
            found[at].warn(f"{change.name[0]} has no account, so the exemption has no effect yet")
        elif change.kind == SSO_REQUIREMENT and (
            problem := sso_requirement.find_problem(hub, requirement.parse(change.after))
        ):
            found[at].warn(problem)
    return found


def _review_members(
    view: View, changes: list[Change], unproven: Iterable[Name]
) -> dict[int, Match]:
    found: dict[int, Match] = defaultdict(Match)
    addresses = {
        managed_members.resolve(view, each): each[1] for each in unproven if "@" in each[1]
    }
    pending: dict[int, str] = {}
    for at, change in enumerate(changes):
        if change.kind != managed_members.KIND:
            continue
        where, who = change.name
        user, group = view.get(User, who), view.get(GroupRole, where, who)
        address = addresses.get(change.name, "").lower()
        if group and change.sign == "-":
            found[at].warnings.append(group_advice.still_member(who, where))
        elif group and _outranks(group.role, change.after):
            found[at].warnings.append(group_advice.still_has_role(who, group.role))
        elif change.sign == "-":
            continue
        elif user is None:
            pending[at] = who
        elif address and not member_entries.is_first_address(view, user, address):
            found[at].warn(
                f"{address} was added to the account {who} later, and this hub sends no "
                f"verification email. Check that {who} is the intended member"
            )
    usernames = [user.username for user in view.scan(User)] if pending else []
    for at, who in list(pending.items())[:SPELLING_SEARCHES_MAX]:
        if close := similar(who, usernames):
            found[at].warn(f"{who} has no account, so the role is pending", close)
    return found


def _outranks(role: str, other: str) -> bool:
    return other in memberships.ROLES and memberships.highest(role, other) != other
