"""The operator API that CLI commands call locally or remotely, one module per subject."""

from __future__ import annotations

from collections.abc import Iterator
from functools import cache

from hexhub.http.routes import Route, Router
from hexhub.sites.operator import openapi, remote
from hexhub.sites.operator.accounts import (
    access_review,
    accounts,
    identity,
    invitations,
    members,
    networks,
    scim,
    sso,
)
from hexhub.sites.operator.automation import hub_config, webhooks
from hexhub.sites.operator.framework import jobs
from hexhub.sites.operator.imports import import_state, importing
from hexhub.sites.operator.maintenance import (
    audit,
    backup,
    cluster,
    health,
    notices,
    scheduled_backups,
    settings,
    storage,
    tables,
    trust_store,
)
from hexhub.sites.operator.mirroring import (
    complete_mirror,
    complete_transfer,
    mirror,
    mirror_advisories,
    mirror_overrides,
    mirror_transfer,
    sources,
    upstreams,
)
from hexhub.sites.operator.packages import (
    client_limits,
    names,
    package_export,
    publishing,
    quotas,
    removals,
    retention,
)
from hexhub.sites.operator.security import (
    advisories,
    ci_logins,
    download_history,
    policies,
    rules,
    signing_keys,
    trusted_publishing,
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
    complete_mirror,
    mirror_overrides,
    complete_transfer,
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
    client_limits,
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
