"""Finds the listed files that an offline hub lacks after its transfers."""

from __future__ import annotations

from datetime import datetime

from msgspec.structs import replace

from hexhub.domain.operations.mirror_transfers import PATH_LENGTH_MAX
from hexhub.mirror.complete.gaps import INSTALLERS, Cause, Gap, GapFinder, PackageGaps
from hexhub.mirror.signatures.list_entries import ListEntries
from hexhub.mirror.toolchains.installs import NEW_LISTS, OLD_LISTS
from hexhub.schema import AbsentFile, CachedFile

LISTS = [name + ending for name in (*NEW_LISTS, *OLD_LISTS) for ending in ("", ".signed")]
REASONS = {
    Cause.EXCLUDED: "the exporting hub lacked it",
    Cause.FAILED: "it was evicted or not imported",
    Cause.PENDING: "it was not imported, and the exporting hub may have lacked it",
}


class ImportedGapFinder(GapFinder):
    """A gap has the cause `FAILED`, or `PENDING` if it may be an exception of the exporting hub."""

    transfer_at: datetime | None = None
    is_strict = False
    """Whether every file that the newest transfer does not name as an exception is expected."""

    async def find(self, name: str, versions: ListEntries) -> PackageGaps:
        """Compare a package with the imported `versions`."""
        found = await self._compare(name, versions, with_used=False)
        if name == INSTALLERS:  # without its list, no installer counts as missing
            with self._index.store.view() as view:
                rows = filter(None, (view.get(AbsentFile, INSTALLERS + each) for each in LISTS))
                paths = [row.path for row in rows if row.was_evicted]
            lost = [Gap(path) for path in paths if self._index.get_any(path) is None]
            found.listed, found.gaps = found.listed + len(lost), found.gaps + lost
        found.gaps, found.unlisted = list(map(self._classify, found.gaps)), []
        # An entry is not outdated if it lacks only releases that the exporting hub lacked.
        awaiting = {gap.cause for gap in found.gaps if gap.awaits_entry and gap.version}
        if awaiting == {Cause.EXCLUDED} and self._index.get(found.gaps[0].path):
            del found.gaps[0]
        return found

    def _classify(self, gap: Gap) -> Gap:
        if gap.cause is not Cause.PENDING:
            return gap
        with self._index.store.view() as view:
            row = view.get(AbsentFile, gap.path[:PATH_LENGTH_MAX])
        cause = Cause.FAILED if self.is_strict or (row and row.was_evicted) else Cause.PENDING
        cause = Cause.EXCLUDED if row and row.lacked_at == self.transfer_at else cause
        return replace(gap, cause=cause, reason=REASONS[cause])

    def _is_newer_than_list(self, entry: CachedFile) -> bool:
        """A transfer's exceptions cover only the releases in its lists."""
        return False
