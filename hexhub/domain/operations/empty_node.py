"""Detects a node without user data, whose tables can safely be replaced."""

from __future__ import annotations

from cluster import Record, View
from hexhub.schema import AuditRecord, CachedFile, Key, Organization, Package, SourceFile, User

USER_DATA_TABLES: tuple[type[Record], ...] = (User, Key, Organization, Package)


def is_blank(view: View) -> bool:
    """Whether there is no user, key, organization or package."""
    return not any(next(view.scan(kind), None) for kind in USER_DATA_TABLES)


def is_unused(view: View) -> bool:
    """Whether a hub is blank, has mirrored nothing, and was never changed by an operator.

    A hub that only mirrors needs no account. Its rules and membership changes are audited.
    """
    traces = (AuditRecord, CachedFile, SourceFile)
    return is_blank(view) and not any(next(view.scan(kind), None) for kind in traces)
