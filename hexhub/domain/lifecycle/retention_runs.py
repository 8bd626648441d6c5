"""One run of a retention policy, as a batched operation."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from datetime import datetime
from typing import TypeAlias

from msgspec.structs import replace

from cluster import Transaction, View
from hexhub.domain.core.audit import Origin
from hexhub.domain.lifecycle import retention
from hexhub.domain.operations import batches, locks
from hexhub.schema import Retention

LISTED_MAX = 20
"""Releases listed in an email."""
PREVIEW_SIZE_MAX = 96 * 1024
"""Bytes of names and versions per operation, because each batch stores the remaining ones."""

Previewed: TypeAlias = tuple[tuple[str, tuple[str, ...]], ...]
"""Packages with their versions."""


class RetentionRun(batches.Operation, frozen=True, kw_only=True):
    """Expires the previewed releases in `packages`, and never any others."""

    kind = "retention run"
    unit = "release"

    policy: Retention
    packages: Previewed
    complete: bool = True
    """Whether the policy is no longer due after this operation."""
    is_stored: bool = False
    expired: int = 0
    listed: tuple[str, ...] = ()

    @property
    def about(self) -> str:
        return "/".join(filter(None, (self.policy.repository, self.policy.package)))

    @property
    def locks(self) -> tuple[str, ...]:
        return (f"retention:{self.about}",)

    def count_items(self, view: View) -> int:
        return sum(len(versions) for _, versions in self.packages)

    def abort(self) -> RetentionRun | None:
        return replace(self, packages=(), complete=False) if self.packages else None

    def recover(self) -> RetentionRun | batches.Done:
        return self._skip_package() if self.packages else batches.Done()

    def _skip_package(self) -> RetentionRun:
        return replace(self, packages=self.packages[1:], complete=False)

    def advance(self, tx: Transaction, batch: batches.Batch) -> RetentionRun | batches.Done:
        if len(self.packages) > 1 and not self.is_stored:
            # A failure of the first batch would end the run, instead of skipping one package.
            return replace(self, is_stored=True)
        state = self._expire(tx, batch) if self.packages else self
        if state.packages:
            return state
        retention.record_run(
            tx, self.policy, state.expired, state.listed, batch.now, complete=state.complete
        )
        return batches.Done(f"Expired releases: {state.expired}.")

    def _expire(self, tx: Transaction, batch: batches.Batch) -> RetentionRun:
        (name, previewed), others = self.packages[0], self.packages[1:]
        # A package that was just moved here may still lack the downloads that protect a release.
        if locks.is_held(tx, locks.package(self.policy.repository, name)):
            return self._skip_package()
        versions, remaining = retention.expire(tx, self.policy, name, previewed, batch)
        batch.done += len(previewed) - len(remaining)
        return replace(
            self,
            packages=((name, tuple(remaining)), *others) if remaining else others,
            expired=self.expired + len(versions),
            listed=(*self.listed, *(f"{name} {version}" for version in versions))[:LISTED_MAX],
        )


def split(previewed: Mapping[str, Sequence[str]]) -> list[Previewed]:
    """Divide a preview among as few operations as possible, and at least one."""
    parts: list[dict[str, list[str]]] = [{}]
    size = 0
    for name, versions in previewed.items():
        for version in versions:
            if size > PREVIEW_SIZE_MAX:
                parts.append({})
                size = 0
            size += len(version) + 2 + (0 if name in parts[-1] else len(name) + 6)
            parts[-1].setdefault(name, []).append(version)
    return [tuple((name, tuple(versions)) for name, versions in part.items()) for part in parts]


def start(tx: Transaction, origin: Origin, run: RetentionRun, now: datetime) -> batches.Started:
    """Start a run. Its audit records name the operator, and only its job names `origin`."""
    return batches.start(tx, origin, run, now)
