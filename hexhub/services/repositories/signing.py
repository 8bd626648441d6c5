"""Filters blocked releases out of packages, and signs and caches registry resources.

An unfiltered package is re-signed over the upstream's payload, which preserves unknown fields.
"""

from __future__ import annotations

import hashlib
from collections.abc import Hashable
from dataclasses import dataclass, replace
from datetime import datetime
from typing import TYPE_CHECKING, Generic, TypeVar

from cachetools import LRUCache

from hexhub.domain.rules.release_rules import Blocked
from hexhub.errors import RefusedByRule
from hexhub.formats.configuration.rule_names import cite
from hexhub.formats.repository import registry as wire
from hexhub.services.repositories import SignedResource

if TYPE_CHECKING:
    from cryptography.hazmat.primitives.asymmetric.rsa import RSAPrivateKey

K = TypeVar("K", bound=Hashable)


@dataclass(frozen=True, slots=True)
class Signed:
    """A signed resource and its input revisions."""

    source: tuple[object, ...]
    resource: SignedResource


class SignedMemo(Generic[K]):
    """LRU cache of signed resources, valid until their source changes or they expire."""

    def __init__(self, size_max: int) -> None:
        self._signed: LRUCache[K, Signed] = LRUCache(size_max)

    def get(self, key: K, source: tuple[object, ...], now: datetime) -> Signed | None:
        """Return the cached resource if it was built from `source` and has not expired."""
        found = self._signed.get(key)
        if found is None or found.source != source:
            return None
        until = found.resource.until
        return found if until is None or now < until else None

    def put(self, key: K, signed: Signed) -> Signed:
        """Cache a resource and return it."""
        self._signed[key] = signed
        return signed


def remove_blocked(package: wire.RegistryPackage, blocked: Blocked) -> wire.RegistryPackage:
    """Remove blocked releases. Raises RefusedByRule when no release is left."""
    left = tuple(release for release in package.releases if release.version not in blocked)
    refused = list(blocked.values())
    if refused and not left:
        newest = refused[-1]
        assert newest.rule is not None
        rule = cite(newest.rule.id, newest.why)
        message = f"every release of {package.name} is blocked, the newest by the rule {rule}"
        if assumed := [version for version, each in blocked.items() if each.is_assumed]:
            verdict = blocked[assumed[-1]]
            assert verdict.rule is not None
            message = (
                f"no release of {package.name} is known to be allowed: {assumed[-1]} is omitted "
                f"by the rule {cite(verdict.rule.id, verdict.why)}"
            )
        raise RefusedByRule(message, newest.rule.kind)
    return replace(package, releases=left)


def sign(payload: bytes, key: RSAPrivateKey, until: datetime | None = None) -> SignedResource:
    """Sign a payload with this hub's key and compute its strong ETag."""
    body = wire.seal(payload, key)
    return SignedResource(body, f'"{hashlib.sha256(body).hexdigest()[:32]}"', until)
