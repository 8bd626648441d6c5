"""Publishes this member's settings, and follows those of the other members.

Rows are read from the local tables, so they apply without a quorum and for an unreachable voter.
This member's own values come from its configuration, so they apply before they are published.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Collection, Mapping
from contextlib import suppress
from typing import Protocol

import structlog

from cluster import Change, ClusterError, Member, Node
from hexhub.clock import Clock
from hexhub.domain.core.settings import RETAINED_ACCESS
from hexhub.domain.operations import member_settings, retained_access, setting_differences
from hexhub.domain.operations.member_settings import EffectiveValue, Published
from hexhub.formats.configuration.strictness import REQUIRED_GROUP
from hexhub.health import membership
from hexhub.runtime.task_runner import Task
from hexhub.schema import MemberSettings, Setting, empty_node

INTERVAL_S = 1.0
"""Bounds the delay after a membership change or a migration. A changed row applies immediately."""
FILES_INTERVAL_S = 10.0
PUBLISH_WAIT_S = 3.0
STARTUP_POLL_S = 0.05


class LocalSource(Protocol):
    """This node's configuration, as a row."""

    row: MemberSettings

    async def read_files(self) -> None:
        """Update the digests of files in `row`."""


class ClusterSettings:
    """One node's view of all members' settings."""

    def __init__(self, node: Node, local: LocalSource, clock: Clock) -> None:
        self._node = node
        self._local = local
        self._clock = clock
        self._apply: Callable[[Mapping[str, EffectiveValue]], None] = lambda inherited: None
        self._files_read_at: float | None = None
        self._publishing = asyncio.Lock()
        self._stored, self._retained = self._read_rows()
        self._followed: Published | None = None
        self.inherited: dict[str, EffectiveValue] = {}
        """The values that this node currently takes from the voters."""
        self.is_group_disputed = False
        """Whether this node would inherit a required group, but the voters name different ones."""
        node.store.subscribe(self._on_change)

    @property
    def member(self) -> str:
        """This member's name."""
        return self._local.row.member

    def configure(
        self, local: LocalSource, apply: Callable[[Mapping[str, EffectiveValue]], None]
    ) -> None:
        """Use a new configuration. `apply` receives the inherited values, now and on each change."""
        self._local = local
        self._apply = apply
        self._files_read_at = None
        self._update_inherited()
        apply(self.inherited)

    def members(self) -> dict[str, Member]:
        """The current members, by the names of their rows."""
        own, *others = self._node.members()
        return {each.name: each for each in others} | {self.member: own}

    def published(self) -> Published:
        """The known settings of the current members."""
        members = self.members()
        rows = {name: row for name, row in self._stored.items() if name in members}
        return Published(
            rows=rows | {self.member: self._local.row},
            voters=frozenset(name for name, each in members.items() if not each.replica),
            retained=self._retained,
        )

    def differences(self) -> list[setting_differences.Difference]:
        """Compare the members. An unreachable replica is omitted: it may have been scaled down."""
        names = [
            name for name, each in self.members().items() if each.reachable or not each.replica
        ]
        return setting_differences.compare(self.published(), names)

    def longest_retention(self, members: Collection[str]) -> int:
        """The highest HEXHUB_BACKUP_KEEP of the voters among these members; 0 without any."""
        published = self.published()
        return member_settings.longest_retention(published, published.voters.intersection(members))

    def task(self) -> Task:
        """Return the task that publishes this member's row and follows the membership."""
        return Task("member_settings", self._synchronize, INTERVAL_S, while_inactive=True)

    async def try_publish(self) -> None:
        """Publish now. A start or a reload must not depend on a quorum, so the task retries."""
        with suppress(ClusterError, TimeoutError):
            async with asyncio.timeout(PUBLISH_WAIT_S):
                await self._synchronize()

    async def exchange_at_startup(self) -> None:
        """Publish, and wait for the voters' first rows. A voter that fails only delays the start."""
        wait_s = self._clock.timings.voter_settings_wait_s
        # The others wait for the founder's row, so they then know every founding voter too.
        with suppress(TimeoutError):
            async with asyncio.timeout(wait_s / 2):
                while self._awaits_founding_voters():  # noqa: ASYNC110  a join has no event
                    await asyncio.sleep(STARTUP_POLL_S)
        await self.try_publish()
        with suppress(TimeoutError):
            async with asyncio.timeout(wait_s):
                while self._unpublished_voters():
                    await asyncio.sleep(STARTUP_POLL_S)
                    await self.try_publish()  # those voters may be waiting for this one
        self._follow_voters()
        if voters := self._unpublished_voters():
            structlog.get_logger().warning("starting without some voters' settings", voters=voters)

    def _awaits_founding_voters(self) -> bool:
        """A new cluster starts with one voter, which the other expected nodes then join."""
        node = self._node
        if self._stored or not (node.settings.clustering and node.leading):
            return False
        with node.store.view() as view:
            return len(node.voters()) < node.settings.expect and empty_node.may_join_automatically(
                view
            )

    def _unpublished_voters(self) -> list[str]:
        published = self.published()
        if not membership.is_member(self._node):
            return []
        return sorted(published.voters - published.rows.keys())

    async def _synchronize(self) -> None:
        self._follow_voters()
        node = self._node
        async with self._publishing:  # an earlier row must not overwrite a later one
            local = self._local
            if self._are_files_due():
                self._files_read_at = self._clock.monotonic()
                await local.read_files()
            # Only the leader is certain to know a member that has just joined.
            departed = self._stored.keys() - self.members().keys() if node.leading else set()
            row = self._local.row
            is_due = departed or self._stored.get(self.member) != row
            if not (membership.is_member(node) and node.status().quorum):
                return
            if is_due and node.clustered:
                await node.store.transact(member_settings.publish, row, departed)
            await self._update_retained(row)

    async def _update_retained(self, row: MemberSettings) -> None:
        published = self.published()
        if self.member not in published.voters:
            return
        if retained_access.derive(self._retained, row, published.voter_rows) != self._retained:
            others = published.voters - {self.member}
            await self._node.store.transact(retained_access.update, row, others)

    def _are_files_due(self) -> bool:
        if self._files_read_at is None:
            return True
        has_peers = len(self._node.members()) > 1
        return has_peers and self._clock.monotonic() >= self._files_read_at + FILES_INTERVAL_S

    def _read_rows(self) -> tuple[dict[str, MemberSettings], retained_access.Retained]:
        with self._node.store.view() as view:
            return member_settings.read_rows(view), retained_access.read(view)

    def _on_change(self, change: Change) -> None:
        if self._node.closed:
            return
        if change.keys is None or any(
            record is MemberSettings or (record, key) == (Setting, (RETAINED_ACCESS,))
            for record, key in change.keys
        ):
            self._stored, self._retained = self._read_rows()
            self._follow_voters()

    def _follow_voters(self) -> None:
        if self._update_inherited():
            self._apply(self.inherited)

    def _update_inherited(self) -> bool:
        """Return whether the inherited values have changed."""
        published = self.published()
        if published == self._followed:
            return False
        self._followed = published
        before = self.inherited
        was_disputed = self.is_group_disputed
        effective = member_settings.derive_effective(published, self.member)
        self.inherited = {name: each for name, each in effective.items() if each.inherited_from}
        self.is_group_disputed = effective[REQUIRED_GROUP].is_disputed
        log = structlog.get_logger()
        for name, value in self.inherited.items():
            if before.get(name) != value:
                voters = value.inherited_from
                log.info("setting is inherited", setting=name, value=value.text, voters=voters)
        for name in before.keys() - self.inherited.keys():
            # In a rollout, each member inherits the new value until it has its own.
            text = effective[name].text
            report = log.info if text == before[name].text else log.warning
            report("setting is no longer inherited", setting=name, value=text)
        return self.inherited != before or self.is_group_disputed != was_disputed
