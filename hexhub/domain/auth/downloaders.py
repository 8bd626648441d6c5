"""Attributes a download to the key, OAuth session or trusted publisher behind its credential."""

from __future__ import annotations

from dataclasses import replace

from cluster import View
from hexhub.domain.accounts import permissions
from hexhub.domain.core.actors import Actor
from hexhub.formats.repository.download_events import Downloader
from hexhub.schema import Session
from hexhub.schema.download_history import short_digest

SOURCE_LENGTH_MAX = 128


def identify(view: View, actor: Actor, repository: str) -> Downloader:
    """Return the source of an authenticated actor's downloads from a governing repository."""
    if actor.is_job:
        return _identify_job(actor, repository)
    if key := actor.key or actor.exchanged_key:
        return Downloader(key.owner, "key", short_digest(key.lookup), key.name)
    if token := actor.token:
        session = view.get(Session, token.session or "")
        name = session.name if session else None
        return Downloader(token.owner, "oauth", short_digest(token.session or ""), name or "")
    return Downloader(f"user:{actor.name}", "password", "", "")


def _identify_job(actor: Actor, repository: str) -> Downloader:
    """Anyone can add a publisher that matches a job, which must not reveal the job's downloads."""
    granting = [
        grant
        for grant in actor.job
        if permissions.allows(replace(actor, job=(grant,)), "repository", repository)
    ]
    own = [grant for grant in granting if grant.owner.organization == repository]
    first, *others = own or granting or actor.job
    key = first.owner.key
    assert key is not None
    assert key.provenance is not None
    has_one_owner = all(grant.owner.name == first.owner.name for grant in others)
    return Downloader(
        owner=key.owner if has_one_owner else "",
        kind="publisher",
        credential=first.publisher_id,
        name=(key.provenance.repository or "")[:SOURCE_LENGTH_MAX],
    )
