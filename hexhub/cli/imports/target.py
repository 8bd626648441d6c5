"""The hub that an import writes to, through its operator routes."""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from typing import Any

import msgspec

from hexhub.cli.framework.node import Options, quote_segment
from hexhub.formats.repository.export_facts import PackageFacts
from hexhub.schema import PUBLIC, Quota

READ_TIMEOUT_S = 300.0
"""Reading a package verifies each of its stored files."""


class HubRelease(msgspec.Struct, frozen=True):
    """A release on the hub."""

    outer: str
    retired: bool
    docs: str | None
    inner: str | None = None
    dependencies: dict[str, str] = {}
    reason: str | None = None
    message: str | None = None
    blocked: bool = False
    """Whether a rule blocks it."""


class HubChanges(msgspec.Struct, frozen=True):
    """The changes that no import made; see `domain/publishing/import_history.py`."""

    moved_to: str | None = None
    reverted: frozenset[str] = frozenset()
    published: frozenset[str] = frozenset()
    retirements: frozenset[str] = frozenset()
    docs: frozenset[str] = frozenset()
    owners: frozenset[str] = frozenset()
    imported_owners: frozenset[str] = frozenset()
    transferred: bool = False
    stand_in: str | None = None


class HubPackage(msgspec.Struct, frozen=True):
    """The state of a package on the hub. It has no releases if the package does not exist."""

    releases: dict[str, HubRelease]
    owners: dict[str, str] = {}
    changes: HubChanges = HubChanges()
    missing_objects: frozenset[str] = frozenset()
    """The checksums of the tarballs and docs that the storage lacks."""
    facts: PackageFacts | None = None
    """The facts of the newest package export that the hub has imported."""
    advisories: frozenset[str] = frozenset()
    upstream_checksums: frozenset[str] | None = None
    """The known tarballs of the upstream package whose name prevents this one's import."""


class Target:
    """A repository on the hub. Its methods raise Failed."""

    def __init__(self, options: Options, repository: str) -> None:
        self.options, self.repository = options, repository
        self._organizations: frozenset[str] | None = None
        self._overrides_refusal = False

    async def allow_public_packages(self) -> None:
        """Let this import create public packages, without changing the hub's choice."""
        self._overrides_refusal = not (await self._request("GET", "/public-packages"))["allowed"]

    async def accounts(self) -> dict[str, str | None]:
        """Return the primary email address of each account."""
        return {row["username"]: row["email"] for row in await self._request("GET", "/users")}

    async def owning_organizations(self) -> frozenset[str]:
        """Return the organizations that can own a package here. Only public packages have one."""
        return await self.organizations() if self.repository == PUBLIC else frozenset()

    async def organizations(self) -> frozenset[str]:
        """Return the hub's organizations."""
        if self._organizations is None:
            rows = await self._request("GET", "/orgs")
            self._organizations = frozenset(row["name"] for row in rows)
        return self._organizations

    async def quota(self) -> Quota | None:
        """Return the repository's quota, if it has one."""
        rows = await self._request("GET", "/quotas")
        own = (row for row in rows if row["repository"] == self.repository)
        return msgspec.convert(next(own, None), Quota | None)

    async def roles(self) -> dict[str, str] | None:
        """Return the role of each member, or None for the public repository."""
        if self.repository == PUBLIC:
            return None
        rows = await self._request("GET", f"/orgs/{quote_segment(self.repository)}/members")
        return {row["username"]: row["role"] for row in rows}

    async def package_names(self) -> set[str]:
        """Return the packages of the repository."""
        return {name for _, name in await self.list_packages(self.repository)}

    async def list_packages(self, repository: str | None = None) -> set[tuple[str, str]]:
        """Return the repository and name of each package in one repository, or in all."""
        query = {"repository": repository} if repository else {}
        rows = await self._request("GET", "/packages", query=query, timeout_s=READ_TIMEOUT_S)
        return {(row["repository"], row["name"]) for row in rows}

    async def advisory_packages(self) -> dict[str, list[str]]:
        """Return `REPOSITORY/NAME` of the packages of each stored advisory, by ID."""
        return {row["id"]: row["packages"] for row in await self._request("GET", "/advisories")}

    async def create_user(self, name: str, email: object) -> Any:
        """Create an account without a password."""
        return await self._request("POST", "/users", body={"name": name, "email": email})

    async def read(self, name: str) -> HubPackage:
        """Return the state of a package."""
        query = {"repository": self.repository, "package": name}
        value = await self._request("GET", "/import/package", query=query, timeout_s=READ_TIMEOUT_S)
        return msgspec.convert(value, HubPackage)

    async def upload(self, kind: str, body: bytes, query: Mapping[str, str]) -> Any:
        """Send a tarball or docs archive, and return the response."""
        query = {"repository": self.repository, **query}
        if kind == "release" and self._overrides_refusal:
            query["allow_public"] = "true"
        return await asyncio.to_thread(self.options.upload, f"/import/{kind}", query, body)

    async def write(self, kind: str, body: Mapping[str, object]) -> Any:
        """Send an owner, a retirement or a repair, and return the response."""
        query = {"repository": self.repository}
        return await self._request("POST", f"/import/{kind}", query=query, body=body)

    async def _request(self, method: str, path: str, **more: Any) -> Any:
        return await asyncio.to_thread(self.options.request, method, path, **more)
