"""Sends one valid request as every unauthorized caller, and then as an authorized one."""

import asyncio
import json
import re
from dataclasses import replace
from functools import partialmethod
from types import SimpleNamespace

from hexhub.domain.accounts.anonymous_access import BY_SETTING
from hexhub.http.routes import segments
from hexhub.node import app
from tests.hexhub.permission_matrix.hidden_content import markers_in, may_know
from tests.hexhub.permission_matrix.requests import (
    all_requests,
    is_authorized,
    send_request,
    with_input,
)
from tests.hexhub.permission_matrix.routes import no_one

CLIENTS = (
    "nobody",
    "revoked key",
    "revoked token",
    "key of the disabled",
    "feed link",
    "key of keeper",
    "key of reader",
    "job of pub",
)
BROWSERS = ("nobody", "signed out", "stranger", "reader")
PRIVILEGED = ("operator", "judge")
"""The hub's administrator, and the organization's second one."""
NEEDS_SIGN_IN = re.compile(r"/login(/confirm)?\?return=")


def named(callers, names):
    by_name = {each.name: each for each in callers}
    return [by_name[name] for name in names]


def callers_of(world, requested):
    clients, browsers = named(world.callers, CLIENTS), named(world.browsers, BROWSERS)
    if requested.site == "pages":
        return browsers
    return [*clients, *world.outsiders, *(browsers if requested.site == "docs" else ())]


def control_of(world, requested):
    callers = world.browsers if requested.site == "pages" else world.callers
    able = (each for each in callers if each.alive and each.person in ("boss", "operator"))
    return next(filter(requested.expected.who, able), None)


async def read(world, requested, caller):
    """Follow redirects within the hub. Returns the last response, and the markers in all."""
    response, found, hub_url = (
        await send_request(world, requested, caller),
        set(),
        world.hub.hub.url,
    )
    while True:
        found |= markers_in(response.body + response.headers.encode())
        target = response.location.removeprefix(hub_url)
        if not target.startswith("/") or target.startswith("/login"):
            return response, found
        response = await world.site.send_request("GET", target, caller.headers)


def set_read_mode(world, mode):
    world.hub.hub.access_settings.anonymous_read = mode
    world.hub.hub.topics.invalidate_all()


class Probe:
    """Collects leaks and wrong statuses in `problems`, and the probed routes in `covered`."""

    def __init__(self, world):
        self.world, self.hub, self.setup = world, world.hub, world.site.operator
        self.problems, self.covered = [], set()
        self._router = app.router()
        self._requests = {str(each): each for each in reversed(all_requests())}

    def rows(self, table, *key):
        with self.hub.hub.store.view() as view:
            return list(view.scan(table, *key))

    async def send(self, method, url, body=None, *, by=None, status=None, who=None):
        """Return the control's response, which must be a success or have `status`."""
        requested = await self.refuse(method, url, body, who)
        control = by or control_of(self.world, requested) or self._anonymous(requested)
        response = await send_request(self.world, requested, control)
        is_success = response.status < 400 and not NEEDS_SIGN_IN.match(response.location)
        if not (response.status == status if status else is_success):
            self.problems.append(f"{method} {url}: the control got {_describe(response)}")
        if control.person not in PRIVILEGED:
            found = markers_in(response.body + response.headers.encode())
            self._check_markers(requested, control, "true", found)
        return response

    get = partialmethod(send, "GET")
    post = partialmethod(send, "POST")
    put = partialmethod(send, "PUT")
    patch = partialmethod(send, "PATCH")
    delete = partialmethod(send, "DELETE")

    async def json(self, method, url, body=None, **options):
        return json.loads((await self.send(method, url, body, **options)).body)

    async def refuse(self, method, url, body=None, who=None):
        """Send a request without its control, and return it. `who` narrows the matrix's rule."""
        listed = self._requests[f"{method} {self._pattern(method, url)}"]
        listed = with_input(listed, who=who or listed.expected.who)
        data, value = (body, None) if isinstance(body, bytes) else (None, body)
        valid = replace(with_input(listed, data=data, value=value, fields=value or {}), url=url)
        # A link or token in the request is the credential, so the other callers must not get it.
        has_own_proof = listed.expected.who is no_one and listed.site != "admin"
        requested = listed if has_own_proof else valid
        callers = self._unauthorized(requested)
        for mode in BY_SETTING:
            set_read_mode(self.world, mode)
            results = await asyncio.gather(*(read(self.world, requested, each) for each in callers))
            for caller, (response, found) in zip(callers, results, strict=True):
                self._check_markers(requested, caller, mode, found)
                is_guarded = method != "GET" and not has_own_proof
                if is_guarded and is_authorized(requested, response, wanted=False):
                    self.problems.append(
                        f"{requested}: {caller.name} got {response.status} ({mode})"
                    )
        set_read_mode(self.world, "true")
        self.covered.add(str(valid))
        return valid

    def _pattern(self, method, url):
        request = SimpleNamespace(
            raw_path=url,
            headers={"Accept": "text/html", "Content-Type": "application/x-www-form-urlencoded"},
        )
        route, _ = self._router.find(request, method, segments(url))
        return route.pattern

    def _anonymous(self, requested):
        return (self.world.browsers if requested.site == "pages" else self.world.callers)[0]

    def _unauthorized(self, requested):
        callers = callers_of(self.world, requested)
        if requested.method == "GET":
            return callers
        # The matrix has no rules for the outsiders' credentials.
        return [
            each
            for each in callers
            if each not in self.world.outsiders and not requested.expected.who(each)
        ]

    def _check_markers(self, requested, caller, mode, found):
        if leaked := [each for each in found if not may_know(caller, mode, each)]:
            self.problems.append(f"{requested}: {caller.name} saw {leaked} ({mode})")


def _describe(response):
    alerts = re.findall(rb'(?:role="alert"|class="wrong")[^>]*>([^<]+)', response.body)
    return f"{response.status} {response.location} {alerts or response.body[:200]}"
