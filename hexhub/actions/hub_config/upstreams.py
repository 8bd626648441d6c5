"""Adds, changes and describes named upstreams, for the admin API and the web UI."""

from __future__ import annotations

from dataclasses import dataclass, replace

import msgspec

from hexhub.actions.hub_config.webhook_cipher import WebhookCipher
from hexhub.domain.core.audit import Origin
from hexhub.domain.operations import upstreams
from hexhub.domain.operations.upstreams import Edit
from hexhub.errors import Invalid, NotFound
from hexhub.formats.crypto import signing_key
from hexhub.hub import Hub
from hexhub.mirror.client.upstream import Upstream
from hexhub.mirror.named_upstreams import OpenUpstream
from hexhub.mirror.operator_tasks import repository_check
from hexhub.mirror.operator_tasks.repository_check import Outcome
from hexhub.mirror.signatures import verification
from hexhub.schema import NamedUpstream

NOT_TESTED = Outcome("skipped", "not tested")


@dataclass(frozen=True, slots=True, kw_only=True)
class Request:
    """An administrator's input. None leaves a field unchanged."""

    url: str | None = None
    organization: str | None = None
    public_key: str | None = None
    fingerprint: str | None = None
    key: str | None = None
    packages: tuple[str, ...] | None = None
    skip_test: bool = False


def require(hub: Hub, name: str) -> OpenUpstream:
    """Return a named upstream. Raises NotFound."""
    found = hub.upstreams.get(name)
    if found is None:
        raise NotFound(f"no upstream is named {name[:64]}")
    return found


async def add(hub: Hub, origin: Origin, name: str, request: Request) -> Outcome:
    """Test an upstream and add it. Raises Invalid."""
    with hub.store.view() as view:
        upstreams.validate_new(view, name)
        upstreams.require_organization(view, (request.organization or "").lower())
    if not request.public_key and not request.fingerprint:
        raise Invalid({"fingerprint": "is required, unless the public key is supplied"})
    edit, outcome = await _prepare(hub, name, None, request)
    await hub.store.transact_in_thread(upstreams.add, origin, name, edit, hub.now())
    return outcome


async def change(hub: Hub, origin: Origin, name: str, request: Request) -> Outcome:
    """Test an upstream's new settings and store them. Raises Invalid, NotFound."""
    edit, outcome = await _prepare(hub, name, require(hub, name), request)
    await hub.store.transact_in_thread(upstreams.change, origin, name, edit, hub.now())
    return outcome


async def remove(hub: Hub, origin: Origin, name: str) -> None:
    """Remove an upstream and the index of its cached files. Raises NotFound."""
    await hub.jobs.operations.run(upstreams.remove, origin, name, hub.now())


async def _prepare(
    hub: Hub, name: str, before: OpenUpstream | None, request: Request
) -> tuple[Edit, Outcome]:
    old = before.row if before else None
    url = upstreams.parse_url(request.url if request.url is not None else old.url if old else "")
    key = None if request.key is None else upstreams.parse_key(request.key)
    edit = Edit(
        url=None if request.url is None else url,
        organization=request.organization,
        public_key=request.public_key,
        auth_key=None if key is None else WebhookCipher(hub).seal(key.encode(), upstreams.PURPOSE),
        packages=request.packages,
    )
    if key is None and before is not None and before.row.url == url:
        key = before.key
    if request.fingerprint and not request.public_key:
        async with hub.upstreams.connect(name, url, key) as upstream:
            edit = replace(edit, public_key=await _public_key(upstream, request.fingerprint))
    row = upstreams.edited(old, name, edit, hub.now())
    if request.fingerprint and upstreams.fingerprint(row) != request.fingerprint.strip():
        raise Invalid({"fingerprint": "does not match the supplied public key"})
    # Access must be revocable while the vendor is unavailable.
    only_access = old and msgspec.structs.replace(row, organization=old.organization) == old
    if request.skip_test or only_access:
        return edit, NOT_TESTED
    outcome = await hub.upstreams.check(row, key)
    if outcome.status in ("failed", "unreachable"):
        raise Invalid({outcome.field: outcome.message})
    return edit, outcome


async def _public_key(upstream: Upstream, fingerprint: str) -> str:
    key = verification.hexpm_key()
    if signing_key.fingerprint(key) != fingerprint.strip():
        key = await repository_check.fetch_public_key(upstream, fingerprint.strip())
    return signing_key.public_key_pem(key).decode()


def serialize(hub: Hub, row: NamedUpstream) -> dict[str, object]:
    """Describe an upstream, without its key."""
    return {
        "name": row.name,
        "url": row.url,
        "org": row.organization,
        "hub_url": f"{hub.url}/upstreams/{row.name}",
        "fingerprint": upstreams.fingerprint(row),
        "public_key": row.public_key,
        "has_key": row.auth_key is not None,
        "packages": row.packages,
        "created_at": row.created_at,
    }
