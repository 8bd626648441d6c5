"""Serves the upstream's key lists at the root, where the API's `/keys/NAME` has the same paths."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress

from aiohttp.web import BaseRequest, StreamResponse

from cluster import ClusterError
from hexhub.domain.auth import keys
from hexhub.errors import HubError, NotFound
from hexhub.formats.repository.resource_path import KEY_LISTS
from hexhub.http import auth, negotiation, responses
from hexhub.http.call import Call
from hexhub.http.routes import Access, Handler, Route
from hexhub.mirror.mirror import Mirror
from hexhub.schema import Account
from hexhub.sites import repo_mirror

ANYONE = Access("anyone")
"""The lists hold only public keys, and a client may request them without its credential."""


def routes(api_route: Route) -> Iterator[Route]:
    """Yield the routes of both lists. `api_route` is the route that they take precedence over."""

    async def pipeline(call: Call, handler: Handler) -> StreamResponse:
        name = call.route.pattern.rpartition("/")[2]
        if not call.holds_nul and (_mirror(call) is None or await _owns_key(call, name)):
            call.route, call.path = api_route, {"key": name}
            return await api_route.pipeline(call, api_route.handler)
        try:
            return await handler(call)
        except (HubError, ClusterError) as error:
            return responses.error_text(call, error)

    for path in KEY_LISTS:
        yield Route("GET", f"/{path}", ANYONE, key_list, pipeline, _wants_file)


async def key_list(call: Call) -> StreamResponse:
    """Serve a key list of the upstream."""
    mirror = _mirror(call)
    if mirror is None:
        raise NotFound
    return await repo_mirror.key_list(call, mirror, call.route.pattern.removeprefix("/"))


def _wants_file(request: BaseRequest) -> bool:
    is_api = negotiation.accepts(request, "application/vnd.hex+", "application/json")
    return not is_api and "_format" not in request.query


def _mirror(call: Call) -> Mirror | None:
    """A hex.pm organization needs the lists at the root even if the public mirror is disabled."""
    mirrors = call.hub.upstreams.mirrors()
    with_chain = (each for each in mirrors if each.trust.chain is not None)
    return next(with_chain, call.hub.mirror)


async def _owns_key(call: Call, name: str) -> bool:
    """This only selects the route, so it needs no quorum. The API checks the credential again."""
    with suppress(HubError, ClusterError):
        if (user := (await auth.authenticate(call)).user) is not None:
            with call.hub.store.view() as view:
                keys.find(view, Account.format_user(user.username), name, call.now)
            return True
    return False
