"""The package `core` of the organization acme: private, or public and owned by acme."""

from dataclasses import dataclass

import pytest

from tests.hexhub.packages import package

private_and_public = pytest.mark.parametrize("core", ["acme", "hexpm"], indirect=True)
only_public = pytest.mark.parametrize("core", ["hexpm"], indirect=True)


@dataclass(frozen=True)
class GovernedPackage:
    repository: str

    @property
    def is_public(self):
        return self.repository == "hexpm"

    @property
    def api(self):
        return f"/api/repos/{self.repository}/packages/core"

    async def create(self, member, version="1.0.0"):
        """Publish the first release, as `mix hex.publish` does for an organization."""
        assert (await self.publish(member, package("core", version))).status == 201
        if self.is_public:
            assert (await member.put(f"{self.api}/owners/acme", {"transfer": True})).status == 204

    async def publish(self, publisher, tarball):
        return await publisher.publish(tarball, repository=self.repository)
