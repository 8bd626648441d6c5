"""Reads a user's groups from OpenID Connect claims.

Many providers omit the claim for a user without groups, but Entra ID also does for a user in more
than 200. `missing_groups.py` decides what an unexplained absence means.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from hexhub.domain.sso.group_roles import GROUPS_MAX

Claims = Mapping[str, Any]


@dataclass(frozen=True, slots=True)
class Groups:
    """A user's groups. If they are unknown, `names` is None and `why` explains the cause."""

    names: tuple[str, ...] | None
    why: str = ""
    is_missing: bool = False
    """Whether the provider responded without the claim, and gave no reason."""


UNKNOWN = Groups(None)
"""The groups were not requested."""


def read(claims: Claims, claim: str) -> Groups | None:
    """Parse the groups claim, or return None if it is missing. `claim` may be a dotted path."""
    value = _value(claims, claim)
    if value is None:
        return None
    names = [value] if isinstance(value, str) else value
    if not isinstance(names, list) or not all(isinstance(each, str) for each in names):
        return Groups(None, f"the claim {claim} is not a list of names")
    if len(names) > GROUPS_MAX:
        return Groups(None, f"the claim {claim} lists more than {GROUPS_MAX:,} groups")
    return Groups(tuple(name.strip() for name in names if name.strip()))


def _value(claims: Claims, claim: str) -> object:
    if claim in claims:  # a claim name may be a URL, which contains dots
        return claims[claim]
    first, dot, rest = claim.partition(".")
    inner = claims.get(first)
    return _value(inner, rest) if dot and isinstance(inner, dict) else None


def interpret_missing(claims: Claims, claim: str, *, answered: bool) -> Groups:
    """Interpret a groups claim that neither the token nor the userinfo endpoint provided.

    `answered`: the endpoint responded.
    """
    elsewhere = claims.get("_claim_names")
    if claims.get("hasgroups") in (True, "true") or (
        isinstance(elsewhere, dict) and claim in elsewhere
    ):
        return Groups(
            None,
            f"the provider omitted the claim {claim} because the user is in too many groups: "
            "configure it to send only the groups that are assigned to the application",
        )
    if not answered:
        return Groups(
            None,
            f"the token has no claim {claim}, and the provider's userinfo endpoint is unavailable",
        )
    return Groups(
        None,
        f"the provider sends no claim {claim}: add it at the provider, or set the correct name "
        "in HEXHUB_OIDC_GROUPS_CLAIM",
        is_missing=True,
    )
