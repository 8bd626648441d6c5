"""Builds webhook payloads from audit records: JSON events or chat messages."""

from __future__ import annotations

from urllib.parse import quote

import msgspec

from hexhub.domain.core import events
from hexhub.domain.webhooks import webhooks
from hexhub.formats.network import webhooks_chat
from hexhub.formats.text.control_characters import without_controls
from hexhub.schema import PUBLIC, Account, AuditRecord, Delivery, Hook

GONE = frozenset(
    {"release.remove", "release.revert", "release.reject", "release.withdraw", "release.expire"}
)
"""Events after which a release has no page."""
VERSION = 1
"""Payload schema version. Increment it for a breaking change."""


def build_body(hook: Hook, delivery: Delivery, record: AuditRecord, url: str) -> bytes:
    """Build the request body, which is identical for every attempt. `url` is the hub's URL."""
    link = url + path_of(record)
    if hook.format == webhooks.JSON:
        return msgspec.json.encode(build_event(delivery, record, url, link))
    return msgspec.json.encode(webhooks_chat.build_payload(hook.format, summarize(record), link))


def build_event(delivery: Delivery, record: AuditRecord, url: str, link: str) -> dict[str, object]:
    """Build the JSON event described in docs/webhooks.md."""
    actor = Account(record.by)
    return {
        "type": record.action,
        "version": VERSION,
        "id": delivery.id,
        "timestamp": record.moment,
        "hub": url,
        "organization": record.organization,
        "actor": {"type": actor.kind, "name": actor.name or None},
        "subject": {"name": _subject(record), "html_url": link},
        "text": summarize(record),
        "data": record.params,
    }


def summarize(record: AuditRecord) -> str:
    """Describe an event in one line."""
    anonymous = record.user or "An anonymous user"
    unnamed = {Account.OPERATOR: "The operator", Account.ANONYMOUS: anonymous}
    who = unnamed.get(record.by, Account(record.by).name)
    return without_controls(events.summarize(who, record.action, record.params))


def _subject(record: AuditRecord) -> str | None:
    """Return the name of the changed resource, such as `acme/core 2.1.0`, a key or a user."""
    found = events.template_values(record.params)
    if "package" in found:
        return " ".join(filter(None, (found["package"], found.get("version"))))
    fields = ("username", "user", "policy", "name", "organization", "repository", "about")
    return next((found[field] for field in fields if found.get(field)), None)


def path_of(record: AuditRecord) -> str:
    """Return the URL path of the changed resource, or else of the audit log."""
    found, kind = events.template_values(record.params), record.action.partition(".")[0]
    package, version = found.get("package"), found.get("version")
    removed = record.action in ("package.remove", "organization.delete")
    if kind == "project" and record.action != "project.remove" and record.organization:
        name = found["project"].partition("/")[2]
        ref = quote(found.get("ref", ""), safe="")
        return f"/orgs/{quote(record.organization)}/projects/{quote(name)}?ref={ref}"
    if package and version and record.action in ("release.stage", "docs.stage"):
        repository, _, name = package.rpartition("/")
        return f"/staged/{quote(repository or PUBLIC)}/{quote(name)}/{quote(version)}"
    if package and not removed:
        gone = record.action in GONE
        path = f"/packages/{quote(package)}"
        return path if gone or not version else f"{path}/{quote(version)}"
    if record.organization and not removed:
        page = f"/orgs/{quote(record.organization)}"
        tab = {"organization": "members", "key": "keys", "policy": "policies"}.get(kind, "audit")
        return webhooks.page_path(record.organization) if kind == "hook" else f"{page}?show={tab}"
    pages = {"hook": webhooks.page_path(""), "key": "/admin/keys", "problem": "/admin"}
    return pages.get(kind, "/admin/audit")
