"""Exports and applies hub.yaml.

A file is compared with the hub item by item, so it may be partial and applying it is idempotent.
Every item that a file names becomes managed (`AppliedPart`). Only managed items are pruned. A plan
runs the same code as an apply, in a transaction that is discarded.
"""

from __future__ import annotations

import hashlib
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping
from datetime import datetime, timedelta
from typing import Any, NoReturn

import msgspec

from cluster import Record, Transaction, View
from hexhub.domain.accounts import memberships
from hexhub.domain.core import change_notices, validation
from hexhub.domain.core.audit import Origin
from hexhub.domain.core.change_notices import ChangeNotice
from hexhub.domain.core.managed_items import get_managed
from hexhub.domain.hub_config import (
    config_items,
    publisher_items,
    steps,
    upstream_items,
    webhooks_items,
)
from hexhub.domain.hub_config.config_items import ALLOWED_NAME, KINDS, REMOVED_ISSUER, Name, Parts
from hexhub.domain.hub_config.member_entries import Members
from hexhub.domain.hub_config.steps import Change, CurrentItems, Prune, Put, Step
from hexhub.domain.hub_config.upstream_items import UPSTREAM
from hexhub.domain.hub_config.webhooks_items import HOOK, SecretCipher
from hexhub.domain.operations import sources
from hexhub.domain.rules import release_rules
from hexhub.domain.sso import requirement
from hexhub.domain.trusted_publishing import config_values
from hexhub.domain.trusted_publishing.issuers import GITHUB
from hexhub.errors import Invalid
from hexhub.formats.configuration.hub_config_file import (
    HubFile,
    Organization,
    Package,
    Publishing,
    Sso,
    rule_entry,
    rule_line,
)
from hexhub.schema import PUBLIC, AppliedPart, Hook, NamedUpstream

CHANGES_MAX = 500
SIZE_MAX = 256 * 1024
"""The limits for an apply in one transaction: its steps and its bytes."""


class TooManyChanges(Invalid):
    """The changes exceed a limit."""

    def __init__(self, most: int) -> None:
        super().__init__({"files": f"contain more than {most} changes: apply some of them first"})


class PlanRollback(Exception):
    """Rolls back a dry-run transaction, and carries its steps, changes and lockouts."""

    def __init__(
        self, steps: list[Step], changes: list[Change], lockouts: list[ChangeNotice]
    ) -> None:
        super().__init__()
        self.steps = steps
        self.changes = changes
        self.lockouts = lockouts


def version(file: HubFile) -> str:
    """Return a hash of an exported configuration, to detect concurrent changes."""
    return hashlib.sha256(msgspec.json.encode(file)).hexdigest()[:32]


def export_config(view: View) -> HubFile:
    """Export the hub's configuration in a stable order."""
    existing = {kind.word: sorted(kind.there(view), key=lambda part: part[0]) for kind in KINDS}
    of: dict[str, dict[str, Any]] = defaultdict(dict)
    for (name,), _ in existing["organization"]:
        of[name]["members"] = {}
    names = sorted(of)  # other rows may name an organization that is being deleted
    for (name, who), role in existing["member"]:
        of[name].setdefault("members", {})[who] = role
    for (name,), seats in existing["seats"]:
        of[name]["seats"] = seats
    for (name,), quota in existing["quota"]:
        of[name]["quota"] = quota
    for (name, _), rule in existing["rule"]:
        if view.get(NamedUpstream, name) is None:
            of[name].setdefault("rules", []).append(rule_entry(rule))
        else:
            qualified = rule.replace("deny ", f"deny {name}/", 1)
            of[PUBLIC].setdefault("rules", []).append(rule_entry(qualified))
    for (name, policy), value in existing["policy"]:
        of[name].setdefault("policies", {})[policy] = value
    for (name, package, _), value in existing["publisher"]:
        of[name].setdefault("publishers", {}).setdefault(package, []).append(value)
    for (name, package), wins in existing[ALLOWED_NAME]:
        of[name].setdefault("allowed_names", {})[package] = wins
    _export_protections(existing, of)
    for (name, hook), value in existing[HOOK]:
        of[name or PUBLIC].setdefault("hooks", {})[hook] = value
    groups: dict[str, list[str]] = defaultdict(list)
    for (group, where), role in existing["group"]:
        if not where or where in names:
            groups[group].append(f"{where}:{role}" if where else role)
    sso = {
        "require": dict(existing[config_items.SSO_REQUIREMENT]).get(()),
        "exempt": [name for (name,), _ in existing[config_items.SSO_EXEMPTION]],
    }
    found: dict[str, Any] = {
        "organizations": {name: of[name] for name in names},
        "groups": groups,
        "sso": {name: part for name, part in sso.items() if part},
        "issuers": _export_issuers(view, existing["issuer"]),
        "removed_issuers": [name for (name,), _ in existing[REMOVED_ISSUER]],
        "public_packages": dict(existing[config_items.PUBLIC_PACKAGES]).get(()),
        **of[PUBLIC],
        "upstreams": {name: value for (name,), value in existing[UPSTREAM]},
        "sources": [url for _, url in existing["source"]],
        "reserved_names": [name for (name,), _ in existing["reserved name"]],
        "notice": next((value for _, value in existing["notice"]), None),
    }
    return config_items.to_hub_file({name: part for name, part in found.items() if part})


def _export_issuers(view: View, existing: list[tuple[Name, Any]]) -> dict[str, Any]:
    """Omit the unchanged built-in issuer, unless it is managed: a prune would then remove it."""
    default = (GITHUB.name,), {"url": GITHUB.url, "kind": GITHUB.kind}
    return {
        name[0]: value
        for name, value in existing
        if (name, value) != default or get_managed(view, "issuer", name)
    }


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
    for name in found[REMOVED_ISSUER].keys() & found["issuer"].keys():
        raise Invalid(
            {f"issuer {name[0]}": "is also in removed_issuers: delete one of the entries"}
        )
    if prune and (has_blank_file or not any(found.values())):
        raise Invalid({"prune": "a file is empty, so nothing was applied. Restore or delete it"})
    return found


def _parts(file: HubFile, now: datetime) -> Iterator[tuple[str, Name, Any]]:
    for name, issuer in (file.issuers or {}).items():
        yield "issuer", (name,), config_items.to_builtins(issuer)
    for name in file.removed_issuers or ():
        yield REMOVED_ISSUER, (name,), None
    for group, rights in (file.groups or {}).items():
        for right in rights:
            where, _, role = right.rpartition(":")
            yield "group", (group, where), role
    sso = file.sso or Sso()
    for name in sso.exempt or ():
        yield config_items.SSO_EXEMPTION, (name.lower(),), None
    if sso.require is not None:
        with steps.naming_errors(config_items.SSO_REQUIREMENT, ()):
            duration = requirement.parse(sso.require)
        yield config_items.SSO_REQUIREMENT, (), requirement.format_duration(duration)
    if file.public_packages is not None:
        yield config_items.PUBLIC_PACKAGES, (), file.public_packages
    for name, upstream in (file.upstreams or {}).items():
        yield UPSTREAM, (name,), config_items.to_builtins(upstream)
    for text in file.sources or ():
        with steps.naming_errors("source", ()):  # an invalid URL may contain a password
            url = sources.parse(text)
        yield "source", (url.location,), url.url
    for pattern in file.reserved_names or ():
        yield "reserved name", (pattern,), None
    if file.notice is not None:
        yield "notice", (), config_items.notice_value(file.notice)
    public = Organization(
        rules=file.rules,
        quota=file.quota,
        publishers=file.publishers,
        packages=file.packages,
        allowed_names=file.allowed_names,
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
    for line in map(rule_line, of.rules or ()):
        rule = release_rules.parse_rule(line, now, None if name == PUBLIC else name)
        yield "rule", (rule.repository, rule.id), release_rules.format_rule(rule)
    for policy, value in (of.policies or {}).items():
        yield "policy", (name, policy), config_items.policy_value(value)
    for package, jobs in (of.publishers or {}).items():
        for job in jobs:
            with steps.naming_errors("publisher", (name, package)):
                value = config_values.publisher_value(job, name)
            yield "publisher", (name, package, config_values.identity(value)), value
    for package, wins in (of.allowed_names or {}).items():
        yield ALLOWED_NAME, (name, package), wins
    yield from _protections(name, of, now)
    for hook, given in (of.hooks or {}).items():
        yield HOOK, ("" if name == PUBLIC else name, hook), config_items.to_builtins(given)


def _protections(name: str, of: Organization, now: datetime) -> Iterator[tuple[str, Name, Any]]:
    for field, value in config_items.to_builtins(of.publishing or Publishing()).items():
        yield config_items.kind_of(field), (name,), value
    if of.retention is not None:
        with steps.naming_errors("retention", (name,)):
            yield "retention", (name,), config_items.retention_value(of.retention, now)
    for accepted in of.accepted_advisories or ():
        yield config_items.ACCEPTED_ADVISORY, *config_items.acceptance(name, accepted)
    for package, given in (of.packages or {}).items():
        settings = config_items.to_builtins(given)
        with steps.naming_errors("package", (name, package)):
            validation.check({"name": validation.new_package_name(package, name)})
            if given.retention is not None:
                settings["retention"] = config_items.retention_value(given.retention, now)
        for field, value in settings.items():
            yield config_items.kind_of(field, of_package=True), (name, package), value


def apply(
    tx: Transaction,
    origin: Origin,
    wanted: dict[str, Parts],
    box: SecretCipher,
    now: datetime,
    *,
    prune: bool,
) -> list[Change]:
    """Apply the wanted items; with `prune`, delete the managed items that are not among them.

    Raises Invalid naming the item, and TooManyChanges if they do not fit in one transaction.
    """
    found = []
    for count, (_, change) in enumerate(_run(tx, origin, wanted, box, now, prune=prune), 1):
        if count > CHANGES_MAX or tx.size > SIZE_MAX:
            raise TooManyChanges(CHANGES_MAX)
        if change is not None:
            found.append(change)
    if tx.size > SIZE_MAX and tx.writes():
        raise TooManyChanges(CHANGES_MAX)
    return found


def dry_run(
    tx: Transaction,
    origin: Origin,
    wanted: dict[str, Parts],
    box: SecretCipher,
    now: datetime,
    *,
    prune: bool,
    most: int,
) -> NoReturn:
    """Like `apply`, for up to `most` changes, but raise PlanRollback at the end."""
    planned, changes = [], []
    for step, change in _run(tx, origin, wanted, box, now, prune=prune):
        planned.append(step)
        if change is not None:
            changes.append(change)
        if len(changes) > most:
            raise TooManyChanges(most)
    raise PlanRollback(planned, changes, change_notices.preview_lockouts(tx))


def _run(
    tx: Transaction,
    origin: Origin,
    wanted: dict[str, Parts],
    box: SecretCipher,
    now: datetime,
    *,
    prune: bool,
) -> Iterator[tuple[Step, Change | None]]:
    """Find and run one step at a time, because each may depend on those before it."""
    # An apply that an earlier release left unfinished lacks the newer kinds.
    wanted = config_items.convert_zero_quota({kind.word: {} for kind in KINDS} | wanted)
    resolved: dict[str, Mapping[Name, tuple[Any, Record]]] = {
        HOOK: webhooks_items.resolve_all(tx, wanted[HOOK], box, now),
        UPSTREAM: upstream_items.resolve_all(tx, wanted[UPSTREAM], box, now),
    }
    members = Members(tx, wanted["member"], prune=prune)
    wanted = wanted | {"member": members.wanted}
    rows: dict[tuple[str, Name], Record] = {}
    for kind, items in resolved.items():
        wanted[kind] = {name: value for name, (value, _) in items.items()}
        rows |= {(kind, name): row for name, (_, row) in items.items()}
    current = CurrentItems(tx, whole=True)
    for put in _puts(tx, wanted, members, rows, current):
        change = put.run(tx, origin, current, now)
        yield put, change
        if change is not None:
            now += timedelta(microseconds=1)  # a publisher's ID is its creation time
    current = CurrentItems(tx, whole=True)
    for step in _prunes(tx, wanted, members) if prune else ():
        yield step, step.run(tx, origin, current, now)
        now += timedelta(microseconds=1)


def _puts(
    view: View,
    wanted: dict[str, Parts],
    members: Members,
    rows: Mapping[tuple[str, Name], Record],
    current: CurrentItems,
) -> Iterator[Put]:
    """Yield a step for each wanted item that differs or is not managed yet.

    `rows` has the items with secrets, which are encrypted before a step is stored.
    """
    with_admin = {name[0] for name, role in wanted["member"].items() if role == "admin"}
    managed = {(row.kind, row.name) for row in view.scan(AppliedPart)}
    for kind in KINDS:
        items = wanted[kind.word]
        order = _built_in_first if kind.word == "issuer" else _administrators_first
        for name, value in sorted(items.items(), key=order):
            same = steps.has_value(kind, current.including(kind, name), name, value)
            bind = members.to_bind[name] if kind.word == "member" else ()
            unbind = members.to_unbind[name] if kind.word == "member" else ()
            if same and (kind.word, name) in managed and not (bind or unbind):
                continue
            is_edit = kind.word == "publisher" and not same
            row = rows.get((kind.word, name))
            yield Put(
                kind=kind.word,
                name=name,
                value=value,
                bind=bind,
                unbind=unbind,
                has_admin=kind.word == "organization" and name[0] in with_admin,
                replaces=publisher_items.find_edited(view, name, items) if is_edit else None,
                hook=row if isinstance(row, Hook) else None,
                upstream=row if isinstance(row, NamedUpstream) else None,
            )


def _administrators_first(part: tuple[Name, Any]) -> tuple[bool, Name]:
    """Sort administrators first, so that an organization has one at every step."""
    return part[1] != "admin", part[0]


def _built_in_first(part: tuple[Name, Any]) -> tuple[bool, Name]:
    """Sort the built-in issuer first, because another issuer may take over its default URL."""
    return part[0] != (GITHUB.name,), part[0]


def serialize_change(change: Change) -> dict[str, Any]:
    """Serialize a change for the CLI and the API."""
    notes = {
        "withholds": change.withholds,
        "suggestions": change.suggestions,
        "warnings": change.warnings,
    }
    return {
        "sign": change.sign,
        "part": steps.title(change.kind, change.name),
        "before": change.before,
        "after": change.after,
    } | {key: list(values) for key, values in notes.items() if values}


def _prunes(view: View, wanted: dict[str, Parts], members: Members) -> Iterator[Prune]:
    """Yield a step for each managed item that is no longer wanted."""
    managed: dict[str, list[Name]] = defaultdict(list)
    for row in view.scan(AppliedPart):
        managed[row.kind].append(row.name)
    managed["member"] = list(members.managed)
    with_members = {name[0] for name in wanted["member"]}
    items = [
        (kind.word, name)
        for kind in reversed(KINDS)
        if kind.remove
        for name in sorted(managed[kind.word])
    ]
    # Pruning a mapping to hub administration can demote the caller, which stops a large apply.
    for word, name in sorted(items, key=_is_administrator_mapping):
        is_member = word == "member"
        if name not in wanted[word]:
            keep = is_member and name[0] not in with_members
            unbind = members.to_unbind[name] if is_member else ()
            yield Prune(kind=word, name=name, unbind=unbind, keep_last_admin=keep)


def _is_administrator_mapping(item: tuple[str, Name]) -> bool:
    word, name = item
    return word == config_items.GROUP and name[1] == memberships.HUB
