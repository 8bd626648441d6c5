"""Public packages without an active full owner, which only a hub administrator can reassign."""

from __future__ import annotations

from itertools import islice
from typing import TYPE_CHECKING

from hexhub.schema import PUBLIC, Organization, Owner, User

if TYPE_CHECKING:
    from cluster import View


def is_orphaned(view: View, name: str) -> bool:
    """Whether neither an organization nor an active user is a full owner of a public package."""
    full = (row.username for row in view.scan(Owner, PUBLIC, name) if row.level == "full")
    return not any(_is_active(view, owner) for owner in full)


def _is_active(view: View, owner: str) -> bool:
    user = view.get(User, owner)
    return not user.disabled if user else view.get(Organization, owner) is not None


def of_user(view: View, username: str, limit: int | None = None) -> list[str]:
    """Return the orphaned packages (`hexpm/NAME`) among the first `limit` that a user owns."""
    rows = islice(view.find(Owner, "user", username, PUBLIC), limit)
    return [f"{PUBLIC}/{row.package}" for row in rows if is_orphaned(view, row.package)]


def command(package: str) -> str:
    """Return the command that gives a package an owner."""
    return f"hexhub package add-owner {package} USERNAME"
