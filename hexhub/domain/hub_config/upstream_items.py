"""Named upstreams in hub.yaml, which refers to their keys by environment variable or file."""

from __future__ import annotations

import re
from collections.abc import Iterator
from contextlib import suppress
from datetime import datetime
from typing import Any

from cluster import View
from hexhub.domain.hub_config.webhooks_items import CHANGED, Name, SecretCipher, missing_secret
from hexhub.domain.operations import upstreams
from hexhub.errors import Invalid, Malformed
from hexhub.schema import NamedUpstream

UPSTREAM = "upstream"


def list_current(view: View) -> Iterator[tuple[Name, Any]]:
    """Yield every named upstream as a configuration item."""
    for row in view.scan(NamedUpstream):
        yield (row.name,), _to_config(row)


def _to_config(row: NamedUpstream) -> dict[str, Any]:
    found = {
        "url": row.url,
        "org": row.organization,
        "public_key": row.public_key,
        "key": _key_source(row.name, row.key_from) if row.auth_key else None,
        "packages": list(row.packages),
    }
    return {key: value for key, value in found.items() if value}


def _key_source(name: str, given: dict[str, str]) -> dict[str, str]:
    variable = re.sub(r"\W", "_", f"REPOSITORY_{name}_KEY".upper(), flags=re.ASCII)
    return {key: given[key] for key in ("env", "file") if given.get(key)} or {"env": variable}


def resolve_all(
    view: View, wanted: dict[Name, Any], box: SecretCipher, now: datetime
) -> dict[Name, tuple[Any, NamedUpstream]]:
    """Resolve the wanted upstreams to their configuration values and rows. Raises Invalid."""
    rows = {row.name: row for row in view.scan(NamedUpstream)}
    found = {}
    for name, value in wanted.items():
        before = rows.get(name[0])
        try:
            after = _resolve(before, name[0], value, box, now)
        except Invalid as error:
            raise Invalid({f"{UPSTREAM} {name[0]}"[:300]: error.errors}) from None
        config = _to_config(after)
        if before is not None and after.auth_key not in (None, before.auth_key):
            config["key"] |= CHANGED
        found[name] = (config, after)
    return found


def _resolve(
    before: NamedUpstream | None, name: str, value: Any, box: SecretCipher, now: datetime
) -> NamedUpstream:
    """A stored key needs no value while its source and the URL are unchanged."""
    url, given = upstreams.parse_url(value["url"]), value.get("key")
    stored = before if before is not None and before.url == url and before.auth_key else None
    source, encrypted = _key_source(name, given or {}), None
    if given is not None and given.get("value"):
        key = upstreams.parse_key(given["value"]).encode()
        with suppress(Malformed):  # a key of a lost root secret is replaced
            if stored and stored.auth_key and box.open(stored.auth_key, upstreams.PURPOSE) == key:
                encrypted = stored.auth_key
        encrypted = encrypted or box.seal(key, upstreams.PURPOSE)
    elif given is not None and (stored is None or source != _key_source(name, stored.key_from)):
        raise Invalid({"key": missing_secret(source)})
    edit = upstreams.Edit(
        url=url,
        organization=value["org"],
        public_key=value["public_key"],
        auth_key=encrypted,
        key_from=source,
        packages=tuple(value.get("packages") or ()),
    )
    return upstreams.edited(before, name, edit, now)
