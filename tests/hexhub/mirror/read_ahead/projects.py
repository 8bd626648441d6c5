"""Projects that request files as mix, rebar3 and Gleam do."""

from dataclasses import dataclass, field
from datetime import datetime

from hexhub.formats.repository import resolution
from tests.hexhub.mirror.read_ahead.walks import request
from tests.hexhub.mirror.release_checks import releases

AGENTS = {
    "mix": "Hex/2.6.0",
    "rebar3": "hex_core/0.12 (rebar3/3.28.0)",
    "gleam": "hexpm (4.1.0)",
}


async def resolve(requirements, load):
    """Select the highest releases. The model's requirements never conflict."""
    selected, pending = {}, list(requirements.items())
    for name, requirement in pending:
        if name not in selected:
            release = next(resolution.candidates((await load(name)).values(), requirement))
            selected[name] = release.version
            pending += [(each.package, each.requirement) for each in release.dependencies]
    return selected


@dataclass
class Project:
    """A warm project retains the tarballs that it has downloaded."""

    client: str
    requirements: dict[str, str]
    is_locked: bool
    is_warm: bool
    lock: dict[str, str] | None = None
    cache: set[tuple[str, str]] = field(default_factory=set)
    built_at: datetime | None = None
    """When a build last sent requests to the hub."""

    async def build(self, node, *, update=False):
        """Return the installed versions, and those that were requested from the hub."""
        versions, has_requests = self.lock, True

        async def get(path):
            response = await request(node, path, **{"User-Agent": AGENTS[self.client]})
            assert response.status == 200, (self, path, response.status)

        async def load(name):
            await get(f"/repo/packages/{name}")
            return await releases(node.hub.nobody, f"/repo/packages/{name}")

        if update or not (self.is_locked and versions):
            versions = await resolve(self.requirements, load)
        elif self.client == "mix" or (self.client == "rebar3" and not self.is_warm):
            for name in versions:
                await get(f"/repo/packages/{name}")
        else:
            has_requests = self.client == "rebar3" or self.cache.isdisjoint(versions.items())
        # rebar3 revalidates its own copies.
        own = self.cache if self.client != "rebar3" else ()
        requested = [each for each in versions.items() if each not in own]
        for name, version in requested:
            await get(f"/repo/tarballs/{name}-{version}.tar")
        self.lock = versions
        self.cache.update(versions.items() if self.is_warm else ())
        if has_requests:
            self.built_at = node.hub.clock.now()
        return versions, requested
