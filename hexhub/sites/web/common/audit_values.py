"""Turns the params of an audit record into a readable target and details."""

from __future__ import annotations

from typing import Any

import msgspec

from hexhub.domain.auth.oauth_clients import CLI, LOCAL_MCP, SEEDED, SETUP
from hexhub.domain.core import events, provenance
from hexhub.formats.configuration import rule_names
from hexhub.formats.text.times import describe_duration
from hexhub.schema import PUBLIC, Account, AuditRecord, Provenance
from hexhub.sites.web.common.formatting import format_limit

TARGET_FIELDS = (
    "package", "project", "policy", "name", "username", "rule", "pattern", "address", "email",
    "network", "group", "user", "organization", "repository", "about",
)  # fmt: skip
"""The first of these fields in a record names its target."""
HIDDEN_FIELDS = frozenset({"id", "type", "user_agent", "release", "billing_active", "gravatar"})
VALUE_LENGTH_MAX = 200
CLIENT_NAMES = {each.client_id: each.name for each in (LOCAL_MCP, CLI, SETUP, *SEEDED.values())}
LABELS = {
    "bytes": "storage",
    "keep": "releases to keep",
    "keep_days": "days to keep",
    "require_ci_mapping": "required CI login mapping",
    "secret_scan_ignore": "secret scan exemptions",
}


def actor(record: AuditRecord) -> str:
    """The username, `org:NAME` or `operator`. A user of that name is `user:operator`."""
    if record.by == Account.format_user(Account.OPERATOR):
        return record.by
    if record.by == Account.ANONYMOUS and record.user:
        return record.user
    return Account(record.by).label


def _target_field(names: dict[str, str]) -> str:
    return next((field for field in TARGET_FIELDS if names.get(field)), "")


def target(record: AuditRecord) -> str:
    """The subject of the change, such as `acme/core 2.1.0`."""
    names = events.template_values(record.params)
    field = _target_field(names)
    if field == "rule":
        return _shorten(rule_names.display_name(names[field]))
    is_package = field == "package"
    return _shorten(
        package(record).removeprefix(f"{PUBLIC}/") if is_package else names.get(field, "")
    )


def package(record: AuditRecord) -> str:
    """The package of the change as `repository/name`, with its version. May be empty."""
    names = events.template_values(record.params)
    if not (name := names.get("package")):
        return ""
    name = name if "/" in name else f"{names.get('repository', PUBLIC)}/{name}"
    return f"{name} {names.get('version', '')}".strip()


def evicted_packages(record: AuditRecord) -> list[str]:
    """Every package of a bulk eviction, of which the details show only the first."""
    names = record.params.get("packages", ()) if record.action == "mirror.evict" else ()
    return [name.lower() for name in names]


def details(record: AuditRecord) -> str:
    """The remaining params with labels and units, such as `storage: 10 GiB; packages: 50`."""
    params = dict(record.params)
    if isinstance(summary := params.get("said"), str):
        return summary
    if params.pop(_target_field(events.template_values(params)), None) and record.params.get(
        "package"
    ):
        params.pop("repository", None)
    if (
        str(record.params.get("rule")).startswith("cooldown")
        and str(params.get("value")).isdecimal()
    ):
        params["minimum_age"] = describe_duration(int(params.pop("value")))
    if (client := params.get("client_id")) and params.get("client") == client:
        del params["client_id"]
        params["client"] = CLIENT_NAMES.get(client, client)
    if isinstance(params.get("bytes"), int):
        params["bytes"] = format_limit(params["bytes"])
    return "; ".join(
        f"{LABELS.get(field, field.replace('_', ' '))}: {_shorten(text)}"
        for field, value in params.items()
        if field not in HIDDEN_FIELDS and (text := _format(value))
    )


def describe_provenance(record: AuditRecord) -> str:
    """Describe a CI release: `Built from acme/core at 3f2c1a9 by publish.yml`. May be empty."""
    release = record.params.get("release")
    build_provenance = release.get("provenance") if isinstance(release, dict) else None
    if build_provenance is None or record.action != "release.publish":
        return ""
    return provenance.summarize(msgspec.convert(build_provenance, Provenance))


def _format(value: Any) -> str:
    if isinstance(value, bool):
        return "yes" if value else "no"
    if isinstance(value, list | tuple):
        return ", ".join(map(_format, value[:VALUE_LENGTH_MAX]))
    if isinstance(value, dict):
        if "domain" in value:
            return ":".join(str(value[part]) for part in ("domain", "resource") if value.get(part))
        if name := value.get("name") or value.get("username") or value.get("email"):
            return str(name)
        return ", ".join(f"{key} {text}" for key, part in value.items() if (text := _format(part)))
    return "" if value is None else str(value)


def _shorten(text: str) -> str:
    return text if len(text) <= VALUE_LENGTH_MAX else f"{text[:VALUE_LENGTH_MAX]}…"


FILTERS = {
    "audit_actor": actor,
    "audit_target": target,
    "audit_details": details,
    "built": describe_provenance,
}
