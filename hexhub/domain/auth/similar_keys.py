"""The active namesakes of a key that was revoked, or that lost a permission."""

from __future__ import annotations

from collections.abc import Iterator
from datetime import datetime
from typing import TYPE_CHECKING

from hexhub.domain.accounts import effective_credentials
from hexhub.domain.core import change_notices
from hexhub.domain.core.audit import Origin
from hexhub.domain.core.change_notices import ChangeNotice, Lookup, NoticeKind
from hexhub.domain.core.typed_names import abbreviate, namesakes
from hexhub.schema import Key

if TYPE_CHECKING:
    from cluster import Transaction, View


def find(view: View, changed: Key, now: datetime) -> list[Key]:
    """Return the owner's other keys with a similar name. This reads all of them: use a thread."""
    active = effective_credentials.active_keys(view, changed.owner, now)
    others = [key for key in active if key.lookup != changed.lookup]
    # The jobs of one CI run have keys of the same name.
    names = {changed.name, *namesakes(changed.name, [key.name for key in others])}
    similar = (key for key in others if key.name in names)
    return sorted(similar, key=lambda key: (key.name != changed.name, key.name))


def add_notice(tx: Transaction, origin: Origin, changed: Key, now: datetime) -> None:
    """Name the key's replacement, or warn about other similar keys."""
    own, kind = origin.actor.key, NoticeKind.SIMILAR_KEY
    if own is not None and own.lookup == changed.lookup and not origin.operator:
        return  # a key that revokes itself may be unable to list the others

    def describe(view: View) -> Iterator[ChangeNotice]:
        if not (similar := find(view, changed, now)):
            return
        names = abbreviate([key.name for key in similar])
        if _is_rotation(changed, similar, now):
            yield ChangeNotice(kind, f"The replacement {names} remains active.", level="note")
        else:
            yield ChangeNotice(kind, f"Keys with a similar name still work: {names}.")

    change_notices.add(tx, Lookup(kind, describe))


def _is_rotation(old: Key, similar: list[Key], now: datetime) -> bool:
    """Whether the only similar key is the revoked one's replacement."""
    new, *others = similar
    return (
        not others
        and old.revoked(now)
        and new.name != old.name
        and new.created_at > old.created_at
        and set(new.permissions) == set(old.permissions)
    )
