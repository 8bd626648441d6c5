"""Repository quotas for total tarball size and number of packages.

Usage is stored in the quota row and updated in the publishing transaction, so concurrent publishes
cannot exceed the limit together. A repository without a quota has no row to conflict on.
"""

from __future__ import annotations

from datetime import datetime

import msgspec

from cluster import Transaction, View
from hexhub.domain.accounts import organizations
from hexhub.domain.catalog import public_packages
from hexhub.domain.core import audit, change_notices
from hexhub.domain.core.audit import Origin
from hexhub.domain.core.change_notices import ChangeNotice, NoticeKind
from hexhub.errors import Invalid, NotFound
from hexhub.schema import PUBLIC, Package, Quota, Release
from hexhub.schema.public_packages import REFUSE, convert_zero_quota

BYTES_MAX = 1 << 50
PACKAGES_MAX = 1_000_000


def count_usage(view: View, repository: str) -> tuple[int, int]:
    """Recount a repository's total tarball size and number of packages."""
    names = {package.name for package in view.scan(Package, repository)}
    return sum(row.size for row in view.scan(Release, repository) if row.package in names), len(
        names
    )


def put(
    tx: Transaction,
    origin: Origin,
    repository: str,
    size: object,
    packages: object,
    now: datetime,
    *,
    quiet: bool = False,
) -> Quota:
    """Set a repository's limits (None: unlimited). Existing packages are not affected.

    For the public repository, zero packages are stored as the choice to refuse new ones, which
    outlasts the quota. Raises NotFound, Invalid.
    """
    if repository != PUBLIC:
        organizations.find(tx, repository)
    problems = {
        "bytes": _problem(size, BYTES_MAX),
        "packages": _problem(packages, PACKAGES_MAX),
    }
    if size is None and packages is None:
        problems["bytes"] = "or packages must be given"
    if errors := {field: problem for field, problem in problems.items() if problem}:
        raise Invalid(errors)
    used_bytes, used_packages = count_usage(tx, repository)
    quota = Quota(
        repository=repository,
        bytes=size if isinstance(size, int) else None,
        packages=packages if isinstance(packages, int) else None,
        used_bytes=used_bytes,
        used_packages=used_packages,
        updated_at=now,
    )
    before, item = tx.get(Quota, repository), f"the quota of {repository}"
    change_notices.note_replaced(tx, item, _describe, None if quiet else before, quota)
    tx.put(quota)
    if (repository, packages) == (PUBLIC, 0):
        public_packages.put(tx, origin, REFUSE, now)
        convert_zero_quota(tx)
    if quota.bytes and quota.bytes <= used_bytes:  # a limit of 0 is deliberate
        text = f"{repository} has already used up this quota. New releases will be rejected."
        change_notices.add(tx, ChangeNotice(NoticeKind.EXHAUSTED_QUOTA, text))
    _record(tx, origin, "quota.set", quota, now)
    return quota


def _problem(value: object, most: int) -> str | None:
    if value is None:
        return None
    if not isinstance(value, int) or isinstance(value, bool) or not 0 <= value <= most:
        return f"must be a whole number from 0 to {most}"
    return None


def _describe(quota: Quota) -> list[str]:
    limits = {"bytes": quota.bytes, "packages": quota.packages}
    return [f"a limit of {each:,} {unit}" for unit, each in limits.items() if each is not None]


def remove(tx: Transaction, origin: Origin, repository: str, now: datetime) -> None:
    """Remove the limits. Raises NotFound."""
    quota = tx.get(Quota, repository)
    if quota is None:
        is_refused = repository == PUBLIC and not public_packages.is_allowed(tx)
        hint = f". To accept new public packages, run: {public_packages.ALLOW_COMMAND}"
        raise NotFound(f"{repository} has no quota{hint if is_refused else ''}")
    tx.delete(quota)
    _record(tx, origin, "quota.remove", quota, now)


def _record(tx: Transaction, origin: Origin, action: str, quota: Quota, now: datetime) -> None:
    params: audit.Params = {
        "repository": quota.repository,
        "bytes": quota.bytes,
        "packages": quota.packages,
    }
    organization = None if quota.repository == PUBLIC else quota.repository
    audit.record(tx, origin, action, params, now, organization=organization)


def check(view: View, repository: str, *, size: int, new_package: bool) -> None:
    """Raise Invalid if the repository does not accept `size` more bytes, or a new package."""
    if (quota := view.get(Quota, repository)) is not None:
        check_limits(quota, size=size, new_package=new_package)


def check_limits(quota: Quota, *, size: int, new_package: bool) -> None:
    """Like `check`, for a given quota row."""
    repository = quota.repository
    if new_package and quota.packages is not None and quota.used_packages >= quota.packages:
        raise Invalid(
            {
                "quota": f"{repository} has reached its package quota "
                f"({quota.used_packages} of {quota.packages}); ask an administrator to raise it"
            }
        )
    if size > 0 and quota.bytes is not None and quota.used_bytes + size > quota.bytes:
        raise Invalid(
            {
                "quota": f"{repository} uses {quota.used_bytes} of {quota.bytes} bytes: "
                f"{size} more would exceed its quota; ask an administrator to raise it"
            }
        )


def charge(tx: Transaction, repository: str, *, size: int = 0, packages: int = 0) -> None:
    """Adjust the recorded usage, if the repository has a quota. Negative values free space."""
    quota = tx.get(Quota, repository)
    if quota is not None:
        tx.put(with_usage(quota, size=size, packages=packages))


def with_usage(quota: Quota, *, size: int, packages: int) -> Quota:
    """Return the quota row with this usage added."""
    return msgspec.structs.replace(
        quota,
        used_bytes=max(0, quota.used_bytes + size),
        used_packages=max(0, quota.used_packages + packages),
    )
