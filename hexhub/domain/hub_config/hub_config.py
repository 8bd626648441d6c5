"""Exports and applies hub.yaml.

A file is compared with the hub item by item, so it may be partial and applying it is idempotent.
Every item that a file names becomes managed (`AppliedPart`). Only managed items are pruned. A plan
runs the same code as an apply, in a transaction that is discarded.
"""

from __future__ import annotations

import hashlib
from collections import defaultdict
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any

import msgspec

from cluster import KeyInvalid, Transaction, View
from hexhub.domain.core import validation
from hexhub.domain.core.audit import Origin
from hexhub.domain.hub_config import config_items, webhooks_items
from hexhub.domain.hub_config.config_items import KINDS, Kind, Name, Parts
from hexhub.domain.hub_config.webhooks_items import HOOK, Box
from hexhub.domain.rules import release_rules
from hexhub.domain.trusted_publishing.ci_claims import GITHUB
from hexhub.domain.webhooks import webhooks
from hexhub.errors import Errors, Invalid, NotFound
from hexhub.formats.hub_config_file import HubFile, Organization, Package, Publishing
from hexhub.schema import PUBLIC, AppliedPart

CHANGES_MAX = 500
"""The limit for one transaction, which blocks other requests while it runs."""


@dataclass(frozen=True, slots=True)
class Change:
    """One line of a plan. `sign`: `+` created, `~` changed, `-` deleted."""

    sign: str
    kind: str
    name: Name
    before: Any = None
    after: Any = None


BOOKKEEPING = Change("=", "", ())
"""A write that only changes which items are managed. Transactions count it; plans omit it."""
LAST_ADMIN = "admin (kept as the last administrator, and no longer managed)"


class TooManyChanges(Invalid):
    """The changes exceed the limit of one transaction."""


class PlanRollback(Exception):
    """Rolls back a dry-run transaction, and carries the changes that it would have made."""

    def __init__(self, changes: list[Change]) -> None:
        super().__init__()
        self.changes = changes


def version(file: HubFile) -> str:
    """Return a hash of an exported configuration, to detect concurrent changes."""
    return hashlib.sha256(msgspec.json.encode(file)).hexdigest()[:32]


def export_config(view: View) -> HubFile:
    """Export the hub's configuration in a stable order."""
    existing = {kind.word: sorted(kind.there(view), key=lambda part: part[0]) for kind in KINDS}
    of: dict[str, dict[str, Any]] = defaultdict(dict)
    for (name,), _ in existing["organization"]:
        of[name]["members"] = {}
    for (name, who), role in existing["member"]:
        of[name]["members"][who] = role
    for (name,), seats in existing["seats"]:
        of[name]["seats"] = seats
    for (name,), quota in existing["quota"]:
        of[name]["quota"] = quota
    for (name, _), rule in existing["rule"]:
        of[name].setdefault("rules", []).append(rule)
    for (name, policy), value in existing["policy"]:
        of[name].setdefault("policies", {})[policy] = value
    for (name, package, _), value in existing["publisher"]:
        of[name].setdefault("publishers", {}).setdefault(package, []).append(value)
    _export_protections(existing, of)
    for (name, hook), value in existing[HOOK]:
        of[name or PUBLIC].setdefault("hooks", {})[hook] = value
    groups: dict[str, list[str]] = defaultdict(list)
    for (group, where), role in existing["group"]:
        groups[group].append(f"{where}:{role}" if where else role)
    found: dict[str, Any] = {
        "organizations": {name: part for name, part in sorted(of.items()) if name != PUBLIC},
        "groups": groups,
        "issuers": {name: value for (name,), value in existing["issuer"] if name != GITHUB},
        **of[PUBLIC],
        "reserved_names": [name for (name,), _ in existing["reserved name"]],
        "notice": next((value for _, value in existing["notice"]), None),
    }
    return config_items.to_hub_file({name: part for name, part in found.items() if part})


def _export_protections(
    existing: dict[str, list[tuple[Name, Any]]], of: dict[str, dict[str, Any]]
) -> None:
    for field in Publishing.__struct_fields__:
        for (name,), value in existing[config_items.kind_of(field)]:
            of[name].setdefault("publishing", {})[field] = value
    for (name,), value in existing["retention"]:
        of[name]["retention"] = value
    for (name, project, advisory), value in existing[config_items.ACCEPTED_ADVISORY]:
        entry = {"advisory": advisory, "project": project or None, **value}
        of[name].setdefault("accepted_advisories", []).append(entry)
    settings = (
        (name, field, value)
        for field in Package.__struct_fields__
        for name, value in existing[config_items.kind_of(field, of_package=True)]
    )
    for (name, package), field, value in sorted(settings):
        of[name].setdefault("packages", {}).setdefault(package, {})[field] = value


def collect_items(
    files: Iterable[HubFile], now: datetime, *, prune: bool = False
) -> dict[str, Parts]:
    """Return the items of the files by kind. Raises Invalid for conflicts or an empty prune."""
    found: dict[str, Parts] = {kind.word: {} for kind in KINDS}
    has_blank_file = False
    for file in files:
        has_blank_file |= file == HubFile()
        for kind, name, value in _parts(file, now):
            if found[kind].setdefault(name, value) != value:
                raise Invalid({" ".join((kind, *name)): "is in two files, with different values"})
    if prune and (has_blank_file or not any(found.values())):
        raise Invalid({"prune": "a file is empty, so nothing was applied. Restore or delete it"})
    return found


def _parts(file: HubFile, now: datetime) -> Iterator[tuple[str, Name, Any]]:
    for name, issuer in (file.issuers or {}).items():
        yield "issuer", (name,), config_items.to_builtins(issuer)
    for group, rights in (file.groups or {}).items():
        for right in rights:
            where, _, role = right.rpartition(":")
            yield "group", (group, where), role
    for pattern in file.reserved_names or ():
        yield "reserved name", (pattern,), None
    if file.notice is not None:
        yield "notice", (), config_items.notice_value(file.notice)
    public = Organization(
        rules=file.rules,
        quota=file.quota,
        publishers=file.publishers,
        packages=file.packages,
        hooks=file.hooks,
    )
    yield from _of_repository(PUBLIC, public, now)
    for name, organization in (file.organizations or {}).items():
        yield "organization", (name.lower(),), None
        yield from _of_repository(name.lower(), organization or Organization(), now)


def _of_repository(name: str, of: Organization, now: datetime) -> Iterator[tuple[str, Name, Any]]:
    for who, role in (of.members or {}).items():
        yield "member", (name, who), role
    if of.seats is not None:
        yield "seats", (name,), of.seats
    if of.quota is not None:
        yield "quota", (name,), config_items.to_builtins(of.quota)
    for line in of.rules or ():
        rule = release_rules.parse_rule(line, now, name)
        yield "rule", (name, rule.id), release_rules.format_rule(rule)
    for policy, value in (of.policies or {}).items():
        yield "policy", (name, policy), config_items.policy_value(value)
    for package, jobs in (of.publishers or {}).items():
        for job in jobs:
            value = config_items.publisher_value(job, name)
            yield "publisher", (name, package, config_items.identity(value)), value
    yield from _protections(name, of, now)
    for hook, given in (of.hooks or {}).items():
        yield HOOK, ("" if name == PUBLIC else name, hook), config_items.to_builtins(given)


def _protections(name: str, of: Organization, now: datetime) -> Iterator[tuple[str, Name, Any]]:
    for field, value in config_items.to_builtins(of.publishing or Publishing()).items():
        yield config_items.kind_of(field), (name,), value
    if of.retention is not None:
        with _named("retention", (name,)):
            yield "retention", (name,), config_items.retention_value(of.retention, now)
    for accepted in of.accepted_advisories or ():
        yield config_items.ACCEPTED_ADVISORY, *config_items.acceptance(name, accepted)
    for package, given in (of.packages or {}).items():
        settings = config_items.to_builtins(given)
        with _named("package", (name, package)):
            validation.check({"name": validation.package_name(package)})
            if given.retention is not None:
                settings["retention"] = config_items.retention_value(given.retention, now)
        for field, value in settings.items():
            yield config_items.kind_of(field, of_package=True), (name, package), value


def apply(
    tx: Transaction,
    origin: Origin,
    wanted: dict[str, Parts],
    box: Box,
    now: datetime,
    *,
    prune: bool,
    plan: bool,
    most: int = CHANGES_MAX,
) -> list[Change]:
    """Apply the wanted items; with `prune`, delete the managed items that are not among them.

    Raises Invalid naming the item, TooManyChanges beyond `most` writes, and PlanRollback
    for a `plan`.
    """
    found = []
    for writes, change in enumerate(apply_lazily(tx, origin, wanted, box, now, prune=prune), 1):
        if change is not BOOKKEEPING:
            found.append(change)
        if (len(found) if plan else writes) > most:
            raise TooManyChanges(
                {"files": f"contain more than {most} changes: apply some of them first"}
            )
    if plan:
        raise PlanRollback(found)
    return found


def apply_lazily(
    tx: Transaction,
    origin: Origin,
    wanted: dict[str, Parts],
    box: Box,
    now: datetime,
    *,
    prune: bool,
) -> Iterator[Change]:
    """Write the wanted configuration items one at a time, yielding each change.

    The caller may stop after any change and resume later.
    """
    count = 0
    hooks_ = webhooks_items.resolve_all(tx, wanted[HOOK], box, now)
    wanted = wanted | {"member": config_items.resolve_members(tx, wanted["member"])}
    wanted = wanted | {HOOK: {name: value for name, (value, _) in hooks_.items()}}
    with_admin = {name[0] for name, role in wanted["member"].items() if role == "admin"}
    managed = {(row.kind, row.name) for row in tx.scan(AppliedPart)}
    for kind in KINDS:
        items = wanted[kind.word]
        existing = dict(kind.there(tx)) if items else {}
        for name, value in sorted(items.items(), key=_administrators_first):
            adopted = (kind.word, name) not in managed
            if adopted:
                tx.put(_applied(kind, name, now))
            same = (existing[name] == value) if name in existing else (value in kind.defaults)
            if same and not kind.is_broken(tx, name):
                if adopted:
                    yield BOOKKEEPING
                continue
            # A publisher's ID is its creation time.
            moment = now + timedelta(microseconds=count)
            count += 1
            previous = name
            with _named(kind.word, name):
                if kind.word == "organization":
                    config_items.create_organization(
                        tx, origin, name[0], name[0] in with_admin, moment
                    )
                elif kind.word == HOOK:
                    webhooks.save(tx, origin, hooks_[name][1], moment)
                else:
                    kind.put(tx, origin, name, value, moment)
                if kind.word == "publisher":
                    previous = _replace_publisher(tx, origin, kind, name, items, moment)
            sign = "~" if previous in existing else "+"
            yield Change(sign, kind.word, name, existing.get(previous), value)
    if prune:
        yield from _prune(tx, origin, wanted, now + timedelta(microseconds=count))


def _replace_publisher(
    tx: Transaction, origin: Origin, kind: Kind, name: Name, wanted: Parts, now: datetime
) -> Name:
    """Remove the managed publisher that `name` is an edit of. Returns its name, or else `name`."""
    assert kind.remove is not None
    for old in config_items.edited_publishers(tx, name, wanted[name]):
        row = tx.get(AppliedPart, _applied(kind, old, now).id)
        if row is not None and old not in wanted:
            tx.delete(row)
            kind.remove(tx, origin, old, now)
            return old
    return name


def _administrators_first(part: tuple[Name, Any]) -> tuple[bool, Name]:
    """Sort administrators first, so that an organization has one at every step."""
    return part[1] != "admin", part[0]


@contextmanager
def _named(kind: str, name: Name) -> Iterator[None]:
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
    return " ".join(filter(None, (kind, *(name[:2] if kind == "publisher" else name))))


def serialize_change(change: Change) -> dict[str, Any]:
    """Serialize a change for the CLI and the API."""
    return {
        "sign": change.sign,
        "part": title(change.kind, change.name),
        "before": change.before,
        "after": change.after,
    }


def _prune(
    tx: Transaction, origin: Origin, wanted: dict[str, Parts], now: datetime
) -> Iterator[Change]:
    """Delete the managed items that are no longer wanted."""
    managed: dict[str, list[AppliedPart]] = defaultdict(list)
    for row in sorted(tx.scan(AppliedPart), key=lambda row: row.name):
        managed[row.kind].append(row)
    with_members = {name[0] for name in wanted["member"]}
    for kind in reversed(KINDS):
        if kind.remove is None or not managed[kind.word]:
            continue
        existing, is_member = dict(kind.there(tx)), kind.word == "member"
        for row in managed[kind.word]:
            name = config_items.member_name(tx, row.name) if is_member else row.name
            if name in wanted[kind.word]:
                continue
            tx.delete(row)
            if name not in existing:
                yield BOOKKEEPING
            elif is_member and name[0] not in with_members and config_items.is_last_admin(tx, name):
                # Organizations are never pruned, and each needs an administrator.
                yield Change("~", kind.word, name, existing.pop(name), LAST_ADMIN)
            else:
                with _named(kind.word, name):
                    kind.remove(tx, origin, name, now)
                yield Change("-", kind.word, name, existing.pop(name))


def _applied(kind: Kind, name: Name, now: datetime) -> AppliedPart:
    digest = hashlib.sha256("\0".join((kind.word, *name)).encode()).hexdigest()
    return AppliedPart(id=digest, kind=kind.word, name=name, applied_at=now)
