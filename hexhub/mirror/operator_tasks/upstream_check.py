"""Upstream connection test: bypasses the cache, and verifies responses and signatures."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING

import msgspec

from hexhub.errors import BadUpstreamResponse, HubError, NotFound
from hexhub.formats.decoding import DECODE_ERRORS
from hexhub.formats.repository import registry_chunks
from hexhub.formats.repository.key_chain import VerifiedFile
from hexhub.formats.repository.resource_path import entry_path
from hexhub.formats.text.plurals import pluralize
from hexhub.mirror.client.response_body import Fetched
from hexhub.mirror.client.settings import Site
from hexhub.mirror.registry.verified_files import DOCUMENT_SIZE_MAX
from hexhub.mirror.signatures import verification

if TYPE_CHECKING:
    from hexhub.mirror.mirror import Mirror

TRIAL_S = 12.0


@dataclass(frozen=True, slots=True)
class CheckResult:
    """The result of one test request.

    `outcome` is `good`, `bad` or `missing` (not found upstream). `summary` describes the result.
    """

    what: str
    address: str
    outcome: str
    summary: str
    seconds: float
    size: int = 0


async def run_checks(mirror: Mirror) -> list[CheckResult]:
    """Test `names`, one package, the API and the Hex build list.

    The first request bypasses an open circuit. The package is chosen from the upstream's own list,
    excluding withheld names.
    """
    upstream = mirror.upstream
    for circuit in (upstream.list_circuit, upstream.installer_circuit, *upstream.circuits.values()):
        circuit.try_now()
    names: list[str] = []

    async def admit(path: str, fetched: Fetched) -> tuple[VerifiedFile, str]:
        file = await mirror.trust.admit(path, fetched.read, fetched.size, fetched.info.freshness)
        key = f"the signing key {file.signer[:16]}" if file.signer else mirror.trust.fingerprint
        return file, f"signature verified with {key}"

    async def listed(fetched: Fetched) -> str:
        file, result = await admit("names", fetched)
        entries = await mirror.verified.on_thread(lambda: _names(mirror, file.payload))
        first = list(entries)[:200]
        withheld = mirror.names.withheld_among(first)
        names.extend(name for name in first if name not in withheld)
        return f"{len(entries):,} names, {result}"

    async def package(fetched: Fetched) -> str:
        file, result = await admit(entry_path(names[0]), fetched)
        entry = await mirror.verified.decode_fetched(replace(fetched, verified=file), names[0])
        return f"{pluralize(len(entry.releases), 'release')}, {result}"

    trials = [await _run_check(mirror, "Names", "repo", "names", listed)]
    if names:
        path = entry_path(names[0])
        trials.append(await _run_check(mirror, "Package", "repo", path, package))
        trials.append(await _run_check(mirror, "API", "api", path, _document))
    trials.append(await _run_check(mirror, "Hex builds", "builds", "installs/hex.csv", _builds))
    return trials


async def _run_check(
    mirror: Mirror,
    what: str,
    site: Site,
    path: str,
    take: Callable[[Fetched], Awaitable[str]],
) -> CheckResult:
    address = f"{mirror.upstream.settings.urls[site]}/{path}"
    began, size = time.perf_counter(), 0

    async def sized(fetched: Fetched) -> str:
        nonlocal size
        size = fetched.size
        return await take(fetched)

    outcome = "bad"
    accept = "application/json" if site == "api" else None
    size_max = verification.RESOURCE_SIZE_MAX if site == "repo" else DOCUMENT_SIZE_MAX
    try:
        async with asyncio.timeout(TRIAL_S):
            summary = (
                await mirror.upstream.fetch(site, path, sized, size_max=size_max, accept=accept)
                or "no response"
            )
            outcome = "good"
    except TimeoutError:
        summary = f"no response within {TRIAL_S:.0f} seconds"
    except NotFound:
        outcome, summary = "missing", "the upstream is reachable, but this URL was not found"
    except BadUpstreamResponse as error:
        summary = f"invalid response: {error}"
    except HubError as error:
        summary = str(error)
    return CheckResult(what, address, outcome, summary, time.perf_counter() - began, size)


def _names(mirror: Mirror, payload: bytes) -> dict[str, bytes]:
    repository, entries = registry_chunks.split(payload)
    verification.verify_repository(repository, mirror.upstream.name)
    return entries


async def _document(fetched: Fetched) -> str:
    try:
        msgspec.json.decode(fetched.read(), type=dict[str, object])
    except DECODE_ERRORS:
        raise BadUpstreamResponse("not a JSON object") from None
    return "valid JSON (API responses are not signed)"


async def _builds(fetched: Fetched) -> str:
    lines = fetched.read().count(b"\n")
    return f"{pluralize(lines, 'line')} (Mix verifies the signature)"
