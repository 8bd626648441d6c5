"""Finds the managed items that a request changed, which the next apply would restore.

Every change has an audit record, so no route needs to know about hub.yaml. Members and publishers
are the exceptions: their records do not identify the file's entry.
"""

from __future__ import annotations

from collections.abc import Iterator
from datetime import datetime
from itertools import islice, takewhile

from cluster import View
from hexhub.domain.core import events
from hexhub.domain.core.managed_items import get_managed
from hexhub.domain.hub_config import config_items
from hexhub.domain.hub_config.config_items import Name, kind_of
from hexhub.domain.operations import sources
from hexhub.schema import AppliedPart, AuditRecord

RECORDS_MAX = 200


def changed_items(view: View, by: str, since: datetime, until: datetime) -> list[tuple[str, Name]]:
    """Return the kind and name of each managed item that this caller changed in a period."""
    if next(view.scan(AppliedPart), None) is None:
        return []
    end = events.format_timestamp(until)
    rows = view.scan(AuditRecord, after=(events.format_timestamp(since), "", ""))
    recent = takewhile(lambda row: row.moment <= end, islice(rows, RECORDS_MAX))
    items = dict.fromkeys(item for row in recent if row.by == by for item in _items(row))
    return [item for item in items if get_managed(view, *item)]


def _items(row: AuditRecord) -> Iterator[tuple[str, Name]]:
    where = row.organization or ""
    match row.action.split("."), row.params:
        case ["rule", _], {"repository": repository, "rule": id}:
            yield "rule", (repository, id)
        case ["hook", "change" | "remove"], {"id": id}:
            yield "hook", (where, row.params.get("name", id))
        case ["group", "map" | "unmap"], {"group": group}:
            yield config_items.GROUP, (group, where)
        case ["issuer" | "upstream" as kind, "add" | "change" | "remove"], {"name": name}:
            yield kind, (name,)
            yield f"removed {kind}", (name,)
        case ["name", _], {"pattern": pattern}:
            yield "reserved name", (pattern,)
        case ["name", _], {"repository": repository, "name": name}:
            yield config_items.ALLOWED_NAME, (repository, name)
        case ["source", "add" | "remove"], {"url": url}:
            yield "source", (sources.parse(url).location,)
        case ["notice", _], _:
            yield "notice", ()
        case _:
            yield from _repository_items(row, where)


def _repository_items(row: AuditRecord, where: str) -> Iterator[tuple[str, Name]]:
    match row.action.split("."), row.params:
        case ["quota", _], {"repository": repository}:
            yield "quota", (repository,)
        case ["billing", "change_seats"], _:
            yield "seats", (where,)
        case ["policy", _], {"policy": {"name": name}}:
            yield "policy", (where, name)
        case ["advisory", "accept" | "revoke"], {"scope": scope, "advisory": id}:
            yield config_items.ACCEPTED_ADVISORY, (where, scope.partition("/")[2], id)
        case ["publisher", "only"], {"package": {"repository": repository, "name": name}}:
            yield kind_of("trusted_only", of_package=True), (repository, name)
        case ["retention", "set" | "remove"], {"repository": repository, "package": name}:
            yield _setting("retention", repository, name)
        case ["publishing", "change"], {
            "repository": repository,
            "package": name,
            "changed": fields,
        }:
            yield from (_setting(field, repository, name) for field in fields)


def _setting(field: str, repository: str, package: str | None) -> tuple[str, Name]:
    name = (repository, package) if package else (repository,)
    return kind_of(field, of_package=bool(package)), name
