"""Derives the one identity that a credential has in the request log, audit log and history."""

from __future__ import annotations

from hexhub.domain.core.actors import Actor
from hexhub.formats.repository.download_events import Downloader, credential_identity
from hexhub.schema import Account, Key
from hexhub.schema.download_history import short_digest

SOURCE_LENGTH_MAX = 128


def source_of(actor: Actor) -> Downloader:
    """Return the key, OAuth session or CI repository behind a credential. It reads no table."""
    if key := actor.key or actor.exchanged_key:
        return _source_of_key(key)
    if token := actor.token:
        return Downloader(token.owner, "oauth", short_digest(token.session or ""), "")
    return Downloader(Account.format_user(str(actor.name)), "password", "", "")


def identity_of(actor: Actor) -> str | None:
    """Return `key:ID`, `oauth:ID` or `publisher:REPOSITORY`; None without a key or token."""
    if actor.credential is None:
        return None
    source = source_of(actor)
    return credential_identity(source.kind, source.credential, source.name)


def identity_of_key(key: Key) -> str:
    """Return the identity of a key and its tokens."""
    source = _source_of_key(key)
    return credential_identity(source.kind, source.credential, source.name)


def _source_of_key(key: Key) -> Downloader:
    if key.provenance is None:
        return Downloader(key.owner, "key", short_digest(key.lookup), key.name)
    return Downloader(
        key.owner, "publisher", "", (key.provenance.repository or "")[:SOURCE_LENGTH_MAX]
    )
