"""The checks of a preview that depend on its earlier items, which the hub has not stored."""

from __future__ import annotations

from collections.abc import Iterable

from hexhub.cli.imports.source import Account
from hexhub.domain.catalog import quotas
from hexhub.domain.core import validation
from hexhub.errors import Invalid
from hexhub.schema import Quota


class Preview:
    """Each method returns the reason for which the import would skip an item, or None."""

    def __init__(self, quota: Quota | None, emails: Iterable[str | None]) -> None:
        self._quota, self._emails = quota, set(emails)
        self._new_packages: set[str] = set()
        self.users: set[str] = set()

    def add_account(self, account: Account) -> str | None:
        """Validate an account, and reserve its name and email address."""
        if problem := validation.username(account.name):
            return f"username: {problem}"
        email = account.email.lower() if isinstance(account.email, str) else account.email
        if problem := validation.address(email):
            return f"email: {problem}"
        if email in self._emails:
            return "email: already in use"
        self._emails.add(str(email))
        self.users.add(account.name)
        return None

    def add_release(self, name: str, size: int, *, on_hub: bool) -> str | None:
        """Charge a release to the quota. `on_hub`: its package exists on the hub."""
        if self._quota is None:
            return None
        new = not on_hub and name not in self._new_packages
        try:
            quotas.check_limits(self._quota, size=size, new_package=new)
        except Invalid as error:
            return f"quota: {error.errors['quota']}"
        self._quota = quotas.with_usage(self._quota, size=size, packages=int(new))
        self._new_packages.add(name)
        return None
