"""Whether a hub is empty. The more a caller would discard, the more tables it must find empty."""

from __future__ import annotations

from cluster import Record, View
from hexhub.schema import (
    AuditRecord,
    CachedFile,
    Key,
    Organization,
    Package,
    Release,
    SourceFile,
    User,
)


def has_releases(view: View) -> bool:
    """Whether the hub hosts a release. Without one, its storage and backups can be replaced."""
    return _has_rows(view, Release)


def has_client_data(view: View) -> bool:
    """Whether there is a package or key. Unlike accounts, no setting or hub.yaml creates these."""
    return _has_rows(view, Package, Key)


def is_blank(view: View) -> bool:
    """Whether there is no user, key, organization or package."""
    return not (has_client_data(view) or _has_rows(view, User, Organization))


def is_unused(view: View) -> bool:
    """Whether a hub is blank, has mirrored nothing, and was never changed by an operator.

    A hub that only mirrors needs no account. Its rules and membership changes are audited.
    """
    return is_blank(view) and not _has_rows(view, AuditRecord, CachedFile, SourceFile)


def _has_rows(view: View, *tables: type[Record]) -> bool:
    return any(next(view.scan(table), None) is not None for table in tables)
