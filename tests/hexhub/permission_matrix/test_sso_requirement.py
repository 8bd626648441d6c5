"""On every route, a blocked account has no more access than an anonymous visitor."""

from datetime import timedelta

import pytest

from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.sso import requirement
from tests.hexhub.permission_matrix.requests import (
    all_requests,
    in_process,
    is_authorized,
    send_request,
)

DAY = timedelta(days=1)
CLIENTS = ("key of boss", "operator's admin", "signed-in client", "password", "job of pub")
"""A user added the publisher of the public package `pub`, so its job has only that access."""
UNAFFECTED = ("acme's api+repositories", "job of sec", "token of a job")
LINKING = {
    *("GET /login/confirm", "POST /login/confirm", "POST /login/confirm/code"),
    *("POST /login/confirm/mail", "GET /login/confirm/link", "POST /login/confirm/link"),
    *("GET /login/sso/link", "POST /login/sso/link"),
}


@pytest.mark.release
async def test_only_personal_credentials_are_blocked_on_every_route(tmp_path):
    async with in_process(tmp_path) as world:
        hub, wrong = world.hub.hub, []
        await hub.store.transact(requirement.put, OPERATOR, DAY, hub.now() - DAY)
        clients = {each.name: each for each in world.callers}
        browsers = [each for each in world.browsers if each.name in ("boss", "operator")]
        for request in all_requests():
            is_page = request.site == "pages"
            nobody = (world.browsers if is_page else world.callers)[0]
            if request.again or request.expected.who(nobody) or str(request) in LINKING:
                continue
            callers = [(each, False) for each in browsers if is_page or request.site == "docs"]
            if not is_page:
                callers += [(clients[name], False) for name in CLIENTS]
            if not is_page and request.method == "GET":
                callers += [
                    (clients[name], request.expected.who(clients[name])) for name in UNAFFECTED
                ]
            for caller, wanted in callers:
                response = await send_request(world, request, caller)
                if is_authorized(request, response, wanted=wanted) != wanted:
                    wrong.append(f"{request}: {caller.name} got {response.status}")
        assert wrong == []
