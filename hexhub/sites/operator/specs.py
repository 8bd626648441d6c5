"""Declares the parameters and response of an operator route, for validation and OpenAPI."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from types import NoneType
from typing import Any, get_args

import msgspec

from hexhub.domain.core import validation
from hexhub.errors import Invalid
from hexhub.formats.spelling import suggestion
from hexhub.http import parameters
from hexhub.http.call import Call
from hexhub.http.routes import Handler

JSON = "application/json"
BYTES = "application/octet-stream"
ECHOED_LENGTH_MAX = 255


@dataclass(frozen=True, slots=True, kw_only=True)
class Spec:
    """A decorator for a handler. `body` and `query` map names to types that msgspec supports."""

    body: Mapping[str, Any] = field(default_factory=dict)
    query: Mapping[str, Any] = field(default_factory=dict)
    checks_unknown_fields: bool = False
    """Whether the handler rejects unknown body fields itself."""
    status: int = 200
    upload: bool = False
    """Whether the request body is a file."""
    produces: str = JSON
    paginated: bool = False
    """Whether the handler returns `list_response` or `table_response`."""
    audit: bool = False
    """Whether to record a remote request, because the handler writes no audit record itself."""

    def __call__(self, handler: Handler) -> Handler:
        _specs[handler] = self
        return parameters.supports_dry_run(handler) if self.has_dry_run else handler

    @property
    def has_dry_run(self) -> bool:
        """Whether the route can preview its change."""
        return "dry_run" in self.body or "dry_run" in self.query


_specs: dict[Handler, Spec] = {}


def spec_of(handler: Handler) -> Spec:
    """Return a handler's declaration. A handler without one takes no parameters."""
    return _specs.get(handler) or Spec()


def is_required(kind: object) -> bool:
    """Whether a parameter of this type must be sent. Flags and nullable types are optional."""
    return kind is not bool and NoneType not in get_args(kind)


def check_parameters(call: Call) -> None:
    """Validate a request against its route's declaration. Raises BadRequest, Invalid."""
    spec = spec_of(call.route.handler)
    parameters.reject_unsupported_dry_run(call)
    if not spec.checks_unknown_fields:
        _reject_unknown_fields(call, spec)
    validation.check(
        {name: _problem(call.body.get(name), kind) for name, kind in spec.body.items()}
        | {name: _problem(call.query.get(name), kind) for name, kind in spec.query.items()}
    )


def _reject_unknown_fields(call: Call, spec: Spec) -> None:
    """Raise Invalid, because a misspelled field would silently select its default."""
    for name in call.body:
        if name not in spec.body and name not in parameters.DRY_RUN:
            shown = name[:ECHOED_LENGTH_MAX]
            raise Invalid({shown: f"is unknown{suggestion(shown, tuple(spec.body))}"})


def _problem(value: object, kind: object) -> str | None:
    if value is None:
        return validation.BLANK if is_required(kind) else None
    if kind is bool:
        return None  # `parameters.flag` validates it
    try:
        msgspec.convert(value, kind)
    except msgspec.ValidationError as error:
        return str(error).replace("Expected", "expected", 1)
    return None
