"""Administration pages. Users who are not administrators receive a 404."""

from __future__ import annotations

from collections.abc import Iterator

from hexhub.http.routes import Route
from hexhub.sites.web.admin import (
    accounts,
    backups,
    cluster,
    download_history,
    jobs,
    keys,
    mirror_cache,
    name_conflicts,
    overview,
    records,
    repositories,
    rules,
    secrets,
    sources,
    sso,
    storage,
    upstream,
    user_access,
    vendors,
    webhooks,
)


def routes() -> Iterator[Route]:
    """Yield all administration routes."""
    for subject in (
        overview,
        repositories,
        cluster,
        storage,
        backups,
        accounts,
        webhooks,
        sso,
        jobs,
        mirror_cache,
        keys,
        download_history,
        name_conflicts,
        records,
        rules,
        secrets,
        sources,
        upstream,
        user_access,
        vendors,
    ):
        yield from subject.routes.under("/admin")
