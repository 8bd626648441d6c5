"""The description, links and licenses of each release, and of its package.

A package has the metadata of its highest version, so that a backport cannot lift a license rule.
"""

from __future__ import annotations

from itertools import islice

import msgspec

from cluster import View
from hexhub.domain.core import audit
from hexhub.formats.packages.version import is_stable, sort_key
from hexhub.schema import AuditRecord, Package, PackageMeta, Release

RECORDS_MAX = 4_000
"""How many audit records a search reads, which bounds the size of its transaction."""


def after_publishing(view: View, package: Package, version: str, meta: PackageMeta) -> PackageMeta:
    """Return a package's metadata once this version is published with `meta`."""
    if meta == package.meta:
        return meta
    key, releases = sort_key(version), view.scan(Release, package.repository, package.name)
    higher = [each.version for each in releases if sort_key(each.version) > key]
    if higher and is_stable(version) and not any(map(is_stable, higher)):
        # A pre-release of the next major version must not freeze the description.
        return msgspec.structs.replace(meta, licenses=package.meta.licenses)
    return package.meta if higher else meta


def after_deleting(view: View, package: Package, deleted: Release) -> PackageMeta:
    """Return a package's metadata without a release that was just reverted or removed."""
    remaining = list(view.scan(Release, package.repository, package.name))
    highest = max(remaining, key=lambda each: sort_key(each.version), default=None)
    # Before 0.11.0, the most recent upload set the description and links, even a backport.
    was_last = all(each.content_date <= deleted.content_date for each in remaining)
    higher = [
        each.version for each in remaining if sort_key(each.version) > sort_key(deleted.version)
    ]
    is_backport = any(map(is_stable, higher)) if is_stable(deleted.version) else bool(higher)
    if is_backport and not (deleted.meta is None and was_last):
        return package.meta
    found = _find(view, package, highest) if highest else None
    # Unknown licenses stay as they are, because a change could lift a license rule.
    meta = found or PackageMeta(licenses=package.meta.licenses)
    return _with_licenses(meta, highest, meta) if highest else meta


def of_release(view: View, package: Package, release: Release) -> PackageMeta:
    """Return a release's metadata, with the licenses that rules evaluate. May read the audit log."""
    return _with_licenses(_find(view, package, release) or package.meta, release, package.meta)


def _with_licenses(meta: PackageMeta, release: Release, default: PackageMeta) -> PackageMeta:
    declared = release.declared_licenses
    licenses = default.licenses if declared is None else declared
    return msgspec.structs.replace(meta, licenses=licenses)


def _find(view: View, package: Package, release: Release) -> PackageMeta | None:
    """Only the audit log has the metadata of a release that was published before 0.11.0."""
    if release.meta is not None:
        return release.meta
    records = view.find(AuditRecord, "package", audit.subject(package), reverse=True)
    for each in islice(records, RECORDS_MAX):
        params = each.params
        if each.action == "release.publish" and params["release"]["version"] == release.version:
            return msgspec.convert(params["package"].get("meta"), PackageMeta | None)
    return None
