"""Declares a form on its route: its page, labels, fields, secrets and repeat policy."""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from fnmatch import fnmatchcase
from urllib.parse import quote

from hexhub.domain.catalog import packages
from hexhub.http.call import Call
from hexhub.http.routes import Handler
from hexhub.sites.shared.urls import package_paths

PIPELINE_FIELDS = "once=, account=, origin_page=, return=, shown=, target=, act=, confirm_*="
"""The hidden fields that any form may have."""
_PLACEHOLDER = re.compile(r"{(\w+)}")


@dataclass(frozen=True, slots=True)
class Form:
    """Decorates a handler. With several, the first whose `when` (`FIELD=VALUE`) matches applies.

    `confirmation` follows a redirect without a message of its own. `fields` lists the only fields
    that a page may show again, as `NAME`, `NAME=Label`, or `NAME=` for a hidden one. `secrets` has
    the labels of those that the user must enter again. `page` defaults to the form's own URL.
    """

    button: str = "Submit form"
    confirmation: str = ""
    fields: str = ""
    secrets: Mapping[str, str] = field(default_factory=dict)
    page: str | Callable[[Call], str] = ""
    when: str = "="
    is_repeatable: bool = False
    """A browser that abandons the first response needs a second one: a cookie, or a file."""
    accepts_round_trip: bool = False
    """For a first credential, a round trip to the SSO provider replaces reauthentication."""

    def __call__(self, handler: Handler) -> Handler:
        vars(handler)["forms"] = (self, *vars(handler).get("forms", ()))
        return handler

    def label(self, name: str) -> str | None:
        """Return a field's label, which is empty if it is hidden. None if it is not declared safe."""
        for each in f"{self.fields}, {PIPELINE_FIELDS}".split(", "):
            pattern, has_label, label = each.partition("=")
            if name not in self.secrets and fnmatchcase(name, pattern):
                return label if has_label else re.sub("[_:]", " ", name).capitalize()
        return None


def of(call: Call) -> Form:
    """Return the declaration of the submitted form. The default retains no field."""
    declared: tuple[Form, ...] = getattr(call.route.handler, "forms", (Form(),))
    for form in declared:
        name, _, value = form.when.partition("=")
        if not name or (call.parameter(name) or "") == value:
            return form
    return declared[-1]


def safe_fields(call: Call) -> dict[str, str]:
    """Return the submitted values that a page may show again."""
    form, texts = of(call), ((n, v) for n, v in call.body.items() if isinstance(v, str))
    return {name: value for name, value in texts if form.label(name) is not None}


class _Values(dict[str, str]):
    def __missing__(self, name: str) -> str:
        return ""


def values_for(
    call: Call | None, action: str, stored: Mapping[str, str | None] | None = None
) -> dict[str, str]:
    """Return the values submitted to `action` (`*` for any), or else `stored`. Others are empty."""
    if call is not None and call.request.method == "POST" and action in (call.raw_path, "*"):
        stored = safe_fields(call)
    return _Values({name: text for name, text in (stored or {}).items() if text is not None})


def entered_secrets(call: Call) -> dict[str, str]:
    """Return the labels of the secret fields that have a value."""
    return {name: label for name, label in of(call).secrets.items() if call.body.get(name)}


def page_of(call: Call) -> str:
    """Return the page that contains the form."""
    if callable(page := of(call).page):
        return page(call)
    return _PLACEHOLDER.sub(lambda found: quote(call.path[found[1]], ""), page) or call.raw_path


def package_page(call: Call, query: str = "") -> str:
    """Return the page of a form's package, or the list if the caller sees no such package."""
    key = call.path["repository"], call.path["name"]
    with call.hub.store.view() as view:
        is_visible = packages.get(view, call.viewer, *key) is not None
    return package_paths.package_path(*key) + query if is_visible else "/packages"


def fill(call: Call, text: str) -> str:
    """Insert the submitted values into a form's button or confirmation."""
    return _PLACEHOLDER.sub(lambda at: " ".join(str(call.parameter(at[1])).split())[:100], text)
