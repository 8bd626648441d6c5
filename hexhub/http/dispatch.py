"""Handles every request: parse, find the route, run its site's pipeline, respond, log, count.

The order is a contract (docs/contributing/protocol/api.md#order-of-checks): bodies are decoded
before routes are looked up.
"""

from __future__ import annotations

import asyncio
import time
from typing import TypeAlias

import structlog
from aiohttp.web import BaseRequest, StreamResponse

from hexhub import errors
from hexhub.domain.core.credential_sources import identity_of
from hexhub.http import (
    bodies,
    client_workarounds,
    disk_failures,
    inactive_node,
    negotiation,
    responses,
    routes,
    stale_permissions,
)
from hexhub.http.blobs import Streamed
from hexhub.http.cache_admission import OnCached, admit
from hexhub.http.call import Call
from hexhub.http.request_log import RequestLog
from hexhub.http.response_cache import hit_counts
from hexhub.http.response_cache.lookup import CacheLookup, new_request_id
from hexhub.http.response_cache.request_matcher import REQUEST_ID_LENGTHS
from hexhub.http.routes import Access, Handler, Route, Router
from hexhub.hub import Hub
from hexhub.mirror.sources.origin import OWN_REQUEST_HEADER
from hexhub.monitoring.metrics.page import Metrics
from hexhub.runtime.telemetry import tracing

Log: TypeAlias = structlog.typing.FilteringBoundLogger

METHODS = frozenset({"GET", "HEAD", "POST", "PUT", "PATCH", "DELETE"})
UNROUTED = "unrouted"
CLIENT_GONE = 499
"""The logged status of a request whose response was not delivered."""


async def _run(call: Call, handler: Handler) -> StreamResponse:
    return await handler(call)


async def _not_found(call: Call) -> StreamResponse:
    raise errors.NotFound


async def _bad(call: Call) -> StreamResponse:
    raise errors.BadRequest("Bad request")


NO_ROUTE = Route("GET", UNROUTED, Access("anyone"), _not_found, _run)


class Dispatcher:
    """Handles requests. Each listener has its own dispatcher, so their routes can differ."""

    def __init__(
        self,
        hub: Hub,
        router: Router,
        metrics: Metrics,
        log: Log,
        cache: CacheLookup | None = None,
        *,
        trusted: bool = False,
    ) -> None:
        """`trusted`: only the operator can connect, so JSON bodies are limited by size alone.

        They must be objects, as in the admin API: ignoring a body would select the defaults.
        """
        self._json_values_max = bodies.PARSED_SIZE_MAX if trusted else bodies.JSON_VALUES_MAX
        self._strict = trusted
        self.closing = False
        """Whether to close each connection after its response."""
        self.on_cached: OnCached | None = None
        self.burst = hub.burst
        self._hub = hub
        self._cache = cache
        self._router = router
        self._metrics = metrics
        self._log = log
        self._request_log = RequestLog(log)

    def begin_closing(self) -> None:
        """Close each connection after its response, and end the waits for slow downloads."""
        self.closing = True
        for mirror in self._hub.upstreams.mirrors():
            mirror.cache.running.end_slow_waits()

    async def __call__(self, request: BaseRequest) -> StreamResponse:
        request_id = _request_id(request)
        self._metrics.in_flight += 1
        try:
            with tracing.request(request_id, request.headers):
                return await self._handle(request, request_id)
        finally:
            self._metrics.in_flight -= 1

    async def _handle(self, request: BaseRequest, request_id: str) -> StreamResponse:
        began = time.perf_counter()
        self._hub.store.notify_subscribers()
        stale_permissions.reset()
        disk_failures.begin_request()
        call = Call(
            request=request,
            hub=self._hub,
            metrics=self._metrics,
            now=self._hub.now(),
            route=NO_ROUTE,
            path={},
            query={},
            body={},
        )
        try:
            response = await self._dispatch(call)
        except (asyncio.CancelledError, ConnectionError):
            self._record(call, CLIENT_GONE, began, request_id)
            raise
        except Exception as error:
            response = self._error_response(call, error, request_id)
        return await self._finish(call, response, began, request_id)

    async def _dispatch(self, call: Call) -> StreamResponse:
        request = call.request
        if call.user_agent.endswith(self._hub.sources.origins.agent_suffix):
            # Through an allowed source, a client would reach routes that trust this address.
            call.headers[OWN_REQUEST_HEADER] = "1"
            raise errors.Forbidden("The hub cannot be its own source.")
        parts = routes.segments(request.raw_path)
        if "?" in request.raw_path:
            call.query = _query(request)
        if parts[:2] == ["api", "admin"]:
            # The admin API accepts larger bodies, so it parses them only after authorization.
            # The header distinguishes its 404 from that of a release without an admin API.
            call.headers["X-HexHub-Admin-API"] = "1"
        elif request.body_exists:
            call.body = await bodies.parse(request, self._json_values_max, strict=self._strict)
        found = self._router.find(request, _method(call), parts)
        if found is None:
            raise errors.NotFound
        call.route, call.path = found
        if not self._hub.state.is_active:
            inactive_node.refuse_clients(call)
        if self._hub.limits.blocked(call.ip):
            raise errors.Forbidden("Blocked")
        return await call.route.pipeline(call, _bad if call.holds_nul else call.route.handler)

    def _error_response(self, call: Call, error: Exception, request_id: str) -> StreamResponse:
        """Render an error that was raised before the site's pipeline, or that it did not catch."""
        if responses.status_of(error)[0] == 500:
            self._log.exception("request failed", request_id=request_id, route=call.route.pattern)
        request = call.request
        error = disk_failures.translate(request.method, error)
        response: StreamResponse
        if _is_api(request):
            format = negotiation.error_format(request)
            response = responses.error_object(
                call, error, format, publishing=_writes_packages(request)
            )
        else:
            response = call.fault_page or responses.error_text(call, error)
        if bodies.expects_continue(request):
            response.force_close()
        return response

    async def _finish(
        self, call: Call, response: StreamResponse, began: float, request_id: str
    ) -> StreamResponse:
        if begin_sending := getattr(call.request.protocol, "begin_sending", None):
            begin_sending()
        if not response.prepared:
            if response.status >= 400:
                await bodies.delay_early_refusal(call.request)
            if (late := stale_permissions.issue_warning(call)) is not None:
                responses.prepend_message(call, late)
            if self.closing:
                response.force_close()
            response.headers["X-Request-Id"] = request_id
            response.headers.update(call.headers)
            if call.message and not client_workarounds.crashes_on_message(call.user_agent):
                response.headers["X-Hex-Message"] = call.message
            await response.prepare(call.request)
        counted = hit_counts.count_response(call, response)
        try:
            if isinstance(response, Streamed) and call.request.method != "HEAD":
                await response.send(call.request)
            await response.write_eof()
            if bodies.is_withheld(call.request) and call.request.protocol is not None:
                # aiohttp would wait ten seconds for it.
                call.request.protocol.force_close()
        except (ConnectionError, TimeoutError) as error:
            self._record(call, CLIENT_GONE, began, request_id)
            if isinstance(error, TimeoutError) and call.request.transport is not None:
                call.request.transport.abort()
            raise ConnectionResetError("the client disconnected") from error
        except Exception:
            # The headers are already sent, so only aborting can signal the failure.
            self._log.exception("response aborted", request_id=request_id)
            if call.request.transport is not None:
                call.request.transport.abort()
            self._record(call, CLIENT_GONE, began, request_id)
            return response
        self._record(call, response.status, began, request_id)
        if self._cache is not None:
            result = admit(self._cache, call, response, counted, self.on_cached)
            self._metrics.cache_results.counts[result] += 1
        return response

    def _record(self, call: Call, status: int, began: float, request_id: str) -> None:
        seconds = time.perf_counter() - began
        method = call.request.method if call.request.method in METHODS else "other"
        self._metrics.observe(call.route.pattern, method, status, seconds)
        if tracing.is_recording():
            attributes: dict[str, str | int] = {
                "http.request.method": method,
                "http.route": call.route.pattern,
                "http.response.status_code": status,
            }
            tracing.update_span(f"{method} {call.route.pattern or '/'}", attributes)
        actor = call.sender if call.actor.anonymous else call.actor
        self._request_log.record(
            request_id,
            method,
            call.route.pattern,
            call.request.raw_path,
            status,
            seconds,
            actor.name,
            call.ip,
            actor.key_name,
            call.rejected_key,
            identity_of(actor),
            call.refusal,
        )


def _method(call: Call) -> str:
    """Return the HTTP method, which a POST can override with `_method`."""
    override = call.body.get("_method")
    if call.request.method == "POST" and override in ("PUT", "PATCH", "DELETE"):
        return str(override)
    return call.request.method


def _query(request: BaseRequest) -> dict[str, str]:
    """Return the last value of each query parameter."""
    query = dict(request.query.items())
    try:
        "".join((*query, *query.values())).encode()
    except UnicodeEncodeError:
        raise errors.BadRequest("Bad request") from None
    return query


def _is_api(request: BaseRequest) -> bool:
    return request.raw_path.lstrip("/").startswith("api") or negotiation.accepts(
        request, "application/vnd.hex+"
    )


def _writes_packages(request: BaseRequest) -> bool:
    """Whether the request changes a package, docs, owners or retirement. Needs no route."""
    path = request.raw_path.partition("?")[0].rstrip("/")
    return request.method not in ("GET", "HEAD") and (
        "/packages/" in path or path.endswith("/publish")
    )


def _request_id(request: BaseRequest) -> str:
    given = request.headers.get("X-Request-Id", "").strip()
    if len(given) in REQUEST_ID_LENGTHS and given.isascii() and given.isprintable():
        return given
    return new_request_id().decode()
