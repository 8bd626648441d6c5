"""Lists the private dependencies that a key for named packages cannot fetch.

They are never added automatically, because a publisher could then widen the key.
"""

from __future__ import annotations

import asyncio

from hexhub.domain.accounts import permissions
from hexhub.domain.core.actors import Actor
from hexhub.domain.rules.package_sources import PackageSource
from hexhub.hub import Hub
from hexhub.schema import PUBLIC, Key, Requirement


async def missing_dependencies(hub: Hub, key: Key) -> list[str]:
    """Follow the latest release of each package, and return one warning per missing dependency."""
    pending = permissions.named_packages(Actor(key=key))
    seen, warnings = set(pending), []
    while pending:
        await asyncio.sleep(0)
        repository, name = pending.pop(0)
        latest = (await hub.releases.get(repository, name)).latest
        for needed in latest.requirements if latest else ():
            dependency = (needed.repository, needed.package)
            if needed.repository == PUBLIC or dependency in seen:
                continue
            seen.add(dependency)
            warnings.append(await _describe(hub, repository, name, needed))
            if needed.repository == repository:
                pending.append(dependency)
    return warnings


async def _describe(hub: Hub, repository: str, name: str, needed: Requirement) -> str:
    dependency = f"{needed.repository}/{needed.package}"
    kind = "an optional" if needed.optional else "a"
    text = f"The key cannot fetch {dependency}, {kind} dependency of {repository}/{name}."
    if needed.repository != repository:
        return f"{text} A vendor's packages need the fetch preset."
    if await _is_public(hub, needed.package):
        text += f" rebar3 would install the public package {needed.package} instead."
    return f"{text} It needs the permission {permissions.FETCH}:{dependency}."


async def _is_public(hub: Hub, name: str) -> bool:
    if hub.source_of(PUBLIC, name) is PackageSource.UPSTREAM:
        return True
    return (await hub.releases.get(PUBLIC, name)).latest is not None
