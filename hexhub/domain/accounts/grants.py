"""Describes grants for reports, and finds their creators. `grant_kinds` lists the kinds."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime

from cluster import View
from hexhub.domain.accounts import effective_credentials
from hexhub.formats.text.shell import format_command, quote_argument
from hexhub.schema import Account, Hook, Invitation, Key, Publisher, publisher_migration

HUB = ""
"""In place of an organization name, for a grant that belongs to none."""


@dataclass(frozen=True, slots=True)
class Grant:
    """A grant as reports show it. `command` removes it."""

    kind: str
    organization: str
    name: str
    created_by: str
    created_at: datetime
    command: str

    @property
    def label(self) -> str:
        """The grant's kind and name for display, such as `key "deploy"`."""
        return f'{self.kind} "{self.name}"'


def from_key(key: Key) -> Grant:
    """Describe an API key as a grant, with the command that revokes it."""
    owner = Account(key.owner)
    command = format_command("hexhub key revoke", key.name, options=f"--{owner.kind} {owner.name}")
    return Grant("key", owner.org or HUB, key.name, key.made_by or "", key.created_at, command)


def from_publisher(view: View, row: Publisher) -> Grant:
    """Describe a trusted publisher as a grant, with the command that removes it."""
    package = f"{row.repository}/{row.package}"
    return Grant(
        "publisher",
        Account(row.acts_for).org or HUB,
        f"{row.about or row.issuer} for {package}",
        creator(view, row.created_by, row.created_at),
        row.created_at,
        f"hexhub publisher remove {quote_argument(package)} {row.id}",
    )


def from_fetch_access(row: Publisher, repository: str) -> Grant:
    """Describe a publisher's access to a repository, with the command that revokes it."""
    package = f"{row.repository}/{row.package}"
    grantor = row.grantors[repository]
    if admin := Account(grantor).admin:
        grantor = Account.format_user(admin)
    return Grant(
        "fetch access",
        repository,
        f"{row.about or row.issuer} for {package}",
        grantor,
        row.created_at,
        f"hexhub publisher revoke {quote_argument(package)} {row.id} --fetch {repository}",
    )


def from_webhook(view: View, row: Hook) -> Grant:
    """Describe a webhook as a grant, with the command that removes it."""
    scope = f" --org {row.organization}" if row.organization else ""
    return Grant(
        "webhook",
        row.organization,
        row.address,
        creator(view, row.made_by, row.created_at),
        row.created_at,
        f"hexhub webhook remove {row.id}{scope}",
    )


def from_invitation(view: View, row: Invitation) -> Grant:
    """Describe an invitation as a grant, with the command that withdraws it."""
    return Grant(
        "invitation",
        row.organization,
        f"{row.address} as {row.role}",
        row.created_by or creator(view, row.invited_by, row.created_at),
        row.created_at,
        format_command("hexhub org invitation withdraw", row.organization, row.address),
    )


def creator(view: View, recorded: str, created_at: datetime) -> str:
    """The creator of a grant.

    Earlier releases recorded `org:NAME` for a grant created with an organization key. The audit log
    names that key, and the key names its creator.
    """
    key = key_used(view, recorded, created_at) if Account(recorded).org else None
    return (key.made_by if key else None) or recorded


def keys_behind_grants(view: View) -> set[str]:
    """The lookups of the keys that `key_used` finds for existing grants, which must be retained.

    Such a key names the grant's creator.
    """
    created = [
        *((row.created_by, row.created_at) for row in view.scan(Publisher)),
        *((row.made_by, row.created_at) for row in view.scan(Hook)),
        *((row.invited_by, row.created_at) for row in view.scan(Invitation)),
    ]
    return {key.lookup for owner, moment in created if (key := key_used(view, owner, moment))}


def key_used(view: View, owner: str, moment: datetime) -> Key | None:
    """The API key with which `owner` made a change at this moment, according to the audit log."""
    stored = publisher_migration.find_key_used(view, owner, moment)
    return effective_credentials.key(view, stored) if stored else None
