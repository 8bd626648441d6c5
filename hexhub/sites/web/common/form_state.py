"""The values that a form shows after a validation error."""

from __future__ import annotations

from collections.abc import Mapping

from hexhub.http.call import Call

ANY = "*"
"""Stands for the submitted form, whichever it is."""


class FormValues(dict[str, str]):
    """Form values. A missing field reads as an empty string."""

    def __missing__(self, name: str) -> str:
        return ""


def values_for(
    call: Call | None, action: str, stored: Mapping[str, str | None] | None = None
) -> FormValues:
    """Return the submitted values of the form that posts to `action`, or else `stored`."""
    is_sent = call is not None and call.request.method == "POST" and action in (call.raw_path, ANY)
    values = call.body if call is not None and is_sent else stored or {}
    return FormValues({name: value for name, value in values.items() if isinstance(value, str)})
