"""Detects a node without user data, whose tables can safely be replaced."""

from __future__ import annotations

from cluster import Record, View
from hexhub.schema import Key, Organization, Package, User

USER_DATA_TABLES: tuple[type[Record], ...] = (User, Key, Organization, Package)


def is_blank(view: View) -> bool:
    """Whether there is no user, key, organization or package."""
    return not any(next(view.scan(kind), None) for kind in USER_DATA_TABLES)
