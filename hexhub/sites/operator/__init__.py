"""The operator API that CLI commands call locally or remotely, one module per subject."""

from __future__ import annotations

from collections.abc import Iterator
from functools import cache

from hexhub.http.routes import Route, Router
from hexhub.sites.operator import (
    access_review,
    accounts,
    advisories,
    audit,
    backup,
    ci_logins,
    cluster,
    download_history,
    health,
    hub_config,
    identity,
    import_state,
    importing,
    invitations,
    jobs,
    members,
    mirror,
    mirror_advisories,
    mirror_transfer,
    names,
    networks,
    notices,
    openapi,
    package_export,
    policies,
    publishing,
    quotas,
    remote,
    removals,
    retention,
    rules,
    scheduled_backups,
    scim,
    settings,
    signing_keys,
    sources,
    sso,
    storage,
    tables,
    trust_store,
    trusted_publishing,
    upstreams,
    webhooks,
)

SUBJECTS = (
    access_review,
    accounts,
    advisories,
    audit,
    backup,
    ci_logins,
    cluster,
    download_history,
    webhooks,
    health,
    hub_config,
    identity,
    import_state,
    importing,
    invitations,
    jobs,
    members,
    mirror,
    mirror_advisories,
    mirror_transfer,
    names,
    networks,
    notices,
    package_export,
    policies,
    trusted_publishing,
    publishing,
    quotas,
    removals,
    retention,
    rules,
    scheduled_backups,
    scim,
    settings,
    signing_keys,
    sources,
    sso,
    storage,
    tables,
    trust_store,
    upstreams,
)


def routes() -> Iterator[Route]:
    """Yield all control socket routes."""
    for subject in SUBJECTS:
        yield from subject.routes.under("")


@cache
def router() -> Router:
    """The router of the control socket."""
    return Router(routes())


def remote_routes() -> Iterator[Route]:
    """Yield the same routes under `/api/admin`, and their OpenAPI document."""
    yield from map(remote.mount, routes())
    yield openapi.route(routes)
