"""Reads a repository on another Hex server."""

from __future__ import annotations

import hashlib
from contextlib import suppress
from dataclasses import dataclass

from hexhub.cli.imports import registry_index, source
from hexhub.cli.imports.journal import Journal
from hexhub.cli.imports.report import ImportReport
from hexhub.cli.imports.source import (
    NO_DOCS,
    Account,
    SourceRelease,
    SourceUnavailable,
    Unverifiable,
)
from hexhub.cli.imports.source_client import ORGANIZATION_ADVICE, SourceClient
from hexhub.errors import Malformed
from hexhub.schema import PUBLIC

HIDDEN = (
    "the source's API lists this release, but its registry omits it: lift any rule that blocks "
    "it there, and run this again"
)
BLOCKED = "blocked releases"
DOCS_NOT_SERVED = "the source's API lists them, but their archive is not found: check the key"


@dataclass(frozen=True, slots=True)
class ImportScope:
    """The scope of an import. An empty `packages` selects all packages."""

    packages: tuple[str, ...]
    docs: bool
    owners: bool
    only_public: bool = False


class HubSource:
    """A server whose signing key the client already trusts."""

    accounts: list[Account] | None = None

    def __init__(
        self, client: SourceClient, scope: ImportScope, journal: Journal, report: ImportReport
    ) -> None:
        self._report = report
        self._without_docs: set[str] = set()
        self._unselected: dict[str, bool] = {}
        self._organizations: dict[str, bool] = {}
        self._client, self._scope, self._journal = client, scope, journal
        self.has_docs = scope.docs
        self._names: set[str] = set()
        self._read: dict[str, list[SourceRelease]] = {}

    async def names(self) -> list[str]:
        names = list(dict.fromkeys(self._scope.packages or await self._client.names()))
        self._check_repository()
        self._names = set(names)
        return names

    def _check_repository(self) -> None:
        """The first signed file names the repository. With `packages`, that is a package's entry."""
        signed = self._client.repository
        if self._scope.only_public and signed is not None and signed != "hexpm":
            raise source.repository_required(f"the source is the repository {signed[:100]!a}")

    async def signed_repository(self) -> str | None:
        for name in self._scope.packages:
            if self._client.repository is None:
                with suppress(Malformed):  # `releases` reports it
                    await self._client.package(name)
        self._check_repository()
        return self._client.repository

    async def needs_credentials(self) -> bool:
        return bool(self._names) and await self._client.needs_credentials(min(self._names))

    async def find_sibling(self, repository: str) -> str | None:
        is_root = self._client.place.organization is None
        exists = is_root and await self._client.has_repository(repository)
        return f"Add --organization {repository}" if exists else None

    async def has_package(self, name: str) -> bool:
        if name in self._names or not self._scope.packages:
            return name in self._names
        if name not in self._unselected:
            self._unselected[name] = await self._client.package(name) is not None
        return self._unselected[name]

    async def releases(self, name: str) -> list[SourceRelease]:
        package = await self._client.package(name)
        if package is None:
            raise Malformed("there is no such package")
        self._check_repository()
        self._read[name] = source.registry_releases(package, self._names)
        return self._read[name]

    async def owners(self, name: str) -> dict[str, str] | None:
        if not self._scope.owners:
            return None
        if name in self._journal.owners:
            return self._journal.owners[name]
        owners = await self._client.owners(name)
        self._journal.add(name, owners)
        return owners

    async def confirms_organization(self, name: str) -> bool:
        if name not in self._organizations:
            self._organizations[name] = await self._client.has_organization(name)
        return self._organizations[name]

    async def tarball(self, name: str, release: SourceRelease) -> bytes | None:
        body = await self._client.tarball(name, release.version)
        if body is None:
            raise Malformed("the registry lists it, but the server does not have it")
        if release.outer not in (None, hashlib.sha256(body).hexdigest()):
            raise Malformed("the checksum does not match the source registry")
        return body

    async def docs(self, name: str, version: str) -> bytes | None:
        body = await self._client.docs(name, version)
        checksum = NO_DOCS if body is None else hashlib.sha256(body).hexdigest()
        self._journal.add(f"{name} {version}", checksum)
        if body is None:
            self._without_docs.add(f"{name} {version}")
        else:
            self._without_docs.discard(f"{name} {version}")
        return body

    def known_docs(self, name: str, version: str) -> str | None:
        known = self._journal.docs.get(f"{name} {version}")
        if known == NO_DOCS:
            self._without_docs.add(f"{name} {version}")
        return known

    async def unread_versions(self) -> dict[str, str]:
        hidden = await self._hidden_versions() if self._client.place.organization else {}
        if "/repos/" in self._client.place.registry_url:
            text = "are detected only with the server's root URL and --organization"
            self._report.tolerate(BLOCKED, text)
        index = await self._client.versions()
        if index is None:
            return hidden
        whole = not self._scope.packages
        return hidden | registry_index.unread_versions(index, self._read, self._names, whole=whole)

    async def _hidden_versions(self) -> dict[str, str]:
        """A HexHub omits blocked releases, as during a cooldown, from an organization's registry."""
        try:
            listed = await self._client.api_releases()
        except (Unverifiable, SourceUnavailable) as error:
            self._report.tolerate(
                BLOCKED,
                f"{error}, so a release that its registry omits would not be noticed: "
                "check --api, and use a key with api:read",
            )
            return {}
        hidden: dict[str, str] = {}
        for name, releases in listed.items():
            if name in self._read or not (name in self._names or self._scope.packages):
                read = {each.version for each in self._read.get(name, ())}
                for each in releases:
                    label = f"{name} {each.version}"
                    if each.version not in read:
                        hidden[label] = HIDDEN
                    elif each.has_docs and label in self._without_docs:
                        self._report.unverified[f"docs of {label}"] = DOCS_NOT_SERVED
        return hidden

    async def report_unseen(self, target: str, *, is_renamed: bool) -> None:
        """Report a run that cannot have read the private packages that it was meant to copy."""
        client, report = self._client, self._report
        is_public = client.repository in (None, PUBLIC)
        if BLOCKED in report.warnings and await client.is_hexhub():
            report.unverified[BLOCKED] = report.warnings.pop(BLOCKED)
        if client.place.organization:  # its signed list proves that an empty one is empty
            return
        if not self._names:
            text = f"no packages were found: check the URL; {ORGANIZATION_ADVICE}"
            if await client.is_hexhub():
                report.unverified["source"] = text
            else:  # scripts rely on the exit code for an empty repository of another server
                report.tolerate("source", text)
        elif is_public and target != PUBLIC and not is_renamed and await client.is_hexhub():
            report.unverified["source"] = (
                f"only this HexHub's public repository was read: {ORGANIZATION_ADVICE}; "
                f"if its public packages belong in {target}, confirm with --rename"
            )

    def label(self, part: str, name: str, version: str) -> str:
        return f"{name}-{version}.tar.gz" if part == "docs" else f"retirement of {name} {version}"
