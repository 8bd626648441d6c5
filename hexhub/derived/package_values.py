"""Maintains one derived value per package in memory, incrementally.

At hex.pm's scale the initial load takes seconds of CPU time, so it runs in short time slices that
do not block the event loop.
"""

from __future__ import annotations

import asyncio
import gc
import time
from collections.abc import Callable
from typing import TYPE_CHECKING, Generic, TypeVar

from hexhub.derived.saved_values import Basis, Name as Name, SavedValues
from hexhub.derived.table_scans import TIME_SLICE_S
from hexhub.derived.time_slices import NotLoaded
from hexhub.schema import Package

if TYPE_CHECKING:
    from cluster import Store, View

T = TypeVar("T")

MANY = 1000
"""Number of values from which `gc.freeze` is worthwhile."""


class PerPackage(Generic[T]):
    """A value for each package whose key begins with `prefix`, read when first needed.

    The owner reports changes with `invalidate` or `invalidate_all`. `make` may raise NotLoaded.
    """

    def __init__(
        self,
        store: Store,
        make: Callable[[View, Package], T],
        *prefix: str,
        changed: Callable[[Name, T | None, T | None], None],
    ) -> None:
        """`changed` receives the old and new value; None if the package did not or does not exist."""
        self._store = store
        self._make = make
        self._prefix = prefix
        self._on_change = changed
        self.values: dict[Name, T] = {}
        self._stale: set[Name] = set()
        self._read_to: Name | None = None
        self._scanned = False
        self._lock = asyncio.Lock()
        self._saved: SavedValues[T] | None = None
        self._basis: Callable[[View, Name], Basis] = lambda view, key: ()
        self._bases: dict[Name, Basis] = {}
        self._unsaved = False

    def persist_to(self, saved: SavedValues[T], basis: Callable[[View, Name], Basis]) -> None:
        """Persist values in `saved`, and reuse saved values whose basis is unchanged."""
        self._saved, self._basis = saved, basis

    async def save(self) -> None:
        """Write all values to the file, if there are new ones or it is old."""
        if self._saved is None or not self._scanned:
            return
        if self._unsaved or self._saved.is_old(self._store):
            self._unsaved = False
            await self._saved.save(self._store, self.values, self._bases)

    def invalidate(self, key: Name) -> None:
        """Mark a package for recomputation by the next `refresh`."""
        self._stale.add(key)

    def invalidate_all(self) -> None:
        """Mark every package for recomputation. Deleted packages are dropped after the rescan."""
        self._scanned, self._read_to = False, None
        self._stale = set(self.values)

    async def refresh(self) -> None:
        """Recompute the values of all stale packages, yielding to the event loop between slices."""
        if self._scanned and not self._stale:
            return
        async with self._lock:
            if self._saved is not None and not self.values:
                await self._saved.load(self._store)
            while True:
                try:
                    if self._run_slice():
                        return
                except NotLoaded as missing:
                    await missing.load()
                await asyncio.sleep(0)

    def _run_slice(self) -> bool:
        """Work for one time slice. Returns whether all values are up to date."""
        until = time.perf_counter() + TIME_SLICE_S
        with self._store.view() as view:
            if not self._scanned:
                for package in view.scan(Package, *self._prefix, after=self._read_to):
                    key = (package.repository, package.name)
                    self._put(view, key, package)
                    self._read_to = key
                    if time.perf_counter() >= until:
                        return False
                self._scanned = True
                if self._saved is not None:
                    self._saved.drop()
                if len(self.values) >= MANY:
                    # These objects are long-lived, and repeated GC traversals would delay requests.
                    gc.freeze()
            while self._stale:
                key = next(iter(self._stale))
                self._put(view, key, view.get(Package, *key))
                if time.perf_counter() >= until:
                    return not self._stale
        return True

    def _put(self, view: View, key: Name, package: Package | None) -> None:
        before = self.values.get(key)
        after = None if package is None else self._value(view, key, package)
        if after is not None:
            self.values[key] = after
        else:
            self.values.pop(key, None)
            self._bases.pop(key, None)
        if before is not None or after is not None:
            self._on_change(key, before, after)
        self._stale.discard(key)

    def _value(self, view: View, key: Name, package: Package) -> T:
        if self._saved is None:
            return self._make(view, package)
        basis = self._basis(view, key)
        found = self._saved.take(key, basis)
        if found is None:
            found = self._make(view, package)
            self._unsaved = True
        self._bases[key] = basis
        return found
