"""Finds the managed items that a request changed, which the next apply would restore.

Every change has an audit record, so no route needs to know about hub.yaml. Members and publishers
are the exceptions: their records do not identify the file's entry.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from cluster import View
from hexhub.domain.core.change_notices import ChangeNotice, NoticeKind
from hexhub.domain.core.managed_items import get_managed
from hexhub.domain.core.typed_names import abbreviate
from hexhub.domain.hub_config import config_items, steps
from hexhub.domain.hub_config.config_items import Name, kind_of
from hexhub.domain.operations import sources
from hexhub.schema import AuditRecord


def find_notices(view: View, records: Iterable[AuditRecord]) -> Iterator[ChangeNotice]:
    """Warn about the managed items among the changes that these records describe."""
    items = dict.fromkeys(item for row in records for item in _items(row))
    if titles := [f"'{steps.title(*item)[:200]}'" for item in items if get_managed(view, *item)]:
        yield ChangeNotice(
            NoticeKind.MANAGED_ITEM,
            f"hub.yaml manages {abbreviate(titles)}.",
            "Update the file too, or the next apply restores its values.",
        )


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
        case ["sso", "require"], _:
            yield config_items.SSO_REQUIREMENT, ()
        case ["sso", "exempt" | "unexempt"], {"username": name}:
            yield config_items.SSO_EXEMPTION, (name,)
        case ["public_packages", _], _:
            yield config_items.PUBLIC_PACKAGES, ()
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
