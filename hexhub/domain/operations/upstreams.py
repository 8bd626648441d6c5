"""Named upstreams: vendor repositories and hex.pm organizations, mirrored for one organization."""

from __future__ import annotations

import re
from dataclasses import dataclass
from datetime import datetime
from itertools import takewhile

import msgspec

from cluster import Transaction, View
from hexhub.domain.catalog import advisories
from hexhub.domain.core import audit, settings, validation
from hexhub.domain.core.audit import Origin
from hexhub.domain.operations import batches, cached_files, locks
from hexhub.errors import Invalid, Malformed, NotFound
from hexhub.formats.crypto import signing_key
from hexhub.formats.network import outbound_url
from hexhub.schema import (
    PUBLIC,
    CachedFile,
    CachedFileUse,
    NamedUpstream,
    Organization,
    PrefetchedFile,
    ReleaseFacts,
    Rule,
    Setting,
    UpstreamRemoval,
)

UPSTREAMS_MAX = 20
PACKAGES_MAX = 100
KEY_LENGTH_MAX = 4096
PURPOSE = "upstream key"
"""The encryption purpose of a vendor's key."""
NAME = re.compile(r"[A-Za-z0-9][A-Za-z0-9_.-]{0,63}")
PACKAGE_NAME = re.compile(r"[A-Za-z][A-Za-z0-9_]{0,127}")
RESERVED = frozenset({PUBLIC, "hub"})
"""Lock files use these names for the public repository."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Edit:
    """The fields to set on a new or existing upstream. None leaves a field unchanged."""

    url: str | None = None
    organization: str | None = None
    public_key: str | None = None
    auth_key: bytes | None = None
    """The encrypted key."""
    key_from: dict[str, str] | None = None
    packages: tuple[str, ...] | None = None


def find(view: View, name: str) -> NamedUpstream:
    """Return an upstream. Raises NotFound."""
    row = view.get(NamedUpstream, name) if NAME.fullmatch(name) else None
    if row is None:
        raise NotFound(f"no upstream is named {name[:64]}")
    return row


def of_organization(view: View, organization: str) -> list[NamedUpstream]:
    """Return the upstreams that an organization can fetch from."""
    return [row for row in view.scan(NamedUpstream) if row.organization == organization]


def vendors_of(view: View, organization: str) -> list[str]:
    """Return the names of the upstreams on which an organization's packages may depend.

    Not hex.pm organizations: clients call those `hexpm:NAME`, and would not find `NAME`.
    """
    return [row.name for row in of_organization(view, organization) if not is_organization(row)]


def fingerprint(row: NamedUpstream) -> str:
    """Return the fingerprint of an upstream's public key."""
    return signing_key.fingerprint(signing_key.load_public_key(row.public_key.encode()))


def is_organization(row: NamedUpstream) -> bool:
    """Whether the URL is an organization's, which projects name with `organization:`."""
    return row.url.endswith(f"/repos/{row.name}")


def parse_key(text: str) -> str:
    """Validate a vendor's key, which becomes a header value. The error never quotes it."""
    key = text.strip()
    if not (0 < len(key) <= KEY_LENGTH_MAX and key.isascii() and key.isprintable()):
        raise Invalid({"key": f"must be one line of at most {KEY_LENGTH_MAX} ASCII characters"})
    return key


def parse_url(text: str) -> str:
    """Normalize a repository URL. Raises Invalid."""
    try:
        return outbound_url.parse(text).url
    except Malformed as error:
        raise Invalid({"url": str(error)}) from None


def _parse_public_key(pem: str) -> str:
    try:
        key = signing_key.load_public_key(pem.encode(errors="replace"))
    except Malformed as error:
        raise Invalid({"public_key": str(error).removeprefix("public key: ")}) from None
    return signing_key.public_key_pem(key).decode()


def _parse_packages(names: tuple[str, ...]) -> tuple[str, ...]:
    if len(names) > PACKAGES_MAX or not all(map(PACKAGE_NAME.fullmatch, names)):
        raise Invalid({"packages": f"must be at most {PACKAGES_MAX} package names"})
    return tuple(dict.fromkeys(names))


def edited(before: NamedUpstream | None, name: str, edit: Edit, now: datetime) -> NamedUpstream:
    """Return the row that results from an edit. Raises Invalid.

    A new URL discards the key. Otherwise, an administrator could have it sent to any host.
    """
    if before is None:
        required = {"url": edit.url, "org": edit.organization, "public_key": edit.public_key}
        validation.check({key: None if v else validation.BLANK for key, v in required.items()})
    row = before or NamedUpstream(name=name, url="", organization="", public_key="", created_at=now)
    url = row.url if edit.url is None else parse_url(edit.url)
    if url != row.url:
        row = msgspec.structs.replace(row, url=url, auth_key=None, key_from={})
    if edit.auth_key is not None:
        row = msgspec.structs.replace(row, auth_key=edit.auth_key, key_from=edit.key_from or {})
    return msgspec.structs.replace(
        row,
        organization=(edit.organization or row.organization).lower(),
        public_key=_parse_public_key(edit.public_key) if edit.public_key else row.public_key,
        packages=row.packages if edit.packages is None else _parse_packages(edit.packages),
    )


def validate_new(view: View, name: str) -> None:
    """Raise Invalid unless an upstream with this name can be added."""
    problem = None
    if not NAME.fullmatch(name):
        problem = "must be at most 64 letters, digits, dots, hyphens or underscores"
    elif name.lower() in RESERVED:
        problem = validation.RESERVED
    elif view.get(Organization, name.lower()) is not None:
        problem = (
            "is the name of an organization on this hub: import the packages into that "
            "organization instead (hexhub import)"
        )
    elif view.get(NamedUpstream, name) is not None:
        problem = "is already an upstream: change it with `hexhub vendor set`"
    elif view.count(NamedUpstream) >= UPSTREAMS_MAX:
        problem = f"exceeds the limit of {UPSTREAMS_MAX} upstreams: remove one first"
    validation.check({"name": problem})


def require_organization(view: View, name: str) -> None:
    """Raise Invalid unless the organization that an upstream is for exists."""
    if validation.organization_name(name) or view.get(Organization, name) is None:
        raise Invalid({"org": "is not an organization on this hub"})


def save(tx: Transaction, origin: Origin, row: NamedUpstream, now: datetime) -> NamedUpstream:
    """Add or replace an upstream. Raises Invalid, Locked."""
    before = tx.get(NamedUpstream, row.name) if NAME.fullmatch(row.name) else None
    if before is None:
        validate_new(tx, row.name)
        locks.require_free(tx, _lock(row.name))
    require_organization(tx, row.organization)
    if row == before:
        return row
    tx.put(row)
    if before is None or before.url != row.url:
        advisories.assign_to_upstream(tx, row, now)
    if before is not None and before.organization != row.organization:
        tx.mark_revocation()
    params: audit.Params = {
        "name": row.name,
        "url": row.url,
        "organization": row.organization,
        "fingerprint": fingerprint(row),
        "key_changed": row.auth_key != (before.auth_key if before else None),
    }
    audit.record(tx, origin, "upstream.change" if before else "upstream.add", params, now)
    return row


def add(tx: Transaction, origin: Origin, name: str, edit: Edit, now: datetime) -> NamedUpstream:
    """Add an upstream. Raises Invalid, Locked."""
    validate_new(tx, name)
    return save(tx, origin, edited(None, name, edit, now), now)


def change(tx: Transaction, origin: Origin, name: str, edit: Edit, now: datetime) -> NamedUpstream:
    """Change an upstream. Its cached files are retained. Raises Invalid, NotFound."""
    return save(tx, origin, edited(find(tx, name), name, edit, now), now)


def remove(tx: Transaction, origin: Origin, name: str, now: datetime) -> batches.Started:
    """Remove an upstream, reserve its name, and start to delete its cached files. Raises NotFound."""
    row = find(tx, name)
    tx.delete(row)
    reserved = sorted(settings.former_upstreams(tx) | {name.lower()})
    tx.put(Setting(name=settings.FORMER_UPSTREAMS, value=" ".join(reserved).encode()))
    tx.mark_revocation()
    audit.record(tx, origin, "upstream.remove", {"name": name, "url": row.url}, now)
    return batches.start(tx, origin, RemoveUpstream(name=name), now)


def _lock(name: str) -> str:
    return f"upstream:{name}"


class RemoveUpstream(batches.Operation, frozen=True, kw_only=True):
    """Deletes a removed upstream's cache rows and rules. Its lock keeps them from a successor."""

    kind = "upstream remove"

    name: str

    @property
    def about(self) -> str:
        return self.name

    @property
    def locks(self) -> tuple[str, ...]:
        return (_lock(self.name),)

    def advance(self, tx: Transaction, batch: batches.Batch) -> RemoveUpstream | batches.Done:
        prefix = cached_files.row_key(self.name, "")
        files = tx.scan(CachedFile, after=(prefix,))
        for row in batch.take(takewhile(lambda row: row.path.startswith(prefix), files)):
            tx.delete(row)
            if use := tx.get(CachedFileUse, row.path):
                tx.delete(use)
            batch.done += 1
        for removal in batch.take(tx.scan(UpstreamRemoval, self.name)):
            tx.delete(removal)
        for facts in batch.take(tx.scan(ReleaseFacts, self.name)):
            tx.delete(facts)
        for mark in batch.take(tx.scan(PrefetchedFile, self.name)):
            tx.delete(mark)
        for rule in batch.take(tx.scan(Rule, self.name)):
            tx.delete(rule)
        return self if batch.has_more else batches.Done("The upstream is removed.")
