"""Lets a form change only the fields that its user changed, and overwrite nothing unseen.

The `shown` field has the values with which the form was opened. A cleared checkbox is None.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import TypeAlias

import msgspec

from hexhub.http.call import Call
from hexhub.sites.web.common import lockouts

FIELD = "shown"
Fields: TypeAlias = Mapping[str, str | None]


def merge(call: Call, stored: Fields) -> set[str]:
    """Replace the request's unchanged fields with the stored values. Returns the changed names.

    Raises ConfirmationRequired if the user changed a field that has also changed in the meantime.
    That reveals its value, so check permissions first.
    """
    try:
        shown = msgspec.json.decode(str(call.body.get(FIELD)), type=dict[str, str | None])
    except msgspec.DecodeError:
        return set(stored)
    body, changed, conflicts = dict(call.body), set(), []
    for name, current in stored.items():
        before, sent = _normalize(shown.get(name)), _normalize(body.get(name))
        if sent == before:
            body[name] = current
            continue
        changed.add(name)
        if _normalize(current) not in (before, sent):
            label = name.replace("_", " ").replace(":", " ")
            conflicts.append(f"The field “{label}” is now “{current or ''}”. You entered “{sent}”.")
    body[FIELD] = msgspec.json.encode(stored).decode()
    call.body = {name: value for name, value in body.items() if value is not None}
    if conflicts:
        warning = "These settings were changed after you opened the form."
        raise lockouts.ConfirmationRequired(warning, *conflicts, field="confirm_conflict")
    return changed


def confirm_replacement(call: Call, problem: str, existing: str) -> None:
    """Raise ConfirmationRequired instead of letting a form that creates an item overwrite one."""
    if "confirm_replacement" not in call.body:
        raise lockouts.ConfirmationRequired(problem, field="confirm_replacement", existing=existing)


def _normalize(value: object) -> str:
    return value.replace("\r\n", "\n").strip() if isinstance(value, str) else ""
