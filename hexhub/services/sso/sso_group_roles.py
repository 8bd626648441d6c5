"""Synchronizes accounts with SSO and SCIM after a user's groups or a mapping change."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from datetime import datetime, timedelta
from typing import TYPE_CHECKING

from hexhub.derived import table_scans
from hexhub.domain.accounts import address_matches
from hexhub.domain.sso import group_roles, identities, issuer_moves, missing_groups, providers, scim
from hexhub.domain.sso.group_roles import OIDC
from hexhub.domain.sso.groups_claim import Groups
from hexhub.runtime.task_runner import Task
from hexhub.schema import GroupMapping, Identity, Organization, ScimUser, UserGroups
from hexhub.services.limits.sso_failures import Failures

if TYPE_CHECKING:
    from cluster import Store
    from hexhub.services.oidc.sso_client import Provider, ProviderSettings, ProviderUser

EVERY_S = 600.0
FIRST_RUN_S = 10.0
BATCH_SIZE = 50
"""Users per transaction and per view."""
NEXT = timedelta(microseconds=1)
"""Each transaction gets its own timestamp, because audit records are numbered per timestamp."""
BATCH_LENGTH_MAX = 100_000
"""Total length of group names per transaction, to stay below the transaction size limit."""


async def apply(
    store: Store, username: str, groups: Collection[str], source: str, now: datetime
) -> list[str]:
    """Update a user's roles from SSO groups. Return the organizations that had no free seat."""
    full = await apply_to_each(store, {username: groups}, source, now)
    return full.get(username, [])


async def apply_to_each(
    store: Store, people: Mapping[str, Collection[str]], source: str, now: datetime
) -> dict[str, list[str]]:
    """Update several users' roles from their SSO groups, writing only changes.

    Returns, for each user, the organizations that were too full to join.
    """
    full: dict[str, list[str]] = {}
    for some in _batches(people, lambda name: sum(map(len, people[name]))):
        with store.view() as view:
            given_by = group_roles.mappings_by_group(view)
            late = {
                name: people[name]
                for name in some
                if group_roles.would_change(view, name, people[name], source, given_by)
            }
        if late:
            full |= await store.transact(group_roles.apply_to_each, late, source, now)
            now += NEXT
        await asyncio.sleep(0)
    return full


async def resolve_missing_groups(
    store: Store,
    settings: ProviderSettings,
    person: ProviderUser,
    now: datetime,
    *,
    is_refresh: bool,
) -> ProviderUser:
    """Record that the provider sends the groups claim, or decide what its absence means."""
    sighting = missing_groups.Sighting(settings.issuer, settings.groups_claim, is_refresh)
    with store.view() as view:
        if person.groups.is_missing:
            identity = identities.find(view, person.issuer, person.subject)
            username, mode = identity.username if identity else None, settings.missing_groups
            groups = missing_groups.resolve(view, mode, sighting, username, person.groups, now)
            return replace(person, groups=groups)
        is_new = person.groups.names is not None and not missing_groups.is_recorded(view, sighting)
    if is_new:
        await store.transact(missing_groups.record, sighting)
    return person


async def apply_sso_groups(
    store: Store, failures: Failures, username: str, groups: Groups, now: datetime
) -> None:
    """Apply the groups reported by the SSO provider, and record any problems.

    If the provider did not report groups, the user's memberships are unchanged.
    """
    if groups.names is None:
        with store.view() as view:
            known_otherwise = bool(group_roles.scim_groups(view, username))
        if groups.why and not known_otherwise:
            event = "SSO groups are unavailable; memberships are unchanged"
            failures.record(groups.why, now, username, event=event)
        return
    for organization in await apply(store, username, groups.names, OIDC, now):
        cause = f"{organization} has no seat left for a member of a mapped group"
        failures.record(cause, now, username, event="SSO group membership not granted")


async def apply_to_all(store: Store, now: datetime) -> int:
    """Reapply the current mappings to all users. Returns the number of users changed."""
    changed = 0
    async for rows in table_scans.rows(store, UserGroups, pause_s=0):
        count, now = await _sync(store, dict.fromkeys(row.username for row in rows), now)
        changed += count
    return changed


async def apply_removal(store: Store, removed: Sequence[GroupMapping], now: datetime) -> int:
    """Update the users who had a role through removed mappings. Returns the number changed."""
    with store.view() as view:
        found = [view.get(Organization, row.organization) for row in removed]
    if any(row is not None and row.seats is not None for row in found):
        return await apply_to_all(store, now)  # other users may be waiting for the freed seats
    usernames = await table_scans.read_in_thread(store, group_roles.holders, removed)
    return (await _sync(store, usernames, now))[0]


async def _sync(store: Store, usernames: Iterable[str], now: datetime) -> tuple[int, datetime]:
    """Update outdated roles. Returns the number of users changed, and the next timestamp."""
    changed = 0
    for some in _batches(usernames):
        with store.view() as view:
            given_by = group_roles.mappings_by_group(view)
            late = [name for name in some if group_roles.is_outdated(view, name, given_by)]
        while late:
            done, count = await store.transact_in_thread(group_roles.sync_users, late, now)
            late, changed, now = late[done:], changed + count, now + NEXT
        await asyncio.sleep(0)
    return changed, now


def _batches(names: Iterable[str], length: Callable[[str], int] = len) -> Iterator[list[str]]:
    """Split names into transaction-sized batches. `length` returns the size of each."""
    some: list[str] = []
    left = BATCH_LENGTH_MAX
    for name in names:
        left -= length(name)
        if some and (left < 0 or len(some) == BATCH_SIZE):
            yield some
            some, left = [], BATCH_LENGTH_MAX - length(name)
        some.append(name)
    if some:
        yield some


async def register_issuers(store: Store, issuer: str) -> None:
    """Record the issuer URLs of the accounts that a release before 0.5.0 has matched."""
    used: set[str] = set()
    async for linked in table_scans.rows(store, Identity, pause_s=0):
        used.update(row.issuer for row in linked)
    async for users in table_scans.rows(store, ScimUser, pause_s=0):
        with store.view() as view:
            if issuer in used or any(scim.account_of(view, issuer, row) for row in users):
                used.add(issuer)
                break
    with store.view() as view:
        new = providers.unknown(view, used)
    if new:
        await store.transact(providers.register, *new)


async def apply_move(store: Store, issuer: str, required_group: str | None, now: datetime) -> None:
    """Apply the directory's state to the accounts of earlier issuer URLs."""
    steps = await table_scans.read_in_thread(store, issuer_moves.plan, issuer)
    while steps:
        done = await store.transact(issuer_moves.apply, steps[:BATCH_SIZE], required_group, now)
        steps, now = steps[done:], now + NEXT


async def _sync_addresses(store: Store, issuer: str, now: datetime) -> None:
    """Apply addresses that another account held, or that a release before 0.5.0 ignored."""
    async for rows in table_scans.rows(store, ScimUser, pause_s=0):
        with store.view() as view:
            late = [row.id for row in rows if scim.has_outdated_address(view, issuer, row)]
        while late:
            done = await store.transact_in_thread(scim.sync_addresses, issuer, late, now)
            late, now = late[done:], now + NEXT


async def record_address_matches(store: Store, issuer: str, now: datetime) -> None:
    """Record the matches that an earlier release, or a conflict that has ended, left open."""
    async for rows in table_scans.rows(store, ScimUser, pause_s=0):
        with store.view() as view:
            free = [row for row in rows if address_matches.account_of(view, row) is None]
            ids = [row.id for row in rows if scim.needs_migration(view, issuer, row)]
            holders = filter(None, (scim.holder_of(view, row) for row in free))
            names = [
                each.username for each in holders if address_matches.find_new_match(view, each)
            ]
        while ids:
            del ids[: await store.transact_in_thread(scim.migrate_suspensions, issuer, ids, now)]
            now += NEXT
        while names:
            del names[: await store.transact_in_thread(address_matches.record_batch, names)]


def task(store: Store, provider: Provider, now: Callable[[], datetime]) -> Task:
    """Return the task that reconciles accounts, in case an update was interrupted or blocked."""

    async def step() -> None:
        if provider.settings is not None:
            issuer = provider.settings.issuer
            await register_issuers(store, issuer)
            await _sync_addresses(store, issuer, now())
            await record_address_matches(store, issuer, now())
        await apply_to_all(store, now())
        while await store.transact_in_thread(group_roles.purge_former_members, now()):
            pass

    return Task("group_roles", step, EVERY_S, initial_delay_s=FIRST_RUN_S, leader_only=True)
