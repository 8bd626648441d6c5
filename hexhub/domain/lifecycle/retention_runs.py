"""One run of a retention policy, as a batched operation."""

from __future__ import annotations

from datetime import datetime

from msgspec.structs import replace

from cluster import Transaction, View
from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.lifecycle import retention
from hexhub.domain.operations import batches, locks
from hexhub.schema import Retention

LISTED_MAX = 20
"""Releases listed in an email."""
PACKAGES_MAX = 500
"""Packages per operation, because each batch stores the remaining names."""


class RetentionRun(batches.Operation, frozen=True, kw_only=True):
    """Expires releases of `packages`, continuing `after` a version of the first one."""

    kind = "retention run"
    unit = "release"

    policy: Retention
    packages: tuple[str, ...]
    expected: int = 0
    complete: bool = True
    """Whether the policy is no longer due after this operation."""
    is_stored: bool = False
    after: str = ""
    expired: int = 0
    listed: tuple[str, ...] = ()

    @property
    def about(self) -> str:
        return "/".join(filter(None, (self.policy.repository, self.policy.package)))

    @property
    def locks(self) -> tuple[str, ...]:
        return (f"retention:{self.about}",)

    def count_items(self, view: View) -> int:
        return self.expected

    def abort(self) -> RetentionRun | None:
        return replace(self, packages=(), complete=False) if self.packages else None

    def recover(self) -> RetentionRun | batches.Done:
        return self._skip_package() if self.packages else batches.Done()

    def _skip_package(self) -> RetentionRun:
        return replace(self, packages=self.packages[1:], after="", complete=False)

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
        name = self.packages[0]
        # A package that was just moved here may still lack the downloads that protect a release.
        if locks.is_held(tx, locks.package(self.policy.repository, name)):
            return self._skip_package()
        versions, after = retention.expire(tx, self.policy, name, self.after, batch)
        batch.done += len(versions)
        return replace(
            self,
            packages=self.packages if batch.has_more else self.packages[1:],
            after=after if batch.has_more else "",
            expired=self.expired + len(versions),
            listed=(*self.listed, *(f"{name} {version}" for version in versions))[:LISTED_MAX],
        )


def start(tx: Transaction, run: RetentionRun, now: datetime) -> batches.Started:
    """Start a run. Its audit records name the operator, whoever requested it."""
    return batches.start(tx, OPERATOR, run, now)
