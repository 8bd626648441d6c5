"""The principal of a request: its identity, its permissions and the users accountable for it."""

from __future__ import annotations

from dataclasses import dataclass, replace

from hexhub.domain.core import name_patterns
from hexhub.schema import Account, Key, Permission, Token, User

CLI_CLIENT_ID = "b3f1c6d2-7a94-4e08-8c5b-2d6e9f0a41c7"
"""The OAuth client of `hexhub login`. The admin scopes are valid only for this client."""


@dataclass(frozen=True, slots=True)
class JobGrant:
    """The access that one trusted publisher currently gives a CI job."""

    repository: str
    package: str
    """The publisher's target, which may be a pattern or a project."""
    publisher_id: str
    permissions: tuple[Permission, ...]
    creator: str
    owner: Actor
    """The account to which the job's changes are attributed, with that account's key row."""
    fetch_only_reason: str | None = None

    def covers(self, repository: str, package: str) -> bool:
        """Whether the publisher is configured for this package. The job may still lack it."""
        return self.repository == repository and name_patterns.covers(self.package, package)


@dataclass(frozen=True, slots=True)
class Actor:
    """A user, an organization (by its key), a CI job, or nobody. Built by `principals`.

    `key` or `token` is the credential that was sent; a user with neither used a password or a
    browser session. A CI job has only the permissions in `job`: its `user` or `organization` is for
    attribution and grants nothing.
    """

    user: User | None = None
    organization: str | None = None
    key: Key | None = None
    token: Token | None = None
    job: tuple[JobGrant, ...] = ()
    creators: tuple[str, ...] = ()
    """The creators (`user:NAME` or `operator`) of the key or publishers behind the credential."""
    exchanged_key: Key | None = None
    """The key for which `token` was issued. It only restricts the token, and grants nothing."""

    @property
    def is_job(self) -> bool:
        """Whether the actor is a CI job that authenticated through trusted publishing."""
        return bool(self.job)

    @property
    def accountable(self) -> tuple[str, ...]:
        """The names of the users accountable for this credential."""
        names = [self.user.username] if self.user else []
        creators = (*self.creators, (self.key.made_by if self.key else None) or "")
        names += [name for each in creators if (name := Account(each).user)]
        return tuple(dict.fromkeys(names))

    def acting_on(self, repository: str, package: str | None) -> Actor:
        """Attribute a CI job to the owner of this package. Permissions do not change."""
        nearby = [grant for grant in self.job if grant.repository == repository]
        matching = [grant for grant in nearby if grant.covers(repository, package or "")] or nearby
        if not matching or self.token is not None:
            return self
        creators = tuple(grant.creator for grant in matching)
        return replace(matching[0].owner, job=self.job, creators=creators)

    @property
    def credential(self) -> Key | Token | None:
        """The key or token that limits the actor. None for a password, which has no limits."""
        return self.key or self.token

    @property
    def key_lookup(self) -> str | None:
        """The lookup of the key that was sent, or that was exchanged for the token."""
        return self.key.lookup if self.key else self.token.key if self.token else None

    @property
    def key_name(self) -> str | None:
        """The name of the key that was sent, or that was exchanged for the token."""
        key = self.key or self.exchanged_key
        return key.name if key else None

    @property
    def anonymous(self) -> bool:
        """Whether the actor is neither a user nor an organization."""
        return self.user is None and self.organization is None

    @property
    def name(self) -> str | None:
        """The username or organization name, or None for an anonymous actor."""
        return self.user.username if self.user else self.organization


NOBODY = Actor()
