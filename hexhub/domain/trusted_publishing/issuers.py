"""OIDC issuers for trusted publishing. GitHub is built in, and the operator adds others."""

from __future__ import annotations

import re
from datetime import UTC, datetime
from urllib.parse import urlsplit

from cluster import Transaction, View
from hexhub.domain.auth import job_keys
from hexhub.domain.core import audit
from hexhub.domain.core.audit import Origin
from hexhub.domain.trusted_publishing import ci_claims, removed_publishers
from hexhub.errors import Invalid, NotFound
from hexhub.schema import Issuer, Publisher

NAME = re.compile(r"[a-z0-9][a-z0-9_-]{0,62}")
URL_LENGTH_MAX = 500
ISSUERS_MAX = 100

GITHUB = Issuer(
    name="github",
    url=ci_claims.GITHUB_URL,
    kind=ci_claims.GITHUB,
    created_at=datetime(2026, 1, 1, tzinfo=UTC),
)
"""The built-in issuer. A stored row with an empty URL marks it as removed."""


def list_all(view: View) -> list[Issuer]:
    """Return the active issuers, sorted by name."""
    rows = {GITHUB.name: GITHUB} | {row.name: row for row in view.scan(Issuer)}
    return [row for _, row in sorted(rows.items()) if row.url]


def find(view: View, name: str) -> Issuer:
    """Return an active issuer by name. Raises NotFound."""
    for row in list_all(view):
        if row.name == name:
            return row
    raise NotFound(f"no issuer {name}: hexhub issuer list shows them")


def by_url(view: View, url: object) -> Issuer | None:
    """Return the issuer whose URL exactly equals `url`, or None."""
    return next((row for row in list_all(view) if row.url == url), None)


def add(
    tx: Transaction, origin: Origin, name: object, url: object, kind: object, now: datetime
) -> Issuer:
    """Create or update an issuer. Raises Invalid."""
    errors = {}
    if not isinstance(name, str) or not NAME.fullmatch(name):
        errors["name"] = "must be lower-case letters, digits, - and _"
    if kind not in ci_claims.KINDS:
        errors["kind"] = f"must be one of {', '.join(ci_claims.KINDS)}"
    if problem := _url_problem(url):
        errors["url"] = problem
    other = by_url(tx, url)
    if not errors and other is not None and other.name != name:
        errors = {"url": f"is already used by the issuer {other.name}"}
    if not errors and len(list_all(tx)) >= ISSUERS_MAX:
        errors = {"name": f"exceeds the limit of {ISSUERS_MAX} issuers"}
    if errors:
        raise Invalid(errors)
    row = Issuer(name=str(name), url=str(url), kind=str(kind), created_at=now)
    tx.put(row)
    audit.record(tx, origin, "issuer.add", serialize(row), now)
    return row


def remove(tx: Transaction, origin: Origin, name: str, now: datetime) -> int:
    """Remove an issuer and its trusted publishers. Returns the number of publishers."""
    tx.mark_revocation()
    row = find(tx, name)
    publishers = list(tx.find(Publisher, "job", name))
    for each in publishers:
        removed_publishers.record(tx, each, now)
    job_keys.delete_publishers(tx, publishers, now)
    if name == GITHUB.name:
        tx.put(Issuer(name=name, url="", kind=row.kind, created_at=now))
    else:
        tx.delete(row)
    audit.record(tx, origin, "issuer.remove", serialize(row) | {"publishers": len(publishers)}, now)
    return len(publishers)


def serialize(row: Issuer) -> dict[str, object]:
    """Serialize an issuer's name, URL and kind."""
    return {"name": row.name, "url": row.url, "kind": row.kind}


def _url_problem(url: object) -> str | None:
    if not isinstance(url, str) or len(url) > URL_LENGTH_MAX or any(ord(c) <= 32 for c in url):
        return "must be a URL such as https://gitlab.example.com"
    try:
        parts = urlsplit(url)
        valid = parts.scheme in ("http", "https") and bool(parts.hostname)
    except ValueError:
        valid = False
    if not valid or parts.username or parts.query or parts.fragment:
        return "must be a URL such as https://gitlab.example.com"
    return None
