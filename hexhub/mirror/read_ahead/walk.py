"""Follows the dependencies of the releases that a resolver would select."""

from __future__ import annotations

import asyncio
from collections.abc import Iterable, MutableMapping
from datetime import datetime

from msgspec.structs import replace

from hexhub.formats.repository.resource_path import entry_path
from hexhub.mirror.read_ahead.steps import Outcome, Result, Step, Steps

STEPS_MAX = 2000
"""A Phoenix application needs about 300."""
FALLBACKS_MAX = 5


class Walk:
    """With `only_new`, it skips the dependencies that a client or another walk has reached.

    The walks of one run share `results`, because most packages have dependencies in common.
    """

    def __init__(
        self,
        steps: Steps,
        results: MutableMapping[Step, Result],
        *,
        with_tarballs: bool,
        only_new: bool = False,
    ) -> None:
        self._steps = steps
        self._results = results
        self._with_tarballs = with_tarballs
        self._only_new = only_new
        self._seen: set[Step] = set()
        self._dependencies: dict[Step, tuple[Step, ...]] = {}
        self._unsatisfiable: set[Step] = set()
        self.selected: dict[str, bytes | None] = {}
        """The paths of all selected files, with the checksums of the entries."""
        self.is_postponed = False
        self.deadlines: set[datetime] = set()
        self.failures: dict[str, Result] = {}
        """The downloads that failed, by path."""

    async def run(self, package: str, requirements: Iterable[str]) -> None:
        """Cache the best release for each requirement, and its dependencies."""
        pending = [Step(package, each) for each in requirements]
        while pending and len(self._seen) < STEPS_MAX:
            self._seen.update(pending)
            async with asyncio.TaskGroup() as group:
                for step in pending:
                    group.create_task(self._visit(group, step, is_root=True))
            pending = [] if self._only_new else self._fallbacks()

    def _fallbacks(self) -> list[Step]:
        """A resolver tries the next release if a required dependency has no allowed version."""
        rejected = (
            replace(step, skipped=step.skipped + 1)
            for step, needs in self._dependencies.items()
            if step.skipped < FALLBACKS_MAX and not self._unsatisfiable.isdisjoint(needs)
        )
        return [each for each in rejected if each not in self._seen]

    async def _visit(self, group: asyncio.TaskGroup, step: Step, *, is_root: bool = False) -> None:
        result = await self._run(step)
        if self._only_new and not (is_root or result.is_new):
            return
        self.selected.setdefault(entry_path(step.package), result.checksum)
        self._dependencies[step] = result.dependencies
        if step.requirement and result.outcome is Outcome.DONE and result.tarball is None:
            self._unsatisfiable.add(replace(step, skipped=0))
        for each in result.dependencies:
            is_reached = self._only_new and self._steps.is_known(each.package)
            if not is_reached and each not in self._seen and len(self._seen) < STEPS_MAX:
                self._seen.add(each)
                group.create_task(self._visit(group, each))
        if self._only_new and is_root:
            return  # the client is about to request this tarball, and knows the version
        if self._with_tarballs and result.tarball and result.tarball not in self.selected:
            self.selected[result.tarball] = None
            if not self._steps.is_cached(result.tarball, result.tarball_checksum):
                await self._run(replace(step, with_tarball=True))

    async def _run(self, step: Step) -> Result:
        if (result := self._results.get(step)) is None:
            result = self._results[step] = await self._steps.run(step)
        self.is_postponed |= result.outcome is Outcome.POSTPONED
        if result.until is not None:
            self.deadlines.add(result.until)
        if result.error:
            self.failures[result.tarball or entry_path(step.package)] = result
        return result
