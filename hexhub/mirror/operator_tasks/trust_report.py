"""Describes how a node verifies an upstream, for `doctor` and the administration pages."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from datetime import datetime
from typing import Literal

from yarl import URL

from hexhub.mirror.cache.signature_failures import TOLERATED_FOR
from hexhub.mirror.cache.totals import ENTRIES
from hexhub.mirror.mirror import Mirror
from hexhub.mirror.signatures.trust import MANUAL, TLS_SETTING

HEXPM_HOST = "repo.hex.pm"
PATHS_SHOWN = 3


@dataclass(frozen=True, slots=True)
class TrustFinding:
    level: Literal["note", "bad"]
    message: str
    next_step: str


@dataclass(frozen=True, slots=True)
class TrustReport:
    """`verify` is the mode in effect, which can differ from the setting."""

    upstream: str
    url: str
    fingerprint: str
    verify: Literal["signature", "tls"]
    failing_files: int
    findings: list[TrustFinding]


async def build(mirror: Mirror) -> TrustReport:
    """Build the report without a request."""
    failures = mirror.signature_failures.current()
    return TrustReport(
        mirror.upstream.name,
        mirror.upstream.settings.urls["repo"],
        mirror.trust.fingerprint,
        "tls" if mirror.trust.accepts_tls else "signature",
        len(failures),
        [
            *_check_failures(mirror, failures),
            *await _check_offline_cache(mirror),
            *_check_mode(mirror),
            *_check_route(mirror),
        ],
    )


def _check_failures(mirror: Mirror, failures: dict[str, datetime]) -> Iterator[TrustFinding]:
    if not failures:
        return
    since, paths = min(failures.values()), list(failures)
    more = f" and {len(paths) - PATHS_SHOWN} more" if len(paths) > PATHS_SHOWN else ""
    yield TrustFinding(
        "bad" if mirror.now() - since >= TOLERATED_FOR else "note",
        f"files of {mirror.upstream.name} have had a bad signature since {since:%Y-%m-%d %H:%M} UTC "
        f"({', '.join(paths[:PATHS_SHOWN])}{more}), so new releases and advisories do not arrive",
        mirror.signature_failures.next_step(paths[0]),
    )


async def _check_offline_cache(mirror: Mirror) -> list[TrustFinding]:
    """An offline hub cannot replace the files that it no longer accepts."""
    if mirror.upstream.settings.offline:
        refused = (
            name
            for name, group in (await mirror.totals.groups(ENTRIES)).items()
            if group.requested_files
            and group.admitted_like
            and not mirror.trust.accepts(group.admitted_like)
        )
        if (name := min(refused, default=None)) and (row := mirror.cached.get(ENTRIES + name)):
            reason = mirror.trust.describe_refusal(row)
            message = f"packages of {mirror.upstream.name} are not served: {reason}"
            next_step = "restore the setting or the key, import a new export, or evict them"
            return [TrustFinding("bad", message, next_step)]
    return []


def _check_mode(mirror: Mirror) -> Iterator[TrustFinding]:
    trust, name = mirror.trust, mirror.upstream.name
    if trust.accepts_tls:
        message = f"{TLS_SETTING} admits files of {name} without a valid signature"
        yield TrustFinding("note", message, f"keep the CA certificates current; see {MANUAL}")
    elif trust.wants_tls and mirror.is_public:
        message = f"{TLS_SETTING} does not apply to {name}, which has the URL and key of a hub"
        yield TrustFinding("note", message, "set it on the hub that fetches from hex.pm")
    elif trust.supports_tls and trust.has_hexpm_key and not mirror.upstream.settings.key_unknown:
        message = f"{name} is verified with hex.pm's exposed RSA key, which hex.pm will stop using"
        yield TrustFinding("note", message, f"prepare with {TLS_SETTING}; see {MANUAL}")


def _check_route(mirror: Mirror) -> Iterator[TrustFinding]:
    """Without a secret key, any server between the hub and hex.pm can forge the registry."""
    trust, settings = mirror.trust, mirror.upstream.settings
    if settings.offline or settings.key_unknown or not (trust.has_hexpm_key or trust.accepts_tls):
        return
    url = URL(settings.urls["repo"])
    basis = "hex.pm's exposed RSA key" if trust.has_hexpm_key else TLS_SETTING
    message = f"{settings.name} relies on {basis}, but {url.origin()} is not hex.pm over HTTPS"
    if url.scheme != "https":
        yield TrustFinding("bad", message, f"use an HTTPS URL, such as https://{HEXPM_HOST}")
    elif url.host != HEXPM_HOST:
        next_step = f"use https://{HEXPM_HOST}, unless you trust that server not to forge packages"
        yield TrustFinding("note", message, next_step)
