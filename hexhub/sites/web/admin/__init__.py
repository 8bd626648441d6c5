"""Administration pages. Users who are not administrators receive a 404."""

from __future__ import annotations

from collections.abc import Iterator

from hexhub.http.routes import Route
from hexhub.metrics.page import Metrics
from hexhub.sites.web.admin import (
    accounts,
    backups,
    hooks,
    identity,
    jobs,
    kept,
    keys,
    names,
    overview,
    records,
    repositories,
    rules,
    secrets,
    storage,
    upstream,
    usage,
    user_access,
)


def routes(metrics: Metrics) -> Iterator[Route]:
    """Yield all administration routes. `metrics` feeds the overview page."""
    used = usage.Usage()
    yield from overview.routes(metrics, used).under("/admin")
    for summed in (repositories, storage, backups):
        yield from summed.routes(used).under("/admin")
    for subject in (
        accounts,
        hooks,
        identity,
        jobs,
        kept,
        keys,
        names,
        records,
        rules,
        secrets,
        upstream,
        user_access,
    ):
        yield from subject.routes.under("/admin")
