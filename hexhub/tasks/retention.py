"""Takes old releases away once a week, as the rules of their repository or package say."""

from __future__ import annotations

import asyncio
from collections import defaultdict
from collections.abc import Callable, Collection, Mapping
from datetime import datetime
from typing import TYPE_CHECKING, TypeAlias

import structlog

from hexhub.derived import table_scans
from hexhub.domain import retention
from hexhub.schema import Package, Release, Retention
from hexhub.task_runner import Batch, Task

if TYPE_CHECKING:
    from cluster import Store

LOOK_EVERY_S = 3600.0

Gone: TypeAlias = dict[str, list[str]]
"""Versions by package."""


async def wanted(store: Store, repository: str) -> Mapping[str, Collection[str]]:
    """What other packages of the hub ask of those in a repository: requirements by package."""
    found: defaultdict[str, set[str]] = defaultdict(set)
    async for rows in table_scans.rows(store, Release):
        for release in rows:
            for each in release.requirements:
                own = (each.repository, each.package) == (release.repository, release.package)
                if each.repository == repository and not own:
                    found[each.package].add(each.requirement)
    return found


def _packages(store: Store, row: Retention) -> list[str]:
    """The packages that these rules are about: not those with rules of their own."""
    if row.package:
        return [row.package]
    with store.view() as view:
        own = {each.package for each in view.scan(Retention, row.repository)}
        return [each.name for each in view.scan(Package, row.repository) if each.name not in own]


async def preview(store: Store, row: Retention, now: datetime) -> Gone:
    """What would go now."""
    asked, found = await wanted(store, row.repository), {}
    for package in _packages(store, row):
        with store.view() as view:
            going = [
                each.version
                for each in retention.going(view, row, package, asked.get(package, ()), now)
            ]
        if going:
            found[package] = going
        await asyncio.sleep(0)  # others get their turn
    return found


async def apply(store: Store, row: Retention, now: datetime) -> Gone:
    """Take away what the rules say, and tell whose releases went."""
    asked, gone = await wanted(store, row.repository), {}
    for package in await preview(store, row, now):
        versions = await store.transact(retention.expire, row, package, asked.get(package, ()), now)
        if versions:
            gone[package] = versions
    await store.transact(retention.ran, row, gone, now)
    return gone


def task(store: Store, now: Callable[[], datetime]) -> Task:
    """Apply the retention policies that are due."""

    async def step() -> None:
        with store.view() as view:
            due = [row for row in view.scan(Retention) if retention.due(row, now())]
        with Batch() as batch:
            for row in due:
                with batch.item(f"{row.repository}/{row.package}"):
                    expired = await apply(store, row, now())
                    structlog.get_logger().info(
                        "retention policy applied",
                        repository=row.repository,
                        releases=sum(map(len, expired.values())),
                    )

    return Task("retention", step, LOOK_EVERY_S, leader_only=True)
