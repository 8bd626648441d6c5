"""Describes how a node verifies an upstream, for `doctor` and the administration pages."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Literal

from yarl import URL

from hexhub.formats.configuration.upstream_options import VerifyMode
from hexhub.formats.repository import key_chain
from hexhub.formats.repository.key_chain import ChainError, format_epoch
from hexhub.formats.text.plurals import pluralize
from hexhub.formats.text.times import format_time
from hexhub.mirror.cache.signature_failures import TOLERATED_FOR
from hexhub.mirror.cache.totals import ENTRIES
from hexhub.mirror.mirror import Mirror
from hexhub.mirror.signatures import advice
from hexhub.mirror.signatures.advice import MANUAL, NO_FRESHNESS_SETTING, RSA_SETTING
from hexhub.mirror.signatures.key_list_updates import KeyListUpdates

HEXPM_HOST = "repo.hex.pm"
PATHS_SHOWN = 3
EXPIRY_NOTED = timedelta(days=7)
REVOKED_TOLERATED_FOR = timedelta(days=1)


@dataclass(frozen=True, slots=True)
class TrustFinding:
    level: Literal["note", "bad"]
    message: str
    next_step: str


@dataclass(frozen=True, slots=True)
class TrustReport:
    """`verify` is the mode in effect, which is `signature` for an upstream with a single key."""

    upstream: str
    url: str
    fingerprint: str
    verify: VerifyMode
    root_keys: list[str]
    """The IDs of the root keys; none unless the key chain verifies the upstream."""
    key_lists_expire_at: datetime | None
    failing_files: int
    unconfirmed_files: int
    findings: list[TrustFinding]


async def build(mirror: Mirror) -> TrustReport:
    """Build the report without a request."""
    trust, failures = mirror.trust, mirror.signature_failures.current()
    unconfirmed = await mirror.unconfirmed.signers()
    return TrustReport(
        mirror.upstream.name,
        mirror.upstream.settings.urls["repo"],
        trust.fingerprint,
        trust.mode if trust.roots else "signature",
        sorted(trust.chain.roots.keys) if trust.chain else [],
        key_chain.to_datetime(trust.lists.expires_at) if trust.lists else None,
        len(failures),
        len(unconfirmed),
        [
            *_check_failures(mirror, failures),
            *(_check_lists(mirror, trust.chain, bool(failures)) if trust.chain else ()),
            *_check_unconfirmed(mirror, unconfirmed),
            *await _check_offline_cache(mirror),
            *_check_mode(mirror),
            *_check_route(mirror),
        ],
    )


def _name_paths(paths: list[str]) -> str:
    more = f" and {len(paths) - PATHS_SHOWN} more" if len(paths) > PATHS_SHOWN else ""
    return ", ".join(paths[:PATHS_SHOWN]) + more


def _check_failures(mirror: Mirror, failures: dict[str, datetime]) -> Iterator[TrustFinding]:
    if not failures:
        return
    since, paths = min(failures.values()), list(failures)
    first = mirror.signature_failures.error(paths[0])
    yield TrustFinding(
        "bad" if mirror.now() - since >= TOLERATED_FOR else "note",
        f"files of {mirror.upstream.name} have had a bad signature since {format_time(since)} "
        f"({_name_paths(paths)}), so new releases and advisories do not arrive"
        + (f" ({first.cause})" if first.cause else ""),
        first.next_step,
    )


def _check_lists(
    mirror: Mirror, chain: KeyListUpdates, has_failures: bool
) -> Iterator[TrustFinding]:
    name, now, lists = mirror.upstream.name, mirror.now(), chain.lists
    if lists and (at := key_chain.roots_retire_at(chain.roots, lists)) is not None:
        message = f"the root keys of {name} are retiring" + (
            f" at {format_epoch(at)}" if at else ""
        )
        yield TrustFinding("note", message, f"upgrade HexHub, or set new root keys; see {MANUAL}")
    if mirror.upstream.settings.offline:  # it needs no current list
        return
    # Without usable lists, the failure of the files already names this error.
    if isinstance(chain.error, ChainError) and (chain.is_usable or not has_failures):
        cause = advice.describe(chain.error, now.timestamp())
        message = f"the key lists of {name} cannot be updated ({cause})"
        yield TrustFinding(
            "note" if chain.is_usable else "bad", message, advice.next_step(chain.error)
        )
    # An idle hub does not update its lists, which is no fault.
    is_latest = chain.updated_at is not None and now - chain.updated_at < timedelta(days=1)
    if lists and is_latest and lists.expires_at < (now + EXPIRY_NOTED).timestamp():
        message = (
            f"the key lists of {name} are valid only until {format_epoch(lists.expires_at)}; "
            "after that, the hub admits no new registry file"
        )
        yield TrustFinding("note", message, advice.CHECK_CLOCK)
    if (obstacle := mirror.trust.obstacle) is not None:
        message = f"{name}: {obstacle.problem}, so new releases do not arrive"
        yield TrustFinding("note", message, obstacle.next_step)


def _check_unconfirmed(mirror: Mirror, signers: dict[str, str | None]) -> Iterator[TrustFinding]:
    if not signers:
        return
    name, chain = mirror.upstream.name, mirror.trust.chain
    revoked_at = chain.signers if chain else {}
    latest = mirror.now() - REVOKED_TOLERATED_FOR
    overdue = [
        path for path, id in signers.items() if id and (at := revoked_at.get(id)) and at <= latest
    ]
    if mirror.upstream.settings.offline:
        next_step = "upgrade the exporting hub, and import a new export that has them"
    elif overdue:
        next_step = "check the upstream and any caching proxy, or evict them"
    elif chain is not None and chain.lists is None:
        next_step = "restore the hub's access to the upstream's key lists"
    else:
        next_step = "none: the hub confirms them in the background"
    paths = sorted(overdue or signers)
    problem = "only a signature by a revoked key" if overdue else "no confirmed signature"
    count = pluralize(
        len(paths), f"cached registry file of {name} has", f"cached registry files of {name} have"
    )
    yield TrustFinding(
        "bad" if overdue else "note", f"{count} {problem} ({_name_paths(paths)})", next_step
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
            next_step = "restore the key, import a new export, or evict them"
            return [TrustFinding("bad", message, next_step)]
    return []


def _check_mode(mirror: Mirror) -> Iterator[TrustFinding]:
    trust, name = mirror.trust, mirror.upstream.name
    if trust.roots is None:
        return
    if trust.mode == "rsa":
        key = "hex.pm's exposed RSA key, which hex.pm will stop using"
        message = f"{name} is verified only with {key if trust.has_hexpm_key else 'its RSA key'}"
        next_step = f"let any proxy pass the key lists, and unset {RSA_SETTING}; see {MANUAL}"
        yield TrustFinding("note", message, next_step)
    elif trust.mode == "no-freshness":
        message = f"{name} needs no freshness header, so a proxy can replay its old files unnoticed"
        next_step = f"let any proxy pass the header, and unset {NO_FRESHNESS_SETTING}; see {MANUAL}"
        yield TrustFinding("note", message, next_step)


def _check_route(mirror: Mirror) -> Iterator[TrustFinding]:
    trust, settings = mirror.trust, mirror.upstream.settings
    if settings.offline or settings.key_unknown or not trust.has_hexpm_key:
        return
    url = URL(settings.urls["repo"])
    if url.scheme != "https":
        message = (
            f"{settings.name} is fetched from {url.origin()} without HTTPS, which alone protects "
            "its installers, builds and documentation"
        )
        yield TrustFinding("bad", message, f"use an HTTPS URL, such as https://{HEXPM_HOST}")
    elif url.host != HEXPM_HOST and trust.mode == "rsa":
        message = (
            f"{settings.name} relies on hex.pm's exposed RSA key, but {url.origin()} is not hex.pm"
        )
        next_step = f"use https://{HEXPM_HOST}, unless you trust that server not to forge packages"
        yield TrustFinding("note", message, next_step)
