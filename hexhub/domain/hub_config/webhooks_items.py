"""Webhooks in hub.yaml, which refers to their secrets by environment variable or file."""

from __future__ import annotations

import re
from collections.abc import Iterator
from datetime import datetime
from typing import Any, Protocol

import msgspec

from cluster import Transaction, View
from hexhub.domain.core.audit import Origin
from hexhub.domain.webhooks import webhooks
from hexhub.errors import Invalid, Malformed
from hexhub.formats.network import webhooks_signature
from hexhub.schema import Hook

HOOK = "hook"
Name = tuple[str, ...]
NAME = re.compile(r"[\w.-]{1,64}")
PLAIN = "url"
"""The key in `Hook.url_from` of a URL that is written directly in the file."""
CHANGED = {"value": "(another)"}


class SecretCipher(Protocol):
    """Encrypts, decrypts and generates the secrets of a configuration."""

    def seal(self, value: bytes, purpose: str = webhooks.PURPOSE) -> bytes:
        """Encrypt a secret."""

    def open(self, wrapped: bytes, purpose: str = webhooks.PURPOSE) -> bytes:
        """Decrypt a secret. Raises Malformed."""

    def make(self) -> bytes:
        """Generate a signing secret."""


def list_current(view: View) -> Iterator[tuple[Name, Any]]:
    """Yield every webhook as a configuration item. An unnamed webhook is identified by its ID."""
    for row in view.scan(Hook):
        yield _name(row), to_config(row)


def _name(row: Hook) -> Name:
    return row.organization, row.name or row.id


def to_config(row: Hook) -> dict[str, Any]:
    """Return a webhook as it appears in hub.yaml."""
    found = {
        "url": row.url_from.get(PLAIN) or row.url_from or _variable(_name(row)),
        "format": None if row.format == _default_format(row) else row.format,
        "events": None if row.events == ("*",) else list(row.events),
        "secret": row.secret_from or None,
        "active": None if row.off is None else False,
    }
    return {key: value for key, value in found.items() if value is not None}


def _default_format(row: Hook) -> str:
    return webhooks.detect_format(f"https://{row.address.partition('/')[0]}")


def _variable(name: Name, *of: str) -> dict[str, str]:
    """Return the default environment variable for a webhook's URL or secret."""
    words = "_".join(filter(None, (HOOK, *name, *of))).upper()
    return {"env": re.sub(r"\W", "_", words, flags=re.ASCII)}


def resolve_all(
    view: View, wanted: dict[Name, Any], box: SecretCipher, now: datetime
) -> dict[Name, tuple[Any, Hook]]:
    """Resolve the wanted webhooks to their configuration values and rows. Raises Invalid.

    A new row has no ID yet. A secret that was not supplied keeps its value if its source is
    unchanged, so a plan does not need secrets.
    """
    rows = {_name(row): row for row in view.scan(Hook)}
    found = {}
    for name, value in wanted.items():
        before = rows.get(name)
        try:
            after = _resolve(before, name, value, box, now)
        except Invalid as error:
            raise Invalid({" ".join(filter(None, (HOOK, *name))): error.errors}) from None
        config = to_config(after)
        if before is not None:
            _mark_changed(config, before, after)
        found[name] = (config, after)
    return found


def _mark_changed(config: dict[str, Any], before: Hook, after: Hook) -> None:
    """Mark changed secrets, so that a plan shows them even if their source is unchanged."""
    if before.url != after.url and isinstance(config["url"], dict):
        config["url"] = config["url"] | CHANGED
    if before.secrets != after.secrets:
        config["secret"] = config.get("secret", {}) | CHANGED


def _resolve(before: Hook | None, name: Name, value: Any, box: SecretCipher, now: datetime) -> Hook:
    if not NAME.fullmatch(name[1]):
        raise Invalid({"name": "must be at most 64 letters, digits, dots, dashes or underscores"})
    given = value["url"] if isinstance(value["url"], dict) else {PLAIN: value["url"]}
    url_from = _secret_source(given, _variable(name))
    secret = value.get("secret")
    secret_from = _secret_source(secret, _variable(name, "secret")) if secret is not None else {}
    row = _with_address(before, name, given.get(PLAIN) or given.get("value"), url_from, box, now)
    if secret is not None and secret.get("value"):
        row = _with_secret(row, _key(secret["value"]), box, now)
    elif secret_from and (before is None or before.secret_from != secret_from):
        raise Invalid({"secret": missing_secret(secret_from)})
    off = None if value.get("active") is not False else row.off or "disabled in hub.yaml"
    return msgspec.structs.replace(
        row,
        name=name[1],
        url_from=url_from,
        secret_from=secret_from,
        secrets=row.secrets or (box.seal(box.make()),),
        format=value.get("format") or _default_format(row),
        events=tuple(dict.fromkeys(value.get("events") or ("*",))),
        off=off,
    )


def _secret_source(given: Any, default: dict[str, str]) -> dict[str, str]:
    """Return a secret's source: an environment variable, a file or a literal URL."""
    return {key: given[key] for key in ("env", "file", PLAIN) if given.get(key)} or default


def _with_address(
    row: Hook | None,
    name: Name,
    url: str | None,
    url_from: dict[str, str],
    box: SecretCipher,
    now: datetime,
) -> Hook:
    if url is None:
        if row is None or url_from != (row.url_from or _variable(name)):
            raise Invalid({"url": missing_secret(url_from)})
        return row
    if problem := webhooks.url_problem(url):
        raise Invalid({"url": problem})
    if PLAIN in url_from and webhooks.detect_format(url) != webhooks.JSON:
        raise Invalid({"url": "is a secret: keep it out of the file and use {env: NAME}"})
    if row is not None and box.open(row.url) == url.encode():
        return row
    address, sealed = webhooks.redact_url(url), box.seal(url.encode())
    if row is not None:
        return msgspec.structs.replace(row, address=address, url=sealed)
    return Hook(
        organization=name[0],
        id="",
        address=address,
        url=sealed,
        secrets=(),
        made_by="",
        created_at=now,
        updated_at=now,
    )


def _with_secret(row: Hook, key: bytes, box: SecretCipher, now: datetime) -> Hook:
    """Set the signing secret. The previous secret also signs for one day."""
    if not row.secrets:
        return msgspec.structs.replace(row, secrets=(box.seal(key),))
    if box.open(row.secrets[0]) == key:
        return row
    secrets = (box.seal(key), row.secrets[0])
    return msgspec.structs.replace(row, secrets=secrets, old_until=now + webhooks.ROTATION)


def _key(text: str) -> bytes:
    try:
        return webhooks_signature.decode_secret(text)
    except Malformed as error:
        raise Invalid({"secret": str(error)}) from None


def missing_secret(place: dict[str, str]) -> str:
    """Return the error message for a required secret that was not supplied."""
    if "file" in place:
        return f"the file {place['file']} is missing or empty"
    return f"the variable {place.get('env')} is not set where the file is applied"


def remove(tx: Transaction, origin: Origin, name: Name, now: datetime) -> None:
    """Remove a webhook by its name in hub.yaml."""
    for row in list(tx.scan(Hook)):
        if _name(row) == name:
            webhooks.remove(tx, origin, row.organization, row.id, now)
