"""Tests a named upstream: its URL, key, public key and repository name.

Many vendors have no lists, and some protect only their tarballs, so the test downloads a release.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, replace
from itertools import islice
from typing import TYPE_CHECKING, Literal, TypeVar

from hexhub.errors import BadUpstreamResponse, HubError, Invalid, Malformed, NotFound, Unreachable
from hexhub.formats.crypto import signing_key
from hexhub.formats.packages.tarball import TARBALL_SIZE_MAX
from hexhub.formats.repository import registry as wire, registry_chunks, resource_path
from hexhub.formats.repository.resource_path import entry_path, tarball_path
from hexhub.mirror.client import refusal_messages
from hexhub.mirror.client.response_body import SMALL, Fetched
from hexhub.mirror.client.upstream import AccessDenied, KeyRejected, Upstream
from hexhub.mirror.signatures import verification
from hexhub.mirror.signatures.trust import (
    Trust,
)

if TYPE_CHECKING:
    from cryptography.hazmat.primitives.asymmetric.rsa import RSAPublicKey

T = TypeVar("T")

TIMEOUT_S = 25.0
"""For the whole test. Below the usual timeout of a load balancer."""
PACKAGES_TRIED = 3
"""A license may cover only some of the listed packages."""
PERSONAL_KEYS_END = "hex.pm accepts only organization keys from January 21, 2027"


@dataclass(frozen=True, slots=True)
class Outcome:
    """The result of a test. `field` names the setting that is probably wrong.

    With the status `ok`, `field` is `key` if the license covers only older releases.
    """

    status: Literal["ok", "failed", "unreachable", "skipped"]
    message: str
    field: str = ""
    warning: str = ""


class _Failure(Exception):
    def __init__(self, field: str, message: str) -> None:
        super().__init__(message)
        self.field = field


class _TarballsRefused(_Failure):
    """The upstream served a package's registry entry, but none of the tarballs that were tried."""


async def run(upstream: Upstream, trust: Trust, packages: Sequence[str]) -> Outcome:
    """Verify a registry entry and a tarball of one of `packages`, or else of a listed package."""
    if upstream.settings.offline:
        return Outcome("skipped", "not tested, because the mirror is offline or paused")
    outcome, owner_type = await asyncio.gather(
        _verify(upstream, trust, packages), upstream.find_key_owner_type()
    )
    # Another HexHub has the same API, and keeps accepting personal keys.
    is_hexpm = upstream.settings.organization_key and not upstream.has_sent_hub_header
    if not is_hexpm or owner_type == "organization":
        return outcome
    if owner_type == "user":
        outcome = replace(outcome, warning=f"the key is personal, and {PERSONAL_KEYS_END}")
    elif outcome.status == "ok":
        unknown = "hex.pm's API did not report whether the key is personal"
        outcome = replace(outcome, warning=f"{unknown}; {PERSONAL_KEYS_END}")
    if outcome.status == "failed" and outcome.field == "key":
        outcome = replace(outcome, message=f"{outcome.message} ({PERSONAL_KEYS_END})")
    return outcome


async def _verify(upstream: Upstream, trust: Trust, packages: Sequence[str]) -> Outcome:
    try:
        async with asyncio.timeout(TIMEOUT_S):
            return await _verify_any(upstream, trust, packages)
    except _Failure as failure:
        return Outcome("failed", str(failure), failure.field)
    except Unreachable as error:
        return Outcome("unreachable", str(error), "url")
    except TimeoutError:
        problem = f"no complete response within {TIMEOUT_S:.0f} seconds"
        return Outcome(
            "unreachable", f"{problem}; on a slow link, `vendor add` needs --skip-test", "url"
        )


async def _verify_any(upstream: Upstream, trust: Trust, packages: Sequence[str]) -> Outcome:
    failures: list[_Failure] = []
    for name in islice(dict.fromkeys(packages or await _listed(upstream, trust)), PACKAGES_TRIED):
        try:
            return await _verify_package(upstream, trust, name)
        except _TarballsRefused as failure:
            failures.append(failure)
        except KeyRejected as error:
            failures.append(_key_failure(upstream, error))
        except NotFound as error:
            failures.append(_key_failure(upstream, error, f"it has no package {name}"))
    raise failures[0]


def _describe(error: NotFound | KeyRejected) -> str:
    if isinstance(error, AccessDenied | KeyRejected):
        return refusal_messages.describe(error.status, error.upstream_message)
    return "status 404"


def _key_failure(
    upstream: Upstream, error: NotFound | KeyRejected, alternative: str = ""
) -> _Failure:
    cause = (
        "the key is wrong or the license has expired"
        if upstream.settings.auth_key
        else "the upstream requires a key"
    )
    otherwise = f", or {alternative}" if alternative else ""
    return _Failure(
        "key", f"the upstream refused the request ({_describe(error)}): {cause}{otherwise}"
    )


async def _listed(upstream: Upstream, trust: Trust) -> list[str]:
    def read(payload: bytes) -> list[str]:
        repository, entries = registry_chunks.split(payload)
        _require_name(upstream, repository)
        return list(entries)

    no_list = "it has no package list, so name one of its packages (--package)"
    try:
        names = await _fetch_signed(upstream, trust, "names", read)
    except KeyRejected as error:
        raise _key_failure(upstream, error) from None
    except NotFound as error:
        raise _key_failure(upstream, error, f"the URL is wrong, or {no_list}") from None
    valid = [name for name in names if resource_path.parse(entry_path(name))]
    if not valid:
        raise _Failure("packages", "the upstream lists no packages, so nothing could be tested")
    return valid


async def _verify_package(upstream: Upstream, trust: Trust, name: str) -> Outcome:
    def read(payload: bytes) -> wire.RegistryPackage:
        package = wire.decode_package(payload)
        _require_name(upstream, package.repository)
        return package

    package = await _fetch_signed(upstream, trust, entry_path(name), read)
    if not package.releases:
        raise NotFound
    # A license often ends at a date or a major version, so the attempts span the history.
    last, refused = len(package.releases) - 1, ""
    for position in dict.fromkeys((last, max(last - 1, 0), last // 2, 0)):
        release = package.releases[position]
        try:
            await _verify_tarball(upstream, name, package, release)
        except (AccessDenied, KeyRejected) as error:
            if error.status == 401:
                raise
            refused = (
                refused
                or f"lists {name} {release.version} but refused its tarball ({_describe(error)})"
            )
            continue
        verified = f"downloaded and verified {name} {release.version}"
        if not refused:
            return Outcome("ok", verified)
        note = f"the upstream {refused}, so the license may not cover that release"
        return Outcome("ok", f"{verified}; {note}", "key")
    cause = (
        "the license does not cover this package or has expired, or the key is wrong"
        if upstream.settings.auth_key
        else "the upstream requires a key"
    )
    raise _TarballsRefused("key", f"the upstream {refused}: {cause}")


async def _verify_tarball(
    upstream: Upstream, name: str, package: wire.RegistryPackage, release: wire.RegistryRelease
) -> None:
    path = tarball_path(name, release.version)
    if package.name != name or resource_path.parse(path) is None:
        raise _Failure("url", f"the upstream returned an invalid registry entry for {name}")
    checksum = await _fetch(upstream, path, lambda fetched: fetched.checksum, TARBALL_SIZE_MAX)
    if release.outer_checksum is None:
        raise _Failure("url", "the registry has no outer checksums, so tarballs are unverifiable")
    if checksum != release.outer_checksum:
        raise _Failure("url", f"{path} does not match its checksum in the signed registry")


async def _fetch_signed(
    upstream: Upstream, trust: Trust, path: str, read: Callable[[bytes], T]
) -> T:
    """Like `_request`, for the verified payload of a registry file."""

    async def take(fetched: Fetched) -> T:
        body = await asyncio.to_thread(fetched.read)
        if not body.startswith(b"\x1f\x8b"):
            raise _Failure(
                "url", "the response is not a Hex registry file: check the URL and the key"
            )
        try:
            file = await trust.admit(path, lambda: body, len(body), fetched.info.freshness)
        except BadUpstreamResponse as error:
            keys = "its root keys" if trust.chain else f"the public key {trust.fingerprint}"
            message = f"the registry does not verify with {keys} ({error})"
            raise _Failure("url" if trust.chain else "public_key", message) from None
        return await asyncio.to_thread(read, file.payload)

    return await _request(upstream, path, take, verification.RESOURCE_SIZE_MAX)


def _require_name(upstream: Upstream, signed: str) -> None:
    if signed != upstream.name:
        message = f"the registry is signed for the repository {signed[:64]!r}: use that name"
        raise _Failure("name", message)


async def _fetch(upstream: Upstream, path: str, read: Callable[[Fetched], T], size_max: int) -> T:
    return await _request(upstream, path, lambda each: asyncio.to_thread(read, each), size_max)


async def _request(
    upstream: Upstream, path: str, take: Callable[[Fetched], Awaitable[T]], size_max: int
) -> T:
    """Raises _Failure, and NotFound, KeyRejected and Unreachable, which the caller explains."""
    try:
        found = await upstream.fetch("repo", path, take, size_max=size_max)
    except (NotFound, KeyRejected, Unreachable):
        raise
    except HubError as error:
        raise _Failure("url", str(error)) from None
    assert found is not None  # the request is not conditional
    return found


async def fetch_public_key(upstream: Upstream, fingerprint: str) -> RSAPublicKey:
    """Download the public key that has this fingerprint. Raises Invalid."""
    if upstream.settings.offline:
        raise Invalid({"fingerprint": "cannot be used offline: supply the public key instead"})

    def read(fetched: Fetched) -> RSAPublicKey:
        try:
            return signing_key.load_public_key(fetched.read())
        except Malformed:
            raise NotFound from None

    url = upstream.settings.urls["repo"]
    # An organization's repository is signed with the key of the server that hosts it.
    for base in dict.fromkeys((url, upstream.settings.root_url)):
        upstream.adjust(replace(upstream.settings, urls=upstream.settings.urls | {"repo": base}))
        try:
            async with asyncio.timeout(TIMEOUT_S / 2):
                key = await _fetch(upstream, "public_key", read, SMALL)
        except NotFound:
            continue
        except KeyRejected as error:
            raise Invalid({"key": str(_key_failure(upstream, error))}) from None
        except (_Failure, Unreachable, TimeoutError) as error:
            raise Invalid({"url": str(error) or "the upstream did not respond"}) from None
        if (served := signing_key.fingerprint(key)) != fingerprint:
            problem = (
                f"does not match the upstream's public key {served}: confirm it with the vendor"
            )
            raise Invalid({"fingerprint": problem})
        return key
    problem = f"{url}/public_key serves no public key: check the URL and the key, or supply a file"
    raise Invalid({"fingerprint": problem})
