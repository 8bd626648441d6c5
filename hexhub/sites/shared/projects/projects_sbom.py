"""The software bill of materials of a project."""

from __future__ import annotations

import asyncio
import re
from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import replace
from urllib.parse import quote, unquote, urlsplit

from aiohttp.web import Response

from cluster import View
from hexhub.derived import time_slices
from hexhub.domain.catalog import packages
from hexhub.domain.core import provenance
from hexhub.domain.operations import upstreams
from hexhub.domain.projects import lock_findings
from hexhub.errors import HubError, Invalid
from hexhub.formats.dependencies import sbom
from hexhub.formats.dependencies.lockfile import ExternalDependency, LockedRelease
from hexhub.formats.dependencies.sbom import CYCLONEDX_VERSIONS, Bill, Component
from hexhub.formats.git import git_names
from hexhub.formats.network import time_budgets
from hexhub.http.call import Call
from hexhub.hub import Hub
from hexhub.schema import PUBLIC, ProjectLock
from hexhub.services.repositories import release_licenses
from hexhub.services.repositories.lock_check import RegistryFacts
from hexhub.sites.shared.catalog import visibility
from hexhub.sites.shared.projects import projects_locks

FORMATS = ("cyclonedx", "spdx")
CONCURRENCY = 8
LICENSES_DEADLINE_S = time_budgets.SBOM.wait_s
"""Licenses that take longer to read are reported as unknown."""
URL_LENGTH_MAX = 2_000
SCP_URL = re.compile(r"(?:[^@/]++@)?([\w.-]++):(?!//)/?(.+)")
UPSTREAM = "https://repo.hex.pm"


async def sbom_response(call: Call, lock: ProjectLock) -> Response:
    """Serve the SBOM in the format selected by the query string. Raises Invalid."""
    format = call.query.get("format") or FORMATS[0]
    version = call.query.get("version") or CYCLONEDX_VERSIONS[0]
    if format not in FORMATS:
        raise Invalid({"format": f"must be one of {', '.join(FORMATS)}"})
    if format == "cyclonedx" and version not in CYCLONEDX_VERSIONS:
        raise Invalid({"version": f"must be one of {', '.join(CYCLONEDX_VERSIONS)}"})
    bill = await _bill(call, lock)
    if format == "spdx":
        data = await asyncio.to_thread(sbom.to_spdx, bill)
        kind, ending = "application/spdx+json", "spdx.json"
    else:
        data = await asyncio.to_thread(sbom.to_cyclonedx, bill, version)
        kind, ending = "application/vnd.cyclonedx+json", "cdx.json"
    headers = {
        "Cache-Control": "private, max-age=0",
        "Content-Disposition": f'attachment; filename="{lock.organization}-{lock.project}.{ending}"',
    }
    return Response(body=data, content_type=kind, headers=headers)


async def _bill(call: Call, lock: ProjectLock) -> Bill:
    hub = call.hub
    loaded = await projects_locks.load(hub, lock)
    in_scope = projects_locks.repository_scope(hub, call.viewer)
    facts = await visibility.lock_check(call).load(loaded.releases, in_scope)
    with hub.store.view() as view:  # another organization's vendors are confidential
        urls = {row.name: row.url for row in upstreams.of_organization(view, lock.organization)}
    components = await time_slices.read(
        hub.store,
        loaded.releases,
        lambda view, each: _component(call, view, each, facts[each], urls),
    )

    async def add_licenses(pending: Iterator[tuple[int, LockedRelease]]) -> None:
        for index, each in pending:
            with suppress(HubError, OSError):
                if licenses := await _licenses(hub, each, facts[each]):
                    components[index] = replace(components[index], licenses=licenses)
            await asyncio.sleep(0)

    # Own releases first: they do not depend on the upstream.
    pending = iter(sorted(enumerate(loaded.releases), key=lambda pair: not facts[pair[1]].own))
    with suppress(TimeoutError):
        async with asyncio.timeout(LICENSES_DEADLINE_S):
            await asyncio.gather(*(add_licenses(pending) for _ in range(CONCURRENCY)))
    components += await time_slices.gather(map(_external_component, loaded.external))
    return Bill(
        organization=lock.organization,
        name=lock.project,
        ref=lock.ref,
        hub=call.hub.url,
        content=lock.checksum.hex(),
        made_at=lock.changed_at,
        components=components,
    )


def _component(
    call: Call,
    view: View,
    each: LockedRelease,
    facts: RegistryFacts,
    upstream_urls: Mapping[str, str],
) -> Component:
    """Describe a release. Registry facts are used only if the locked checksum agrees with them."""
    hub, repository, release = call.hub, each.organization, facts.release
    if each.checksum == lock_findings.UNVERIFIED_COMMIT:
        url = git_names.remote_url(hub.url, repository, each.name)
        return _external_component(
            ExternalDependency(each.name, "git", url, each.commit, None, each.requires, each.direct)
        )
    component = Component(
        repository,
        each.name,
        each.version,
        each.checksum,
        needs=each.requires,
        direct=each.direct,
        hub=hub.url if facts.own else None,
        upstream=upstream_urls.get(repository),
    )
    if release is None or lock_findings.checksum_differs(each, release):
        return component
    below = "/repo" if repository == PUBLIC else f"/repos/{repository}"
    base = hub.url + below if facts.own else UPSTREAM
    if not facts.own and repository != PUBLIC:
        base = f"{hub.url}/upstreams/{repository}"
    row = packages.get_visible_release(view, call.viewer, repository, each.name, each.version)
    built = row.provenance if facts.own and row is not None else None
    needs = tuple(one.package for one in release.dependencies)
    return replace(
        component,
        checksum=release.outer_checksum.hex() if release.outer_checksum else each.checksum,
        url=f"{base}/tarballs/{each.name}-{each.version}.tar",
        source=provenance.repository_url(built) if built else None,
        commit=built.commit if built else None,
        needs=needs if each.requires is None else each.requires,
    )


async def _licenses(hub: Hub, each: LockedRelease, facts: RegistryFacts) -> tuple[str, ...]:
    package, release = facts.package, facts.release
    if package is None or release is None or lock_findings.checksum_differs(each, release):
        return ()
    if facts.own and release.outer_checksum:
        return await release_licenses.of_tarball(hub.storage, release.outer_checksum)
    mirror = hub.upstreams.mirror(each.organization)
    return await release_licenses.of_upstream(mirror, package, each.version) if mirror else ()


def _external_component(each: ExternalDependency) -> Component:
    source = _public_url(each.url or "")
    revision = f"@{quote(each.commit, safe='')}" if each.commit else ""
    prefix = "" if source and source.startswith("git:") else "git+"
    return Component(
        repository=None,
        name=each.name,
        version=each.version or each.commit or "",
        url=f"{prefix}{source}{revision}" if source else None,
        source=source,
        commit=each.commit,
        needs=each.requires,
        direct=each.direct,
    )


def _public_url(remote: str) -> str | None:
    """A Git remote as a URL without credentials, because SBOMs are passed on to other parties."""
    if len(remote) > URL_LENGTH_MAX:
        return None
    if match := SCP_URL.fullmatch(remote):
        remote = f"ssh://{match[1]}/{match[2]}"
    try:
        url = urlsplit(remote)
        port = f":{url.port}" if url.port else ""
    except ValueError:
        return None
    if url.scheme not in ("http", "https", "ssh", "git") or "@" in url.path:
        return None
    if not url.hostname or not re.fullmatch(r"[a-z0-9._-]+", url.hostname):
        return None
    return f"{url.scheme}://{url.hostname}{port}{quote(unquote(url.path))}"
