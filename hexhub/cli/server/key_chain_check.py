"""Tests whether the upstream passes the key lists and the header that its verification needs."""

from __future__ import annotations

import asyncio
from collections.abc import Iterator

from hexhub.config import Config
from hexhub.errors import HubError, SignatureFailure, Unreachable, Unverifiable
from hexhub.monitoring.findings.finding import Finding, unchecked
from hexhub.schema import PUBLIC

ABOUT = "signatures"
TIMEOUT_S = 20.0


def check_key_chain(config: Config) -> Iterator[Finding]:
    """Verify the upstream's `names` as a node with these settings would."""
    if not config.upstream_enabled or config.offline or config.upstream_key_unknown:
        return
    try:
        signer = asyncio.run(_verify_names(config))
    except SignatureFailure as error:
        cause = error.cause or "no valid RSA signature"
        message = f"the upstream fails verification, so nothing new is mirrored ({cause})"
        yield Finding(ABOUT, "bad", message, error.next_step)
    except Unverifiable as error:
        yield Finding(ABOUT, "bad", f"nothing new is mirrored: {error.problem}", error.next_step)
    except (HubError, TimeoutError) as error:
        reason = f"the upstream's key chain ({str(error) or 'timeout'})"
        is_outage = isinstance(error, Unreachable | TimeoutError)
        fix = "repeat this when the upstream responds" if is_outage else "check the upstream"
        yield unchecked(ABOUT, reason, fix)
    else:
        if signer is not None:
            yield Finding(
                ABOUT, "ok", f"the upstream's key chain verifies; signing key {signer[:16]}"
            )


async def _verify_names(config: Config) -> str | None:
    """Return the ID of the signing key; None if the key chain does not apply."""
    # Deferred for startup time.
    from hexhub.cli.imports.source import SourceUnavailable
    from hexhub.cli.imports.source_client import SourceLocation, connect_source
    from hexhub.config.upstream_keys import load_keys
    from hexhub.mirror.signatures.trust import Trust

    keys, secret = load_keys(config), config.upstream_auth_key
    trust = Trust(keys.key, roots=keys.roots_of(keys.key), mode=config.verify_mode)
    if trust.roots is None:
        return None
    url = config.upstream_repo_url
    place = SourceLocation(url, url, PUBLIC, None, secret.reveal() if secret else None)
    try:
        async with (
            asyncio.timeout(TIMEOUT_S),
            connect_source(place, config.upstream_ca_file) as source,
        ):
            source.use_trust(trust)
            found = await source.verified("names")
    except SourceUnavailable as error:
        raise Unreachable(str(error)) from None
    if found is None:
        raise Unreachable("the upstream did not return its package list")
    return found.signer
