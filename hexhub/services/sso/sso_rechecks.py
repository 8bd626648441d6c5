"""Periodically asks the SSO provider whether it still recognizes each linked user."""

from __future__ import annotations

import asyncio
import secrets
from collections.abc import AsyncIterator, Callable, Iterable
from datetime import datetime, timedelta
from typing import TYPE_CHECKING

import structlog

from hexhub.derived import table_scans
from hexhub.domain.accounts import suspension
from hexhub.domain.core import encryption
from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.core.suspension_state import PROVIDER
from hexhub.domain.operations.secret_rotation import REFRESH_TOKEN
from hexhub.domain.sso import (
    group_roles,
    identities,
    managed_accounts,
    providers,
    rechecks,
    removed_groups,
    scim,
)
from hexhub.domain.sso.groups_claim import Groups
from hexhub.formats.crypto import sealed
from hexhub.health.member_health import Watch, unwatched
from hexhub.runtime.task_runner import Batch
from hexhub.schema import Identity
from hexhub.services.oidc.openid import BadToken, IssuerUnavailable
from hexhub.services.oidc.sso_client import (
    InvalidGrant,
    Provider,
    ProviderSettings,
    RequestRejected,
    SignInError,
)
from hexhub.services.sso import sso_group_roles

if TYPE_CHECKING:
    from cluster import Store, Transaction

EVERY_S = 60.0
USERS_PER_ROUND = 500
CONSECUTIVE_FAILURES_MAX = 10
"""Ends a round early, to spare a failing provider. The next round starts with the other users."""
NOT_IN_GROUP = "the user is not in the group that HEXHUB_OIDC_REQUIRED_GROUP names"


def encrypt_token(store: Store, root: bytes, token: str) -> bytes:
    """Encrypt a refresh token for storage."""
    nonce = secrets.token_bytes(sealed.NONCE_SIZE)
    return sealed.wrap(root, REFRESH_TOKEN, token.encode(), nonce, store.schema_number)


async def _identities(store: Store, issuer: str) -> AsyncIterator[Identity]:
    with store.view() as view:
        urls = providers.urls(view, issuer)
    async for rows in table_scans.rows(store, Identity, pause_s=0):
        for row in rows:
            if row.issuer in urls:
                yield row


def _cause(error: Exception) -> str:
    return error.cause if isinstance(error, SignInError) else str(error)


async def check_due_users(
    store: Store,
    provider: Provider,
    root: bytes,
    now: datetime,
    is_assigned: Callable[[], bool] = lambda: True,
    watch: Watch = unwatched,
) -> None:
    """Re-check the users who are due, longest waiting first. An error affects only its user."""
    settings = provider.settings
    if settings is None or not settings.recheck:
        return
    due: list[tuple[Identity, str]] = []
    last_success: datetime | None = None
    async for row in _identities(store, settings.issuer):
        if confirmed := rechecks.last_confirmed(row):
            last_success = max(last_success or confirmed, confirmed)
        if rechecks.is_due(row, settings.recheck, now):
            with store.view() as view:
                if rechecks.awaits_takeover(view, row, now):
                    continue
            # A token that cannot be decrypted says nothing about its user; `sso_status` lists it.
            if plain := encryption.decrypt(root, REFRESH_TOKEN, row.refresh_token or b""):
                due.append((row, plain.decode()))
            await asyncio.sleep(0)
    due.sort(key=lambda item: rechecks.last_attempt(item[0]))
    failures = 0
    with Batch() as batch:
        for row, token in due[:USERS_PER_ROUND]:
            with store.view() as view:
                if failures >= CONSECUTIVE_FAILURES_MAX or not encryption.is_current(view, root):
                    return
            if not is_assigned():
                return
            store.require_writable()  # or the token would be spent, and its successor lost
            with batch.item(row.username), watch() as suspect:
                try:
                    await _check_user(store, provider, settings, row, token, root, now)
                    failures, last_success = 0, now
                except InvalidGrant:
                    failures = 0
                    await store.transact(
                        rechecks.reject_token, row, settings.name, settings.grace, now
                    )
                except (IssuerUnavailable, SignInError, BadToken) as error:
                    suspect()
                    failures += not isinstance(error, RequestRejected)
                    provider.failures.record(
                        _cause(error), now, row.username, event="SSO re-check failed"
                    )
                    if await store.transact(
                        rechecks.record_failure, row, _cause(error), last_success, now
                    ):
                        await store.transact(
                            rechecks.lapse, row, settings.name, settings.grace, now
                        )


async def _check_user(
    store: Store,
    provider: Provider,
    settings: ProviderSettings,
    row: Identity,
    token: str,
    root: bytes,
    now: datetime,
) -> None:
    """Confirm one user, and update the user's SCIM claim and groups."""
    renewed = await provider.refresh(token)
    if renewed.refresh_token != token:  # Store it before anything can fail: the old one is spent.
        encrypted = encrypt_token(store, root, renewed.refresh_token)
        await store.transact(rechecks.replace_token, row, root, encrypted)
    with store.view() as view:
        ask_groups = group_roles.in_use(view)
    person = await provider.confirm(renewed, row.subject, ask_groups=ask_groups)
    person = await sso_group_roles.resolve_missing_groups(
        store, settings, person, now, is_refresh=True
    )

    def confirm(tx: Transaction) -> bool:
        current = rechecks.confirm(tx, row, now)
        if current:
            scim.record_claim(tx, settings.issuer, person.directory_id, row.username, now)
            managed_accounts.record_sso_address(
                tx, OPERATOR, row.username, person.address, now, verified=person.address_verified
            )
            if person.groups.names is not None:
                removed_groups.expire(tx, row.username, now, keep=set(person.groups.names))
        return current

    if not await store.transact(confirm):
        return
    with store.view() as view:
        scim_groups = group_roles.scim_groups(view, row.username)
        claimed = removed_groups.exclude_from(view, row.username, person.groups.names or ())
    if person.groups.names is not None and not settings.allows_groups(Groups(claimed), scim_groups):
        event = "user is not in the required group"
        provider.failures.record(NOT_IN_GROUP, now, row.username, event=event)
        await exclude(store, settings, row, person.groups, now)
    await sso_group_roles.apply_sso_groups(
        store, provider.failures, row.username, person.groups, now
    )


async def exclude(
    store: Store, settings: ProviderSettings, row: Identity, groups: Groups, now: datetime
) -> None:
    """Suspend a user outside the required group. Call before the user's groups are updated.

    A former member is suspended immediately. Other users get the grace period, because a new or
    misspelled setting, or a deleted mapper, would otherwise suspend everyone.
    """
    with store.view() as view:
        was_member = settings.required_group in group_roles.groups_of_user(view, row.username)
    grace = timedelta() if was_member and not groups.is_missing else settings.grace
    await store.transact(
        rechecks.exclude, row, settings.name, grace, now, lacks_claim=groups.is_missing
    )


async def exclude_removed_members(
    store: Store, settings: ProviderSettings, usernames: Iterable[str], now: datetime
) -> None:
    """Suspend users whom SCIM removed from the required group, unless they are still in it."""

    def exclude_member(tx: Transaction, username: str) -> None:
        if settings.required_group in group_roles.groups_of_user(tx, username):
            return
        if row := identities.of_user(tx, username):
            rechecks.lapse(tx, row, settings.name, timedelta(), now)
        suspension.add(tx, OPERATOR, username, PROVIDER, now)

    for username in usernames:
        await store.transact(exclude_member, username)


async def suspend_overdue(
    store: Store, provider: Provider, now: datetime, watch: Watch = unwatched
) -> None:
    """Suspend users whose grace period has expired, unless an outage keeps them from signing in."""
    settings = provider.settings
    if settings is None or not settings.recheck:
        return
    overdue, responding = [], False
    async for row in _identities(store, settings.issuer):
        responding = responding or now in (row.checked_at, row.lapsed_at)
        if rechecks.is_overdue(row, settings.grace, now):
            with store.view() as view:
                overdue += [] if rechecks.is_spared(view, row) else [row]
    if overdue and not responding:
        with watch() as suspect:
            try:
                await provider.check()
            except (IssuerUnavailable, SignInError) as error:
                suspect()
                event = "SSO provider is unavailable; suspensions are postponed"
                provider.failures.record(_cause(error), now, event=event)
                return
    with Batch() as batch:
        for row in overdue:
            with batch.item(row.username):
                await store.transact(rechecks.suspend, row, now)
                structlog.get_logger().warning(
                    "account suspended by SSO re-check", username=row.username
                )


async def run_once(
    store: Store,
    provider: Provider,
    root: bytes,
    now: datetime,
    is_assigned: Callable[[], bool] = lambda: True,
    watch: Watch = unwatched,
) -> None:
    """Recheck due users and suspend overdue ones. One voter only: tokens are single-use."""
    with store.view() as view:
        if not encryption.is_current(view, root):
            return  # Until the restart, no token can be stored and no user can sign in again.
    with Batch() as batch:
        with batch.item("re-checks"):
            await check_due_users(store, provider, root, now, is_assigned, watch)
        await suspend_overdue(store, provider, now, watch)
