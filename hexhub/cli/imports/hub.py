"""Reads a repository on another Hex server."""

from __future__ import annotations

from dataclasses import dataclass

from hexhub.cli.imports import registry_index, source
from hexhub.cli.imports.owner_journal import OwnerJournal
from hexhub.cli.imports.source import Account, SourceRelease
from hexhub.cli.source_client import SourceClient
from hexhub.errors import Malformed


@dataclass(frozen=True, slots=True)
class ImportScope:
    """The scope of an import. An empty `packages` selects all packages."""

    packages: tuple[str, ...]
    docs: bool
    owners: bool


class HubSource:
    """A server whose signing key the client already trusts."""

    accounts: list[Account] | None = None

    def __init__(self, client: SourceClient, scope: ImportScope, journal: OwnerJournal) -> None:
        self._client, self._scope, self._journal = client, scope, journal
        self.has_docs = scope.docs
        self._names: set[str] = set()
        self._read: dict[str, list[SourceRelease]] = {}

    async def names(self) -> list[str]:
        names = list(dict.fromkeys(self._scope.packages or await self._client.names()))
        self._names = set(names)
        return names

    async def releases(self, name: str) -> list[SourceRelease]:
        package = await self._client.package(name)
        if package is None:
            raise Malformed("there is no such package")
        self._read[name] = source.registry_releases(package, self._names)
        return self._read[name]

    async def owners(self, name: str) -> dict[str, str] | None:
        if not self._scope.owners:
            return None
        if name in self._journal.earlier:
            return self._journal.earlier[name]
        owners = await self._client.owners(name)
        self._journal.add(name, owners)
        return owners

    async def tarball(self, name: str, release: SourceRelease) -> bytes | None:
        return await self._client.tarball(name, release.version)

    async def docs(self, name: str, version: str) -> bytes | None:
        return await self._client.docs(name, version)

    async def unread_versions(self) -> list[str]:
        index = await self._client.versions()
        if index is None:
            return []
        whole = not self._scope.packages
        return registry_index.unread_versions(index, self._read, self._names, whole=whole)
