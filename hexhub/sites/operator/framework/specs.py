"""Declares an operator route's request and response, for both transports and for OpenAPI.

The keyword-only parameters of a handler are the fields of its JSON body, or with `Query` its query
parameters. A nullable parameter is optional, and so is a `bool`, which may be sent in either place.
A trailing underscore, which avoids a keyword or a module's name, is not part of the field's name.
Declare a nested object as a `dict` with `Literal` keys, so that unknown fields are rejected.

A handler that needs nothing from the request takes the `Hub` instead of the `Call`. The node's own
checks can call such a function directly. If it is `paginated`, it returns the whole list.
"""

from __future__ import annotations

import inspect
import re
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass, field, replace
from functools import wraps
from types import NoneType
from typing import Annotated, Any, TypeVar, get_args, get_origin

import msgspec
from aiohttp.web import Response, StreamResponse

from hexhub.domain.core import validation
from hexhub.errors import BadRequest, Invalid
from hexhub.formats.network.admin_requests import Behavior, Scope as Scope
from hexhub.formats.text.spelling import suggestion
from hexhub.http import bodies, parameters
from hexhub.http.call import Call
from hexhub.http.routes import Handler
from hexhub.hub import Hub
from hexhub.sites.operator.framework import paging, shapes

JSON = "application/json"
BYTES = "application/octet-stream"
ECHOED_LENGTH_MAX = 255
RESTRICTIONS = ("org", "repository", "package", "upstream", "pattern", "from")
"""Omitting one of these changes other targets. `project` is absent: the CLI sends it empty."""
_NARROWING = (*RESTRICTIONS, "project", "version", "user", "permissions", *parameters.DRY_RUN)
"""A caller who sends one of these expects a smaller change, even from a route that lacks it."""
_UNKNOWN_KEY = re.compile(r"Invalid enum value (.+) - at `key`")

T = TypeVar("T")
Query = Annotated[T, "query"]


@dataclass(frozen=True, kw_only=True)
class Spec(Behavior):
    """A decorator for a handler, which returns a JSON value or a complete response."""

    returns: shapes.Shape = "any"
    body: Mapping[str, Any] = field(default_factory=dict)
    """Further fields, which a shared function reads from the call, with their types."""
    query: Mapping[str, Any] = field(default_factory=dict)
    """Like `body`."""
    ignored_query: tuple[str, ...] = ()
    """Query parameters that the CLI sends with every upload, and that have no effect here."""
    may_be_empty: tuple[str, ...] = ()
    """The `RESTRICTIONS` whose omission cannot widen this route's change."""
    checks_unknown_fields: bool = False
    """Whether the handler rejects unknown body fields itself."""
    status: int = 200
    upload: bool = False
    """Whether the request body is a file."""
    produces: str = JSON
    paginated: bool = False
    """Whether the handler returns `list_page` or `table_page`."""
    audit: bool = False
    """Whether to record a remote request, because the handler writes no audit record itself."""
    read: Callable[[Hub], Awaitable[Any]] | None = None
    """The decorated function, if it takes only the hub."""

    def __call__(self, function: Callable[..., Awaitable[object]]) -> Handler:
        first, *declared = inspect.signature(function, eval_str=True).parameters.values()
        body, query = dict(self.body), dict(self.query)
        for each in declared:
            is_query = get_origin(each.annotation) is Annotated
            kind = get_args(each.annotation)[0] if is_query else each.annotation
            (query if is_query else body)[each.name.removesuffix("_")] = kind
        read = function if first.annotation is Hub else None
        spec = replace(self, body=body, query=query, read=read)

        @wraps(function)
        async def handler(call: Call) -> StreamResponse:
            if spec.read is not None:
                value = await spec.read(call.hub)
                return spec._respond(paging.list_page(call, value) if spec.paginated else value)
            arguments = {each.name: spec._argument(call, each) for each in declared}
            return spec._respond(await function(call, **arguments))

        _specs[handler] = spec
        return parameters.supports_dry_run(handler) if spec.has_dry_run else handler

    def _argument(self, call: Call, parameter: inspect.Parameter) -> object:
        """Return a value that `check_parameters` has accepted. Raises BadRequest for a flag."""
        name = parameter.name.removesuffix("_")
        if name == "dry_run":
            return parameters.dry_run(call)
        kinds, values = (self.query, call.query) if name in self.query else (self.body, call.body)
        if kinds[name] is bool:
            return parameters.flag(call, name, default=parameter.default is True)
        return values.get(name)

    def _respond(self, result: object) -> StreamResponse:
        return result if isinstance(result, StreamResponse) else json_response(result, self.status)

    @property
    def has_dry_run(self) -> bool:
        """Whether the route can preview its change."""
        return "dry_run" in self.body or "dry_run" in self.query


_specs: dict[Handler, Spec] = {}


def spec_of(handler: Handler) -> Spec:
    """Return a handler's declaration. A handler without one takes no parameters."""
    return _specs.get(handler) or Spec()


def json_response(value: object, status: int = 200) -> Response:
    """Build a JSON response."""
    return Response(status=status, body=msgspec.json.encode(value), content_type=JSON)


def rename(value: Mapping[str, object], **names: str) -> dict[str, object]:
    """Rename the fields of a value that the organization API serves under other names."""
    return {names.get(name, name): each for name, each in value.items()}


def is_required(kind: object) -> bool:
    """Whether a parameter of this type must be sent. Flags and nullable types are optional."""
    return kind is not bool and NoneType not in get_args(kind)


def check_parameters(call: Call) -> None:
    """Validate a request against its route's declaration. Raises BadRequest, Invalid."""
    spec = spec_of(call.route.handler)
    if call.request.body_exists and not spec.upload and bodies.kind(call.request) is None:
        raise wrong_content_type(spec)
    parameters.reject_unsupported_dry_run(call)
    if not spec.checks_unknown_fields:
        _reject_unknown_fields(call, spec)
    if flags := [name for name, kind in spec.body.items() if kind is bool]:
        known = (*spec.body, *spec.query, *parameters.DRY_RUN)
        parameters.reject_near_misses(call, *flags, known=known)
    if call.route.method != "GET":
        _reject_unknown_query(call, spec, flags)
        _reject_empty_restrictions(call, spec)
    _reject_null_flags(call, flags)
    validation.check(
        {name: _problem(call.body.get(name), kind) for name, kind in spec.body.items()}
        | {name: _problem(call.query.get(name), kind) for name, kind in spec.query.items()}
    )


def wrong_content_type(spec: Spec) -> BadRequest:
    """Return the error for a body that cannot be read. Ignoring it would ignore its `dry_run`."""
    return BadRequest(f"Send the body with Content-Type: {BYTES if spec.upload else JSON}.")


def _reject_unknown_fields(call: Call, spec: Spec) -> None:
    """Raise Invalid, because a misspelled field would silently select its default."""
    for name in call.body:
        if name not in spec.body and name not in parameters.DRY_RUN:
            shown = name[:ECHOED_LENGTH_MAX]
            raise Invalid({shown: f"is unknown{suggestion(shown, tuple(spec.body))}"})


def _reject_unknown_query(call: Call, spec: Spec, flags: list[str]) -> None:
    """Raise BadRequest if ignoring a parameter, such as `org`, could widen a change."""
    known = (*spec.query, *flags)
    parameters.limit_count(call)
    for name in call.query:
        if name in (*known, *spec.ignored_query, *parameters.DRY_RUN):
            continue
        if name in spec.body:
            raise BadRequest(f"Send {name} in the JSON body, not in the query.")
        if not any(parameters.resembles(name, each) for each in (*known, *spec.body, *_NARROWING)):
            continue
        accepted = ", ".join(known) or "none"
        shown = name[:ECHOED_LENGTH_MAX]
        raise BadRequest(f"Unknown query parameter {shown!a}. This route accepts: {accepted}.")


def _reject_empty_restrictions(call: Call, spec: Spec) -> None:
    """Raise BadRequest or Invalid, because an empty value is usually an unset variable."""
    problem = "is empty: send a value, or omit it"
    for name in RESTRICTIONS:
        if name in spec.may_be_empty:
            continue
        if call.query.get(name) == "" and not is_required(spec.query.get(name)):
            raise BadRequest(f"{name} {problem}.")
        if call.body.get(name) == "" and not is_required(spec.body.get(name)):
            raise Invalid({name: problem})


def _reject_null_flags(call: Call, flags: list[str]) -> None:
    """Raise Invalid, because a flag's default can be its wider meaning, as with `admin`."""
    for name in (*flags, *parameters.DRY_RUN):
        if name in call.body and call.body[name] is None:
            raise Invalid({name: "must be true or false"})


def _problem(value: object, kind: object) -> str | None:
    if value is None:
        return validation.BLANK if is_required(kind) else None
    if kind is bool:
        return None  # `parameters.flag` validates it
    try:
        msgspec.convert(value, kind)
    except msgspec.ValidationError as error:
        if unknown := _UNKNOWN_KEY.match(str(error)):
            return f"has the unknown field {unknown[1][:ECHOED_LENGTH_MAX]}"
        return str(error).replace("Expected", "expected", 1)
    return None
