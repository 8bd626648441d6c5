"""Interprets ANONYMOUS_READ. No other module compares its value, which a test enforces."""

from __future__ import annotations

from dataclasses import dataclass

from hexhub.schema import PUBLIC


@dataclass(frozen=True, slots=True)
class AnonymousAccess:
    """The read access of a caller without credentials."""

    reads_hosted: bool
    """Public packages hosted on this hub, with their docs, the API and user profiles."""
    reads_mirror: bool
    """Mirrored packages and sources. Without this, every page requires sign-in."""
    reads_addresses: bool = False
    """Users' email addresses. Only for Hex's own suite, which expects a publisher's address."""

    def reads(self, repository: str) -> bool:
        """Whether the packages hosted in a repository are readable."""
        return self.reads_hosted and repository == PUBLIC

    def cache_scope(self, repository: str = PUBLIC) -> str:
        """The Cache-Control directive for a repository's content."""
        return "public" if self.reads(repository) else "private"


CLOSED = AnonymousAccess(reads_hosted=False, reads_mirror=False)
BY_SETTING = {
    "true": AnonymousAccess(reads_hosted=True, reads_mirror=True),
    "mirror": AnonymousAccess(reads_hosted=False, reads_mirror=True),
    "false": CLOSED,
}
