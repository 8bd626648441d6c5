"""Projects: the uploaded lock files of applications, one per branch or tag.

A lock file may need several transactions. Its rows are written under an upload ID, and become
visible when `ProjectLock` refers to that ID. `ProjectLeftover` marks uploads for cleanup, so that a
crash leaves no orphaned rows.
"""

from __future__ import annotations

import re
import zlib
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from datetime import datetime, timedelta
from itertools import islice

import msgspec

from cluster import Record, Transaction, View
from hexhub.domain.accounts import organizations
from hexhub.domain.core import audit, validation
from hexhub.domain.core.audit import Origin
from hexhub.domain.projects import refs
from hexhub.errors import Invalid, Malformed, NotFound, Unavailable
from hexhub.formats.dependencies import lockfile
from hexhub.formats.dependencies.lockfile import ExternalDependency, Lock, LockedRelease
from hexhub.formats.git import git_names
from hexhub.formats.packages.version import Requirement, Version
from hexhub.schema import (
    AcceptedAdvisory,
    LockChange,
    LockExternal,
    ProjectFile,
    ProjectFindings,
    ProjectLeftover,
    ProjectLock,
    ProjectRelease,
)

PACKAGE_NAME = re.compile(r"[A-Za-z][A-Za-z0-9_]{0,127}")
"""Wider than this hub's own rule: hex.pm once allowed capitals."""
ENTRIES_PER_PACKAGE_MAX = 10
NAME_LENGTH_MAX = 128
_SHORT = re.compile(
    r"(?<![\w.+-])(?P<operator>~>|[<>=!]=?|)\s*+(?P<version>[0-9]+(?>\.[0-9]+)?+)(?![\w.])"
)
STALE_AFTER = timedelta(days=90)
ABANDONED_AFTER = timedelta(minutes=10)
"""An upload that is still incomplete after this long is abandoned."""
PART_SIZE = 256 * 1024
BATCH_SIZE = 384 * 1024
"""Leaves room for index entries within the transaction limit of 1 MiB."""
ROW_SIZE_MORE = 300
FORGET_MAX = 1000
REQUIRES_MAX = 200
CHANGES_MAX = 200
REMOVE_MAX = 200
EXTERNAL_SIZE_MAX = 32 * 1024


def project_name(given: str) -> str:
    """Validate a project name and return it in lowercase. Raises Invalid."""
    validation.check({"project": validation.project_name(name := given.lower())})
    return name


def parse_requirement(given: str) -> Requirement:
    """Parse a requirement, reading `< 2.1` as `< 2.1.0`, and `2.1` as that series. Raises Invalid."""

    def whole(found: re.Match[str]) -> str:
        missing = 2 - found["version"].count(".")
        if found["operator"] in ("", "=", "=="):
            *first, last = found["version"].split(".")
            following, end = ".".join((*first, str(int(last[:20]) + 1))), ".0" * missing + "-0"
            return f" >= {found['version']}{end} and < {following}{end}"
        return found[0] if found["operator"] == "~>" else found[0] + ".0" * missing

    text = re.sub(r"(?<=[0-9])(\.[x*])+(?![\w.])", "", " ".join(given.split()))
    try:
        return Requirement.parse(" ".join(_SHORT.sub(whole, text).split()))
    except Malformed:
        raise Invalid({"requirement": "must be a requirement such as < 2.1 or ~> 1.4"}) from None


def of_organization(view: View, organization: str) -> dict[str, list[ProjectLock]]:
    """The projects by name, each with its branches, the main one first."""
    found: dict[str, list[ProjectLock]] = {}
    for lock in view.scan(ProjectLock, organization):
        found.setdefault(lock.project, []).append(lock)
    return {name: sorted(locks, key=_order) for name, locks in found.items()}


def _order(lock: ProjectLock) -> tuple[int, datetime, str]:
    names, kind = (*refs.MAIN, *refs.DEVELOP), refs.type_of(lock)
    order = (*names, "branch", "tag", "merge_request")
    place = order.index(lock.ref if kind == "branch" and lock.ref in names else kind)
    return place, lock.created_at, lock.ref


def branches(view: View, organization: str, project: str) -> list[ProjectLock]:
    """The refs of a project, the main one first: that with a usual name, else the oldest branch.

    Raises NotFound.
    """
    locks = sorted(view.scan(ProjectLock, organization, project), key=_order)
    if not locks:
        raise NotFound(f"no project {organization}/{project}")
    return locks


def find(view: View, organization: str, project: str, ref: str | None = None) -> ProjectLock:
    """The lock of a ref, by default the main one. Raises NotFound."""
    locks = branches(view, organization, project)
    if ref is None:
        return locks[0]
    name, _ = refs.resolve(view, organization, project, ref)
    for lock in locks:
        if lock.ref == name:
            return lock
    raise NotFound(f"{organization}/{project} has no lock file for {ref}")


def releases(view: View, lock: ProjectLock) -> list[LockedRelease]:
    """Return a lock file's releases in file order."""
    rows = view.scan(ProjectRelease, lock.organization, lock.project, lock.upload)
    return [to_locked_release(row) for row in rows]


def to_locked_release(row: ProjectRelease) -> LockedRelease:
    """Convert a stored row to a lock file entry."""
    return LockedRelease(
        row.package,
        row.version,
        row.repository,
        row.checksum.hex() if row.checksum else None,
        row.requires,
    )


def external_rows(found: Sequence[ExternalDependency]) -> tuple[LockExternal, ...] | None:
    """Return the value of `ProjectLock.external`."""
    stored = tuple(
        LockExternal(
            name=each.name,
            source=each.source,
            url=each.url and git_names.strip_credentials(each.url),
            commit=each.commit,
            version=each.version,
        )
        for each in found
    )
    return stored if len(msgspec.msgpack.encode(stored)) <= EXTERNAL_SIZE_MAX else None


def external(view: View, lock: ProjectLock) -> list[ExternalDependency]:
    """Return the non-Hex dependencies. It may parse the file, so call it on a thread."""
    if lock.external is not None or not lock.other:
        return [ExternalDependency(**msgspec.structs.asdict(each)) for each in lock.external or ()]
    try:
        parsed = lockfile.read(lock.file, content(view, lock)).external
    except Malformed:  # stored by an earlier release, whose parser was more lenient
        return external_names(lock)
    # Git dependencies on this hub are stored as releases, and `other` omits them.
    other = set(lock.other)
    return [each for each in parsed if str(each)[:200] in other or len(other) == 200]


def external_names(lock: ProjectLock) -> list[ExternalDependency]:
    """Return the non-Hex dependencies with only their names and kinds, without parsing the file."""
    names = (each.removesuffix(")").rpartition(" (") for each in lock.other)
    return [ExternalDependency(name, source) for name, _, source in names]


def content(view: View, lock: ProjectLock) -> bytes:
    """Return the lock file as it was uploaded."""
    parts = view.scan(ProjectFile, lock.organization, lock.project, lock.upload)
    return zlib.decompress(b"".join(part.data for part in parts))


def locks_using(
    view: View, repository: str, package: str, requirement: Requirement | None = None
) -> Iterator[tuple[ProjectLock, ProjectRelease]]:
    """Yield the lock files that use a package, optionally filtered by a version requirement."""
    for row in view.find(ProjectRelease, "package", f"{repository}/{package}"):
        if requirement is not None and not _matches(requirement, row.version):
            continue
        lock = view.get(ProjectLock, row.organization, row.project, row.ref)
        if lock is not None and lock.upload == row.upload:
            yield lock, row


def _matches(requirement: Requirement, version: str) -> bool:
    try:
        return requirement.matches(Version.parse(version))
    except Malformed:
        return False


def changes(
    before: Iterable[LockedRelease], after: Iterable[LockedRelease]
) -> tuple[LockChange, ...]:
    """Return the version changes between two lock files, sorted by package."""
    old, new = ({_display_name(each): each.version for each in lock} for lock in (before, after))
    return tuple(
        LockChange(package=name, before=old.get(name), after=new.get(name))
        for name in sorted(old.keys() | new.keys())
        if old.get(name) != new.get(name)
    )[:CHANGES_MAX]


def _display_name(each: LockedRelease) -> str:
    return each.name if each.repository == "hexpm" else f"{each.organization}/{each.name}"


def validate(lock: Lock) -> None:
    """Raise Malformed for entries that cannot be releases. Users name their repositories freely."""
    entries: Counter[tuple[str, str]] = Counter()
    for each in lock.releases:
        labels = (each.version, each.organization)
        if not PACKAGE_NAME.fullmatch(each.name) or not all(map(_is_label, labels)):
            shown = f"{each.name[:60]!r} {each.version[:60]!r}"
            raise Malformed(f"line {each.line}: not a Hex package: {shown}")
        entries[each.organization, each.name] += 1
        if entries[each.organization, each.name] > ENTRIES_PER_PACKAGE_MAX:
            raise Malformed(f"{each.name} is locked more than {ENTRIES_PER_PACKAGE_MAX} times")


def _is_label(text: str) -> bool:
    return text.isprintable() and 0 < len(text.encode()) <= NAME_LENGTH_MAX


def rows(lock: ProjectLock, found: Sequence[LockedRelease], data: bytes) -> Iterator[Record]:
    """Yield an upload's `ProjectRelease` and `ProjectFile` rows."""
    key = {"organization": lock.organization, "project": lock.project, "upload": lock.upload}
    for n, each in enumerate(found):
        yield ProjectRelease(
            **key,
            n=f"{n:06d}",
            ref=lock.ref,
            repository=each.organization,
            package=each.name,
            version=each.version,
            checksum=bytes.fromhex(each.checksum) if each.checksum else None,
            requires=each.requires and tuple(filter(_is_label, each.requires[:REQUIRES_MAX])),
        )
    packed = zlib.compress(data)
    for n, start in enumerate(range(0, len(packed), PART_SIZE)):
        yield ProjectFile(**key, n=f"{n:06d}", data=packed[start : start + PART_SIZE])


def batches(found: Iterable[Record]) -> Iterator[list[Record]]:
    """Split rows into batches that each fit in a transaction."""
    batch, size = list[Record](), 0
    for row in found:
        more = len(msgspec.msgpack.encode(row)) + ROW_SIZE_MORE
        if batch and size + more > BATCH_SIZE:
            yield batch
            batch, size = [], 0
        batch.append(row)
        size += more
    yield batch


def put_part(tx: Transaction, lock: ProjectLock, batch: Sequence[Record], now: datetime) -> None:
    """Write rows of an upload that is not complete yet."""
    tx.put(cleanup_marker(lock, now))
    for row in batch:
        tx.put(row)


def complete(
    tx: Transaction, origin: Origin, lock: ProjectLock, batch: Sequence[Record], now: datetime
) -> None:
    """Write the last rows of an upload, and replace the branch's previous lock file.

    Raises NotFound if the organization was deleted, and Unavailable if the ref's name was taken.
    """
    organization = organizations.find(tx, lock.organization)
    for row in batch:
        tx.put(row)
    if (
        marker := tx.get(ProjectLeftover, lock.organization, lock.project, lock.upload)
    ) is not None:
        tx.delete(marker)
    before = tx.get(ProjectLock, lock.organization, lock.project, lock.ref)
    if refs.has_other_type(before, as_tag=refs.is_tag(lock)):
        raise Unavailable(f"a branch and a tag {lock.ref} were uploaded at once; retry the request")
    if before is not None:
        tx.put(cleanup_marker(before, now))
    tx.put(lock)
    params = {
        "organization": {"name": organization.name},
        "project": f"{lock.organization}/{lock.project}",
        "ref": lock.ref,
        "packages": lock.packages,
        "changed": len(lock.changes),
    }
    audit.record(tx, origin, "project.lock", params, now, organization=organization.name)


def touch_lock(tx: Transaction, lock: ProjectLock, by: str, as_tag: bool, now: datetime) -> None:
    """Record that an unchanged lock file was uploaded again."""
    row = tx.get(ProjectLock, lock.organization, lock.project, lock.ref)
    if row is not None:
        tx.put(msgspec.structs.replace(row, uploaded_at=now, uploaded_by=by, is_tag=as_tag))


def remove(
    tx: Transaction, origin: Origin, organization: str, project: str, ref: str | None, now: datetime
) -> bool:
    """Delete one ref or, without `ref`, a batch of the project's. Returns whether to call again.

    Raises NotFound.
    """
    locks = branches(tx, organization, project)
    chosen = locks if ref is None else [find(tx, organization, project, ref)]
    for lock in chosen[-REMOVE_MAX:]:
        delete_lock(tx, lock, now)
    has_more = len(chosen) > REMOVE_MAX
    if len(chosen) == len(locks) and not has_more:  # a later project must not inherit them
        for accepted in list(tx.scan(AcceptedAdvisory, organization, project)):
            tx.delete(accepted)
    _record(tx, origin, "project.remove", chosen[0], ref and chosen[0].ref, now)
    return has_more


def _record(
    tx: Transaction, origin: Origin, action: str, lock: ProjectLock, ref: str | None, now: datetime
) -> None:
    name = lock.organization
    params = {"organization": {"name": name}, "project": f"{name}/{lock.project}", "ref": ref}
    audit.record(tx, origin, action, params, now, organization=name)


def delete_lock(tx: Transaction, lock: ProjectLock, now: datetime) -> None:
    """Delete a lock file and mark its rows for cleanup."""
    tx.put(cleanup_marker(lock, now))
    tx.delete(lock)
    findings = tx.get(ProjectFindings, lock.organization, lock.project, lock.ref)
    if findings is not None:
        tx.delete(findings)


def delete_stale(tx: Transaction, keys: Sequence[tuple[str, str, str]], now: datetime) -> int:
    """Delete branches without a recent upload, except each project's main branch."""
    deleted = 0
    for organization, project, ref in keys:
        lock = tx.get(ProjectLock, organization, project, ref)
        if lock is None or not _is_stale(lock, now):
            continue
        if branches(tx, organization, project)[0].ref != ref:
            delete_lock(tx, lock, now)
            _record(tx, audit.OPERATOR, "project.expire", lock, ref, now)
            deleted += 1
    return deleted


def _is_stale(lock: ProjectLock, now: datetime) -> bool:
    return lock.uploaded_at + STALE_AFTER <= now and not refs.is_tag(lock)


def stale_branches(view: View, now: datetime) -> list[tuple[str, str, str]]:
    """Return the keys of branches without a recent upload, for `delete_stale`."""
    return [
        (lock.organization, lock.project, lock.ref)
        for lock in view.scan(ProjectLock)
        if _is_stale(lock, now)
    ]


def leftovers(view: View, now: datetime) -> list[ProjectLeftover]:
    """Return the cleanup markers of obsolete lock file uploads that can now be deleted."""
    return [row for row in view.scan(ProjectLeftover) if row.since + ABANDONED_AFTER <= now]


def delete_leftover(tx: Transaction, left: ProjectLeftover) -> bool:
    """Delete one batch of an obsolete upload's rows. Returns whether to call again."""
    key = (left.organization, left.project, left.upload)
    found: list[Record] = list(islice(tx.scan(ProjectRelease, *key), FORGET_MAX))
    found = found or list(islice(tx.scan(ProjectFile, *key), FORGET_MAX))
    for row in found:
        tx.delete(row)
    if not found and (marker := tx.get(ProjectLeftover, *key)) is not None:
        tx.delete(marker)
    return bool(found)


def cleanup_marker(lock: ProjectLock, now: datetime) -> ProjectLeftover:
    """Build the row that marks an upload for cleanup."""
    return ProjectLeftover(
        organization=lock.organization, project=lock.project, upload=lock.upload, since=now
    )
