"""The replicated key lists of the upstreams: one row for each set of root keys."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from datetime import datetime
from itertools import takewhile
from typing import TypeAlias

import msgspec

from cluster import Transaction, View
from hexhub.domain.core import settings
from hexhub.formats.repository import key_chain
from hexhub.formats.repository.key_chain import ChainError, KeyLists, Roots
from hexhub.schema import Setting

Signers: TypeAlias = Mapping[str, datetime | None]
"""When the hub learned of each signing key's revocation, by ID. None: the key is active."""


class _Row(msgspec.Struct, frozen=True):
    intermediate: bytes
    signing: bytes
    signers: dict[str, datetime | None]


_decode = msgspec.msgpack.Decoder(_Row).decode


def row_name(roots: Roots) -> str:
    """Return the name of the `Setting` that has the lists for these roots."""
    return settings.KEY_LISTS + roots.digest


def read(view: View, roots: Roots) -> tuple[KeyLists, Signers] | None:
    """Return the stored lists, verified again. They may have expired, or be outdated."""
    if (stored := settings.get(view, row_name(roots))) is None:
        return None
    row, any_version = _decode(stored), Roots(roots.keys, roots.threshold)
    try:
        lists = key_chain.verify_lists(any_version, row.intermediate, row.signing, now=None)
    except ChainError:
        return None
    return lists, row.signers


def may_replace(roots: Roots, old: KeyLists, new: KeyLists) -> bool:
    """Whether `new` is neither a rollback of `old` nor in conflict with it."""
    try:
        key_chain.verify_lists(roots, new.intermediate.body, new.signing.body, stored=old, now=None)
    except ChainError:
        return False
    return True


def update_signers(known: Iterable[Signers], lists: KeyLists, now: datetime) -> Signers:
    """A key that the lists omit counts as revoked, so the earlier ones are remembered."""
    merged: dict[str, datetime | None] = dict.fromkeys(lists.listed_signers)
    for signers in known:
        merged |= {id: merged.get(id) or at for id, at in signers.items()}
    return {id: None if id in lists.signing_keys else at or now for id, at in merged.items()}


def put(tx: Transaction, roots: Roots, lists: KeyLists, signers: Signers, now: datetime) -> None:
    """Store verified lists, unless another member has stored these or newer ones."""
    old, _ = read(tx, roots) or (None, None)
    if old is not None and (old.identity == lists.identity or not may_replace(roots, old, lists)):
        return
    # After a change of the roots, the other rows name the keys that signed the cached files.
    rows = tx.scan(Setting, after=(settings.KEY_LISTS,))
    own = takewhile(lambda each: each.name.startswith(settings.KEY_LISTS), rows)
    merged = update_signers([*(_decode(each.value).signers for each in own), signers], lists, now)
    row = _Row(lists.intermediate.body, lists.signing.body, dict(merged))
    tx.put(Setting(name=row_name(roots), value=msgspec.msgpack.encode(row)))
