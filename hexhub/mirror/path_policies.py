"""Finds the cache policy of any mirrored path."""

from __future__ import annotations

from dataclasses import dataclass

from hexhub.errors import NotFound
from hexhub.formats.repository import resource_path
from hexhub.mirror.cache.policies import CachePolicy
from hexhub.mirror.registry.private_names import PrivateNames
from hexhub.mirror.registry.verified_files import VerifiedFiles
from hexhub.mirror.toolchains.builds import Builds
from hexhub.mirror.toolchains.installs import Installers
from hexhub.schema import PUBLIC


@dataclass(frozen=True, slots=True)
class PathPolicies:
    upstream: str
    verified: VerifiedFiles
    names: PrivateNames
    installers: Installers
    builds: Builds

    async def of(self, path: str) -> CachePolicy:
        """Return the cache policy of a path. Raises NotFound if the path is not mirrored."""
        if self.upstream == PUBLIC and path.startswith("installs/"):
            return await self.installers.cache_policy(path.removeprefix("installs/"))
        if self.upstream == PUBLIC and path.startswith("builds/"):
            return await self.builds.cache_policy(path.removeprefix("builds/"))
        resource = resource_path.parse(path)
        if resource is None:
            raise NotFound(f"{path} is not a repository path")
        policies = {
            "names": self.verified.listing,
            "versions": self.verified.listing,
            "packages": self.verified.package,
            "tarballs": self.verified.tarball,
            "docs": self.verified.docs,
        }
        if resource.kind not in policies:
            raise NotFound(f"{path} is not mirrored")
        if resource.name:
            self.names.require_public(resource.name)
        return policies[resource.kind]

    async def of_download(self, path: str) -> CachePolicy:
        """Like `of`, but also for the files that cannot be imported."""
        if path.startswith("api/"):
            self.names.require_public(path.removeprefix("api/packages/").partition("/")[0])
            return self.verified.document
        return await self.of(path)
