"""Attributes a download to the key, OAuth session or trusted publisher behind its credential."""

from __future__ import annotations

from dataclasses import replace

from cluster import View
from hexhub.domain.accounts import permissions
from hexhub.domain.core.actors import Actor
from hexhub.domain.core.credential_sources import source_of
from hexhub.formats.repository.download_events import Downloader
from hexhub.schema import Session


def identify(view: View, actor: Actor, repository: str) -> Downloader:
    """Return the source of an authenticated actor's downloads from a governing repository."""
    if actor.is_job:
        return _identify_job(actor, repository)
    source = source_of(actor)
    if (
        source.kind == "oauth"
        and actor.token
        and (session := view.get(Session, actor.token.session or ""))
    ):
        return source._replace(name=session.name or "")
    return source


def _identify_job(actor: Actor, repository: str) -> Downloader:
    """Anyone can add a publisher that matches a job, which must not reveal the job's downloads."""
    granting = [
        grant
        for grant in actor.job
        if permissions.allows(replace(actor, job=(grant,)), "repository", repository)
    ]
    own = [grant for grant in granting if grant.owner.organization == repository]
    first, *others = own or granting or actor.job
    source = source_of(first.owner)
    has_one_owner = all(grant.owner.name == first.owner.name for grant in others)
    return source._replace(
        owner=source.owner if has_one_owner else "", credential=first.publisher_id
    )
