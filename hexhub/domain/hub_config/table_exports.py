"""Lists the security-relevant data that an export omits.

The round trip test declares every other table and setting, and rejects an undeclared one.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import TypeAlias

from cluster import Record, View
from hexhub import schema as s
from hexhub.domain.operations import mirror_settings

Stored: TypeAlias = type[Record] | str
"""A table, or a key of the settings table."""


@dataclass(frozen=True, slots=True)
class Exclusion:
    """Data that an export omits. `label` names it in the warning and in the manual.

    An export warns about it if `is_used` is true or, by default, if any of `stored` has a row.
    """

    label: str
    stored: tuple[Stored, ...] = ()
    is_used: Callable[[View], bool] | None = None


REPORTED = (
    Exclusion("signing key", ("signing_key", "signing_key_history")),
    Exclusion("accounts", (s.User, s.TwoFactor, s.FormerUser)),
    Exclusion("API keys", (s.Key,)),
    Exclusion("invitations", (s.Invitation,)),
    Exclusion("OAuth clients", (s.OauthClient,)),
    Exclusion(
        "SSO and SCIM users and groups",
        (
            s.Identity,
            s.UserGroups,
            s.GroupRole,
            s.ScimUser,
            s.ScimGroup,
            s.ScimMember,
            s.ScimAccount,
        ),
    ),
    Exclusion("SCIM token", ("scim_token", "scim_token_creator")),
    Exclusion("CI login mappings", (s.CiLogin,)),
    Exclusion(
        "pinned repository IDs",
        is_used=lambda view: any(row.pinned for row in view.scan(s.Publisher)),
    ),
    Exclusion(
        "generated webhook secrets",
        is_used=lambda view: any(not row.secret_from for row in view.scan(s.Hook)),
    ),
    Exclusion(
        "rules that organizations added",
        is_used=lambda view: any(row.by_organization for row in view.scan(s.Rule)),
    ),
    Exclusion("network rules", (s.KnownNetwork,)),
    Exclusion(
        "mirror settings",
        (mirror_settings.MIRROR,),
        is_used=lambda view: mirror_settings.current(view) != mirror_settings.NO_OVERRIDES,
    ),
    Exclusion(
        "packages and owners",
        (s.Package, s.Release, s.Owner, s.StagedRelease, s.ImportedPackage, s.ImportedRelease),
    ),
    Exclusion(
        "removed releases and names",
        (s.Removed, s.ExpiredRelease, s.FormerName, "former_upstreams"),
    ),
    Exclusion("imported advisories", (s.Advisory,)),
    Exclusion("pinned source checksums", (s.SourceFile,)),
)
"""The exclusions that affect security. A new hub behaves differently without them."""


def list_used_exclusions(view: View) -> list[str]:
    """Return the labels of the security-relevant exclusions that this hub uses."""
    return [
        each.label
        for each in REPORTED
        if (each.is_used(view) if each.is_used else any(_has_row(view, of) for of in each.stored))
    ]


def _has_row(view: View, stored: Stored) -> bool:
    row = view.get(s.Setting, stored) if isinstance(stored, str) else next(view.scan(stored), None)
    return row is not None
