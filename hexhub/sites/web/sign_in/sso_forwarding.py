"""Forwards SSO sign-ins to another voter while this node cannot use the identity provider."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextlib import suppress
from dataclasses import replace
from functools import partial

from aiohttp.web import StreamResponse

from hexhub.domain.operations.member_settings import derive_effective
from hexhub.errors import NotFound, Unavailable
from hexhub.formats.configuration.strictness import REQUIRED_GROUP
from hexhub.health.reports import SSO
from hexhub.http import forwarding
from hexhub.http.call import Call
from hexhub.http.routes import Handler, Pipeline, Route

PROVIDER_FAILURES = (401, 503)
"""The statuses of a sign-in that the provider rejected or did not respond to."""


def wrap(routes: Iterable[Route]) -> Iterator[Route]:
    """Add forwarding to routes that contact the provider. Their state is in a cookie."""
    return (replace(each, pipeline=partial(_forward_or_run, each.pipeline)) for each in routes)


async def _forward_or_run(pipeline: Pipeline, call: Call, handler: Handler) -> StreamResponse:
    for name in sorted(call.hub.health.substitutes(SSO)):
        if _has_same_rules(call, name):
            with suppress(NotFound, Unavailable):  # nothing was sent
                return await forwarding.forward(call, name)
    with call.hub.health.watch(SSO) as suspect:
        response = await pipeline(call, handler)
        if response.status in PROVIDER_FAILURES:
            suspect()
    return response


def _has_same_rules(call: Call, name: str) -> bool:
    """A node can require its own group, and an outage must not lift that restriction."""
    settings = call.hub.settings
    published = settings.published()
    if not {settings.member, name} <= published.rows.keys():
        return False
    own, other = (derive_effective(published, each) for each in (settings.member, name))
    return own[REQUIRED_GROUP].text == other[REQUIRED_GROUP].text
