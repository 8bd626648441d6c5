"""Creates, finds and revokes API keys.

A key is stored as an HMAC-SHA256 digest: 32 hex digits locate the row, and the other 32 are
compared in constant time. Active keys are found through an index by owner and expiry time, so no
list reads expired keys. Revocation does not depend on a clock: a revoked key's expiry is no later
than its last change.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from datetime import datetime

import msgspec

from cluster import Transaction, View
from hexhub.domain.accounts import bulk_revocation, effective_credentials, organization_keys
from hexhub.domain.accounts.effective_credentials import KEYS, TOKENS
from hexhub.domain.auth import key_permissions, similar_keys
from hexhub.domain.core import audit, audit_params, change_notices, mail_queue, validation
from hexhub.domain.core.audit import Origin
from hexhub.domain.core.change_notices import ChangeNotice, NoticeKind
from hexhub.errors import Invalid, NotFound
from hexhub.formats.text.times import format_time
from hexhub.schema import Account, Key, KeyUse, Permission

NAME_SIZE_MAX = 255
"""In bytes, because names are part of a size-limited index key."""


def live(view: View, owner: str, now: datetime) -> list[Key]:
    """The keys of `user:NAME` or `org:NAME` that are not revoked, by name."""
    return sorted(effective_credentials.active_keys(view, owner, now), key=lambda key: key.name)


def has_live(view: View, owner: str, now: datetime) -> bool:
    """Whether an owner has a key that is not revoked."""
    return next(effective_credentials.active_keys(view, owner, now), None) is not None


def find(view: View, owner: str, name: str, now: datetime) -> Key:
    """A live key by its owner and name. Raises NotFound."""
    for key in _live_named(view, owner, name, now):
        return key
    raise NotFound


def _live_named(view: View, owner: str, name: str, now: datetime) -> Iterator[Key]:
    found = (effective_credentials.key(view, key) for key in view.find(Key, "owner", owner, name))
    return (key for key in found if not key.revoked(now))


def create(
    tx: Transaction,
    origin: Origin,
    owner: str,
    name: object,
    wanted: object,
    revoke_at: datetime | None,
    secret_hash: str,
    now: datetime,
    *,
    in_browser: bool = False,
) -> Key:
    """Create an API key. A duplicate name gets a numeric suffix.

    `secret_hash` is 64 hex digits. Raises Invalid (fields `name`, `permissions`, `revoke_at`), and
    Forbidden if the key would have more access than its creator.
    """
    problem = validation.label(name)
    if problem is None and len(str(name)) > validation.NAME_LENGTH_MAX:
        problem = f"should be at most {validation.NAME_LENGTH_MAX} character(s)"
    if problem is None and len(str(name).encode()) > NAME_SIZE_MAX:
        problem = f"should be at most {NAME_SIZE_MAX} byte(s)"
    validation.check(
        {
            "name": problem,
            "revoke_at": "must be in the future" if revoke_at and revoke_at <= now else None,
        }
    )
    given = key_permissions.parse_requested(tx, owner, wanted)
    key_permissions.require_grantable(tx, origin, owner, given, in_browser=in_browser)
    revoke_at = _limit_expiry(tx, origin, owner, revoke_at)
    key = add(tx, origin, owner, str(name), given, revoke_at, secret_hash, now)
    if key.name != name:
        text = f"The new key is named {key.name}, because the key {name} exists."
        change_notices.add(tx, ChangeNotice(NoticeKind.RENAMED_KEY, text, level="note"))
    return key


def _limit_expiry(
    tx: Transaction, origin: Origin, owner: str, requested: datetime | None
) -> datetime | None:
    """Keep an expiring personal key from renewing itself, directly or through a token."""
    source = origin.actor.key or origin.actor.exchanged_key
    if origin.operator or source is None or source.owner != owner or Account(owner).org:
        return requested
    if source.revoke_at is None or (requested is not None and requested <= source.revoke_at):
        return requested
    text = f"The new key expires at {format_time(source.revoke_at)}, like the key that created it."
    step = "For a later expiry, create the key on the website."
    change_notices.add(tx, ChangeNotice(NoticeKind.LIMITED_EXPIRY, text, step))
    return source.revoke_at


def add(
    tx: Transaction,
    origin: Origin,
    owner: str,
    name: str,
    given: tuple[Permission, ...],
    revoke_at: datetime | None,
    secret_hash: str,
    now: datetime,
) -> Key:
    """Store a new key whose permissions the caller has already checked."""
    key = Key(
        lookup=secret_hash[:32],
        verifier=secret_hash[32:],
        owner=owner,
        name=_free_name(tx, owner, name, now),
        permissions=given,
        made_by=organization_keys.creator_of(origin),
        generation=effective_credentials.generation(tx, owner),
        revoke_at=revoke_at,
        created_at=now,
        updated_at=now,
    )
    tx.put(key)
    _audit(tx, origin, "key.generate", key, now)
    notify_owner(tx, owner, "key_created", key.name, now, page=page_path(owner))
    return key


def revoke(tx: Transaction, origin: Origin, owner: str, name: str, now: datetime) -> Key:
    """Revoke a key by name and notify its owner. Raises NotFound."""
    key = revoke_row(tx, origin, find(tx, owner, name, now), now)
    notify_owner(tx, owner, "key_revoked", key.name, now)
    similar_keys.add_notice(tx, origin, key, now)
    return key


def revoke_all(tx: Transaction, origin: Origin, owner: str, now: datetime) -> None:
    """Revoke all active keys of an owner."""
    tx.mark_revocation()
    if has_live(tx, owner, now):
        bulk_revocation.revoke(tx, owner, KEYS, now, origin=origin)
        notify_owner(tx, owner, "keys_revoked", "", now)


def grant(
    tx: Transaction, origin: Origin, owner: str, name: str, requested: object, now: datetime
) -> Key:
    """Add a permission to a key. Raises NotFound, Invalid, Forbidden."""
    tx.mark_revocation()
    key = find(tx, owner, name, now)
    (given,) = key_permissions.parse_requested(tx, owner, [requested])
    key_permissions.require_grantable(tx, origin, owner, [given])
    if given in key.permissions:
        return key
    key_permissions.require_combinable((*key.permissions, given))
    if len(key.permissions) >= key_permissions.PERMISSIONS_MAX:
        raise Invalid(
            {"permissions": f"should have at most {key_permissions.PERMISSIONS_MAX} item(s)"}
        )
    narrowed = key.narrowed and given.domain != "organization"
    changed = msgspec.structs.replace(
        key,
        permissions=(*key.permissions, given),
        narrowed=narrowed,
        # An earlier revocation that is still pending must not remove the new permission.
        generation=effective_credentials.generation(tx, owner),
        updated_at=now,
    )
    tx.put(changed)
    _record(tx, origin, "key.grant", changed, given, now)
    return changed


def withdraw(
    tx: Transaction, origin: Origin, owner: str, name: str, requested: object, now: datetime
) -> Key:
    """Remove a permission from a key and revoke its tokens.

    Raises NotFound, and Invalid for the last permission.
    """
    key = find(tx, owner, name, now)
    taken = key_permissions.parse(owner, requested)  # the owner may have lost the resource
    remaining = tuple(each for each in key.permissions if each != taken)
    if len(remaining) == len(key.permissions):
        raise Invalid({"permissions": "the key does not have this permission"})
    if not remaining:
        raise Invalid({"permissions": "cannot remove the last permission: revoke the key instead"})
    changed = msgspec.structs.replace(key, permissions=remaining, updated_at=now)
    tx.put(changed)
    bulk_revocation.revoke(tx, owner, TOKENS, now, resource=key.lookup)
    _record(tx, origin, "key.withdraw", changed, taken, now)
    similar_keys.add_notice(tx, origin, changed, now)
    return changed


def record_uses(tx: Transaction, uses: list[KeyUse]) -> None:
    """Record the last use of each key that still exists."""
    for use in uses:
        if tx.get(Key, use.lookup) is not None:
            tx.put(use)


def revoke_row(tx: Transaction, origin: Origin, key: Key, now: datetime) -> Key:
    """Revoke a key without checking or notifying its owner."""
    revoked = msgspec.structs.replace(key, revoke_at=now, updated_at=now)
    tx.put(revoked)
    _audit(tx, origin, "key.remove", revoked, now)
    return revoked


def page_path(owner: str) -> str:
    """Return the path of the page that lists an owner's keys."""
    organization = Account(owner).org
    return f"/orgs/{organization}?show=keys" if organization else "/dashboard/keys"


def notify_owner(
    tx: Transaction, owner: str, template: str, name: str, now: datetime, **values: str
) -> None:
    """Queue an email about a key. S3 backups omit one with a `link`, which could be secret."""
    values |= {"name": name, "owner": Account(owner).name}
    mail_queue.queue_for_owner(tx, owner, template, values, now)


def _audit(tx: Transaction, origin: Origin, action: str, key: Key, now: datetime) -> None:
    organization = Account(key.owner).org
    audit.record(tx, origin, action, audit_params.key(key), now, organization=organization)


def _free_name(view: View, owner: str, name: str, now: datetime) -> str:
    if next(_live_named(view, owner, name, now), None) is None:
        return name
    taken = {key.name for key in live(view, owner, now)}
    numbered = re.compile(re.escape(name) + r"-(\d{1,9})")
    numbers = [int(match[1]) for other in taken if (match := numbered.fullmatch(other))]
    return f"{name}-{max([1, *numbers]) + 1}"


def _record(
    tx: Transaction, origin: Origin, action: str, key: Key, about: Permission, now: datetime
) -> None:
    text = f"{about.domain}:{about.resource}" if about.resource else about.domain
    organization = Account(key.owner).org
    params = audit_params.key(key) | {"permission": text}
    audit.record(tx, origin, action, params, now, organization=organization)
    if action == "key.grant":
        notify_owner(tx, key.owner, "key_granted", key.name, now, link=page_path(key.owner))
