"""The steps of an apply. Each changes one item, and reads only what that item needs."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import datetime
from typing import Any

import msgspec

from cluster import KeyInvalid, Transaction, View
from hexhub.domain.accounts import managed_members
from hexhub.domain.core.audit import Origin
from hexhub.domain.core.managed_items import managed_row
from hexhub.domain.hub_config import config_items, member_entries, publisher_items
from hexhub.domain.hub_config.config_items import KINDS, Kind, Name, Parts
from hexhub.domain.hub_config.publisher_items import PUBLISHER
from hexhub.domain.operations import upstreams
from hexhub.domain.webhooks import webhooks
from hexhub.errors import Errors, Invalid, NotFound
from hexhub.schema import AppliedPart, Hook, NamedUpstream

LAST_ADMIN = "admin (kept as the last administrator, and no longer managed)"

_KINDS = {kind.word: kind for kind in KINDS}


@dataclass(frozen=True, slots=True)
class Change:
    """One line of a plan. `sign`: `+` created, `~` changed, `-` deleted."""

    sign: str
    kind: str
    name: Name
    before: Any = None
    after: Any = None
    withholds: tuple[str, ...] = ()
    """For a reserved or allowed name: the cached upstream packages that are no longer served."""
    suggestions: tuple[str, ...] = ()
    warnings: tuple[str, ...] = ()
    """For a change that may miss its target, as in `typed_names.Match`."""


class CurrentItems:
    """Looks up the current values of items.

    With `whole`, a kind is read once as a whole, which is faster when most items are needed.
    """

    def __init__(self, view: View, *, whole: bool) -> None:
        self._view = view
        self._whole = whole
        self._kinds: dict[str, Parts] = {}

    def including(self, kind: Kind, name: Name) -> Parts:
        """Return items of a kind, among them the named one if it exists."""
        if kind.near is not None and not self._whole:
            return dict(kind.near(self._view, name))
        if kind.word not in self._kinds:
            self._kinds[kind.word] = dict(kind.there(self._view))
        return self._kinds[kind.word]


class _Step(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True, tag=True):
    """The names of the subclasses and their fields are a storage format (`ApplyStep`)."""

    kind: str
    name: Name
    unbind: tuple[str, ...] = ()
    """For a member: the email addresses by which the file no longer names the account."""


class Put(_Step, frozen=True, kw_only=True):
    """Make an item managed, and give it a value."""

    value: Any = None
    bind: tuple[str, ...] = ()
    """For a member: the email addresses by which the file newly names the account."""
    has_admin: bool = False
    """For an organization: whether the file lists an administrator."""
    replaces: Name | None = None
    """For a publisher: the managed publisher that it is an edit of."""
    hook: Hook | None = None
    """For a webhook: its row, with encrypted secrets."""
    upstream: NamedUpstream | None = None
    """For an upstream: its row, with the encrypted key."""

    def run(
        self, tx: Transaction, origin: Origin, current: CurrentItems, now: datetime
    ) -> Change | None:
        """Return the change, or None if the item already has this value. Raises Invalid."""
        kind = _KINDS[self.kind]
        name = _current_name(tx, kind, self.name)
        managed = managed_row(self.kind, name, now)
        existing = current.including(kind, name)
        same = has_value(kind, existing, name, self.value)
        if self.kind == PUBLISHER and not same and self.replaces is None:
            with naming_errors(self.kind, name):
                if publisher_items.skip_reason(tx, name, self.value, now):
                    return None
        if not same or tx.get(AppliedPart, managed.id) is None:
            tx.put(managed)  # on every change, for `batches.revision`
        if self.kind == managed_members.KIND:
            # The account of an address may have been created since the step was planned.
            bind = self.bind if name == self.name else self.name[1:]
            member_entries.update_bindings(tx, name, bind, self.unbind, now)
        if same:
            return None
        previous = name
        with naming_errors(self.kind, name):
            if self.kind == "organization":
                config_items.create_organization(tx, origin, name[0], self.has_admin, now)
            elif self.hook is not None:
                webhooks.save(tx, origin, self.hook, now)
            elif self.upstream is not None:
                upstreams.save(tx, origin, self.upstream, now)
            elif self.kind == PUBLISHER:
                publisher_items.put(tx, origin, name, self.value, now, self.replaces)
            else:
                kind.put(tx, origin, name, self.value, now)
            if self.replaces is not None:
                assert kind.remove is not None
                previous = self.replaces
                tx.delete(managed_row(self.kind, previous, now))
                kind.remove(tx, origin, previous, now)
        sign = "~" if previous in existing else "+"
        return Change(sign, self.kind, name, existing.get(previous), self.value)


class Prune(_Step, frozen=True, kw_only=True):
    """Delete a managed item."""

    keep_last_admin: bool = False
    """For a member. Organizations are never pruned, and each needs an administrator."""

    def run(
        self, tx: Transaction, origin: Origin, current: CurrentItems, now: datetime
    ) -> Change | None:
        """Return the change, or None if the item no longer exists. Raises Invalid."""
        kind = _KINDS[self.kind]
        name = _current_name(tx, kind, self.name)
        tx.delete(managed_row(self.kind, self.name, now))
        if self.unbind:
            member_entries.update_bindings(tx, name, (), self.unbind, now)
        existing = current.including(kind, name)
        if name not in existing:
            return None
        if self.keep_last_admin and config_items.is_last_admin(tx, name):
            return Change("~", self.kind, name, existing.pop(name), LAST_ADMIN)
        assert kind.remove is not None
        with naming_errors(self.kind, name):
            kind.remove(tx, origin, name, now)
        return Change("-", self.kind, name, existing.pop(name))


Step = Put | Prune


def _current_name(view: View, kind: Kind, name: Name) -> Name:
    return managed_members.resolve(view, name) if kind.word == "member" else name


def has_value(kind: Kind, existing: Parts, name: Name, value: Any) -> bool:
    """Whether an item needs no change."""
    if kind.word == PUBLISHER:  # its name has every field that an apply changes
        return name in existing
    return (existing[name] == value) if name in existing else (value in kind.defaults)


@contextmanager
def naming_errors(kind: str, name: Name) -> Iterator[None]:
    """Add the item's name to an error."""
    try:
        yield
    except (Invalid, NotFound, KeyInvalid) as error:
        errors: Errors = {"": str(error)}
        if isinstance(error, Invalid):
            errors = error.errors
        raise Invalid({title(kind, name)[:300]: errors}) from None


def title(kind: str, name: Name) -> str:
    """Return an item's display name, such as `member acme mara`, without a publisher's claims."""
    return " ".join(filter(None, (kind, *(name[:2] if kind == PUBLISHER else name))))
