"""Administration pages. Users who are not administrators receive a 404."""

from __future__ import annotations

from collections.abc import Iterator

from hexhub.http.routes import Route
from hexhub.metrics.page import Metrics
from hexhub.sites.web.admin import (
    accounts,
    backups,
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
    usage,
    user_access,
    vendors,
    webhooks,
)


def routes(metrics: Metrics) -> Iterator[Route]:
    """Yield all administration routes. `metrics` feeds the overview page."""
    used = usage.Usage()
    yield from overview.routes(metrics, used).under("/admin")
    for summed in (repositories, storage, backups):
        yield from summed.routes(used).under("/admin")
    for subject in (
        accounts,
        webhooks,
        sso,
        jobs,
        mirror_cache,
        keys,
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
