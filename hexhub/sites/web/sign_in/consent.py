"""The permissions that an OAuth consent form offers."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from hexhub.domain.accounts import scopes, two_factor
from hexhub.http.call import Call
from hexhub.sites.web.common.form_pipelines import require_session


@dataclass(frozen=True, slots=True)
class Choice:
    scope: str
    meaning: str
    possible: bool


@dataclass(frozen=True, slots=True)
class Offer:
    choices: list[Choice]
    page: str
    """The form's URL, to which enrollment returns."""
    needs_enrollment: bool
    can_authorize: bool


def build_offer(call: Call, requested: Sequence[str], page: str) -> Offer:
    """Offer the scopes that the user can grant now, and two-factor enrollment for the others."""
    with call.hub.store.view() as view:
        is_enrolled = two_factor.enabled(view, require_session(call)[0].username) is not None
    must_enroll = call.hub.require_two_factor
    choices = [
        Choice(
            scope,
            scopes.describe(scope),
            is_enrolled or not (must_enroll or scopes.allows_write([scope])),
        )
        for scope in requested
    ]
    possible = [each.possible for each in choices]
    return Offer(choices, page, not all(possible), any(possible) or not choices)
