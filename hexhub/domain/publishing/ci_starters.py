"""The users who started the CI runs behind a staged release, and therefore cannot approve it.

Only an administrator's mapping identifies a starter.
"""

from __future__ import annotations

from dataclasses import dataclass

import msgspec

from cluster import Transaction, View
from hexhub.domain.accounts import approvals_eligibility
from hexhub.domain.core.provenance import CI
from hexhub.domain.trusted_publishing import ci_logins, issuers
from hexhub.formats.text.shell import quote_argument
from hexhub.schema import Organization, Provenance, StagedRelease


@dataclass(frozen=True, slots=True)
class Starter:
    """The user who started a CI run, as far as known.

    `issuer` is None for an upload with an organization key, `login` if the credential named no
    user, and `username` if the login is not mapped.
    """

    issuer: str | None
    login: str | None
    username: str | None

    @property
    def map_command(self) -> str | None:
        """The command with which a hub administrator identifies this starter."""
        if self.login is None:
            return None
        return f"hexhub issuer map {self.issuer} {quote_argument(self.login)} USERNAME"


def _sources(row: StagedRelease) -> list[Provenance]:
    sources = (None if row.docs_only else row.release.provenance, row.docs_provenance)
    return [source for source in sources if source is not None]


def _runs(row: StagedRelease) -> list[Provenance]:
    return [source for source in _sources(row) if source.kind == CI]


def _key(run: Provenance) -> str:
    return f"{run.issuer} {run.started_by} {run.started_by_id}"


def resolve(tx: Transaction, row: StagedRelease) -> StagedRelease:
    """Record the starters while staging, so that no later edit lets them approve.

    They are added to `closed_to`, which every release enforces.
    """
    barred, identified = list(row.closed_to), {}
    for run in _runs(row):
        approvers = approvals_eligibility.approvers(tx, row.repository, row.package)
        barred += sorted(ci_logins.likely_starters(tx, run, approvers))
        if (mapping := ci_logins.find(tx, run)) is not None:
            ci_logins.pin(tx, mapping, run)
            barred.append(mapping.username)
        if username := row.starters.get(_key(run)) or (mapping.username if mapping else None):
            identified[_key(run)] = username
    return msgspec.structs.replace(row, closed_to=tuple(dict.fromkeys(barred)), starters=identified)


def of_release(view: View, row: StagedRelease) -> list[Starter]:
    """Return the starters of the tarball and docs. A mapping added after staging also counts."""
    found = []
    for run in _runs(row):
        mapping, issuer = ci_logins.find(view, run), issuers.by_url(view, run.issuer)
        username = row.starters.get(_key(run)) or (mapping.username if mapping else None)
        found.append(Starter(issuer.name if issuer else "ISSUER", run.started_by, username))
    if any(each.kind != CI and view.get(Organization, each.by or "") for each in _sources(row)):
        found.append(Starter(None, None, None))  # any user or pipeline may hold such a key
    return list(dict.fromkeys(found))


def unidentified(view: View, row: StagedRelease) -> list[Starter]:
    """Return the starters that match no mapping."""
    return [starter for starter in of_release(view, row) if starter.username is None]


def mapped_users(view: View, row: StagedRelease) -> set[str]:
    """Return the users to whom the starters' logins are mapped now."""
    mappings = (ci_logins.find(view, run) for run in _runs(row))
    return {mapping.username for mapping in mappings if mapping is not None}
