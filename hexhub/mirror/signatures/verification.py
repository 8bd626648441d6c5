"""Verifies the repository and name of upstream registry files, and detects rollbacks."""

from __future__ import annotations

import base64
from collections.abc import Set
from datetime import datetime, timedelta
from functools import cache
from pathlib import Path

from cryptography.hazmat.primitives.asymmetric.rsa import RSAPublicKey
from cryptography.hazmat.primitives.serialization import load_der_public_key

from hexhub.errors import BadUpstreamResponse, CannotStart, Malformed
from hexhub.formats.crypto import signing_key
from hexhub.formats.packages.inflate import inflate
from hexhub.formats.repository import partial_marks, registry as wire
from hexhub.mirror.signatures.signed_lists import ListedPackage
from hexhub.schema import PUBLIC

RESOURCE_SIZE_MAX = 32 * 1024 * 1024
"""Size limit of a compressed registry file."""
PAYLOAD_SIZE_MAX = 128 * 1024 * 1024
"""Size limit of an uncompressed registry file."""

REVERTIBLE = timedelta(hours=25)
"""hex.pm's 24-hour revert window, plus a margin."""
GONE_MAX = 3
"""How many list entries may disappear or shrink with nothing added, to allow for reverts."""

TAR_BLOCK = 512

HEXPM_KEY = (
    "MIIBIjANBgkqhkiG9w0BAQEFAAOCAQ8AMIIBCgKCAQEApqREcFDt5vV21JVe2QNBEdvzk6w36aNFhVGWN5toNJRj"
    "RJ6m4hIuG4KaXtDWVLjnvct6MYMfqhC79HAGwyF+IqR6Q6a5bbFSsImgBJwz1oadoVKD6ZNetAuCIK84cjMrEFRk"
    "ELtEIPNHblCzUkkM3rS9+DPlnfG8hBvGi6tvQIuZmXGCxF/73hU0/MyGhbmEjIKRtG6b0sJYKelRLTPWXgK7s5pE"
    "Sgiwf2YC/2MGDXjAJfpfCd0RpLdvd4eRiXtVlE9qO9bND94E7PgQ/xqZJ1i2xWFndWa6nfFnRxZmCStCOZWYYPla"
    "xr+FZceFbpMwzTNs4g3d4tLNUcbKAIH40wIDAQAB"
)
"""hex.pm's public key (SubjectPublicKeyInfo); its fingerprint is in
docs/contributing/protocol/registry.md#the-public-key."""


@cache
def hexpm_key() -> RSAPublicKey:
    """hex.pm's RSA key. Its private half was exposed in November 2026."""
    key = load_der_public_key(base64.b64decode(HEXPM_KEY))
    assert isinstance(key, RSAPublicKey)
    return key


def public_key(path: Path | None) -> RSAPublicKey:
    """Load the upstream's public key from `path`, or default to hex.pm's. Raises CannotStart."""
    if path is None:
        return hexpm_key()
    try:
        return signing_key.load_public_key(path.read_bytes())
    except OSError as error:
        raise CannotStart(
            f"UPSTREAM_PUBLIC_KEY_FILE: cannot read {path}: {error.strerror}"
        ) from None
    except Malformed as error:
        raise CannotStart(f"UPSTREAM_PUBLIC_KEY_FILE: {path}: {error}") from None


def verify_package(payload: bytes, name: str, repository: str = PUBLIC) -> wire.RegistryPackage:
    """Decode a package and check its name and repository. Raises BadUpstreamResponse."""
    try:
        found = partial_marks.decode_package(payload)
    except Malformed as error:
        raise BadUpstreamResponse(str(error)) from None
    _check("repository", found.repository, repository)
    _check("name", found.name, name)
    return found


def verify_repository(found: str, repository: str = PUBLIC) -> None:
    """Check the repository's name in `names` or `versions`. Raises BadUpstreamResponse."""
    _check("repository", found, repository)


def _check(what: str, found: str, wanted: str) -> None:
    if found != wanted:
        raise BadUpstreamResponse(
            f"registry resource: its {what} is {found[:64]!r}, not {wanted!r}"
        )


def verify_archive(body: bytes) -> None:
    """Check that an unsigned file is a complete gzip of a tar. Raises BadUpstreamResponse.

    The content is not checked: upstream archives are served unchanged, and extraction has its own
    safeguards.
    """
    head, too_big = b"", f"more than {PAYLOAD_SIZE_MAX} bytes"
    try:
        for piece in inflate(
            [body], size_max=PAYLOAD_SIZE_MAX, too_big=too_big, allow_trailing=True
        ):
            head += piece[: TAR_BLOCK - len(head)]
    except Malformed as error:
        raise BadUpstreamResponse(f"docs archive: {error}") from None
    if head[257:262] != b"ustar" and head != bytes(TAR_BLOCK):
        raise BadUpstreamResponse("docs archive: not a tar")


class RolledBack(BadUpstreamResponse):
    """A possible replay of an old registry file. An upstream removal looks the same."""


class Unretired(RolledBack):
    """The only sign of a replay is a retirement in the lists, which may be the outdated files."""


def refuse_rollback(
    old: wire.RegistryPackage, new: wire.RegistryPackage, fetched: datetime
) -> None:
    """Raise RolledBack if `new` may be older than `old`, which was received at `fetched`.

    An entry that adds a recent release cannot be older. Releases may disappear within the revert
    window, and the omissions of a partial entry are no evidence.
    """
    before = {release.version: release for release in old.releases}
    after = {release.version: release for release in new.releases}
    young = fetched - REVERTIBLE
    came = [release for version, release in after.items() if version not in before]
    if partial_marks.is_partial(old):
        came = []
    if any(release.published_at is None or release.published_at >= young for release in came):
        return
    gone = [
        release.version
        for version, release in before.items()
        if version not in after and (release.published_at is None or release.published_at < young)
    ]
    if gone and not partial_marks.is_partial(new):
        raise RolledBack(
            f"{new.name} was rolled back: {gone[0]} is missing and no newer release was added"
        )
    if came:
        raise RolledBack(
            f"{new.name} was rolled back: the old release {came[0].version} was not listed before"
        )


def drops_flags(old: wire.RegistryPackage, new: wire.RegistryPackage) -> bool:
    """Whether a release of `new` has lost its retirement or all of its advisories."""
    retired = {each.version for each in old.releases if each.retired}
    vulnerable = {each.version for each in old.releases if each.advisory_indexes}
    return any(_lacks_flag(each, retired, vulnerable) for each in new.releases)


def lacks_listed_flag(release: wire.RegistryRelease, listed: ListedPackage | None) -> bool:
    """Whether the lists show a retirement or an advisory that a release does not have."""
    return listed is not None and _lacks_flag(release, listed.retired, listed.with_advisories)


def _lacks_flag(release: wire.RegistryRelease, retired: Set[str], vulnerable: Set[str]) -> bool:
    return (release.version in retired and not release.retired) or (
        release.version in vulnerable and not release.advisory_indexes
    )


def explains_omissions(
    old: wire.RegistryPackage, new: wire.RegistryPackage, listed: ListedPackage | None
) -> bool:
    """Whether something other than a replay explains each release of `old` that `new` lacks.

    A removal changes the lists. The rules of an upstream hub do not, but a replay lacks only the
    latest releases. Those may be omitted if they are retired or vulnerable.
    """
    if listed is None:
        return True
    served = {release.version for release in new.releases}
    latest = max((each.published_at for each in new.releases if each.published_at), default=None)
    unexplained = listed.versions - served - listed.retired - listed.with_advisories
    return all(
        latest is not None and release.published_at is not None and release.published_at < latest
        for release in old.releases
        if release.version in unexplained
    )


def refuse_list_rollback(
    old: dict[str, bytes], new: dict[str, bytes], *, dated: bool, is_hub: bool = False
) -> None:
    """Raise RolledBack if `new` may be a replay of an older `names` or `versions`.

    `names` is `dated`: no timestamp may decrease, and missing entries then count as removals. A
    restore lowers a hub's dates, so its list is accepted if it has the latest of the changed dates.
    `versions` has no timestamps, so a new or longer entry shows that the list is newer. Without
    one, only a few entries may change or disappear.
    """
    changed = [name for name, entry in new.items() if name in old and entry != old[name]]
    if dated:
        before, after = (_dates(of, changed) for of in (old, new))
        back = next((name for name in changed if after[name] < before[name]), None)
        if back is not None and not (is_hub and max(after.values()) > max(before.values())):
            raise RolledBack(f"the registry was rolled back: {back} has an older date")
        return
    if new.keys() - old.keys() or any(len(new[name]) > len(old[name]) for name in changed):
        return
    if len(old.keys() - new.keys()) + len(changed) > GONE_MAX:
        raise RolledBack("the registry was rolled back: entries are missing and none is newer")


def _dates(entries: dict[str, bytes], names: list[str]) -> dict[str, float]:
    payload = wire.join((entries[name] for name in names), PUBLIC)
    try:
        found = wire.decode_names(payload)
    except Malformed as error:
        raise BadUpstreamResponse(str(error)) from None
    return {
        entry.name: entry.updated_at.timestamp() if entry.updated_at else 0.0
        for entry in found.packages
    }
