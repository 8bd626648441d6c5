"""Operator routes for online backups and root secret rotation."""

from __future__ import annotations

import asyncio
import gzip
from collections.abc import AsyncIterator

import structlog
from aiohttp.web import StreamResponse

from cluster import ClusterError, Record, View
from hexhub.backup import reencryption, secret
from hexhub.backup.archive import write
from hexhub.derived import table_scans
from hexhub.domain.accounts import sessions
from hexhub.domain.core import encryption, settings
from hexhub.domain.hub_config import batches
from hexhub.domain.operations import secret_rotation
from hexhub.errors import Forbidden, Invalid, Unauthenticated
from hexhub.http.blobs import Streamed
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.hub import Hub
from hexhub.schema import Hook, Identity, NamedUpstream, TwoFactor
from hexhub.sites.operator.framework.pipeline import (
    LOCAL,
    READ,
    WRITE,
    operator_pipeline,
    require_unrevoked,
)
from hexhub.sites.operator.framework.specs import Scope, Spec

routes = Routes(operator_pipeline)
SECRET_MIN = 32
EMPTY_GZIP_MEMBER = gzip.compress(b"", mtime=0)


@routes.post("/backup", allow=WRITE)
@Spec(scope=Scope.NODE_STATE, audit=True, produces="application/gzip")
async def create(call: Call, *, passphrase: str | None, tables_only: bool) -> StreamResponse:
    """Stream a backup. Secrets are encrypted with `passphrase`, or omitted if it is null."""
    if passphrase is not None and len(passphrase) < secret.PASSPHRASE_MIN:
        raise Invalid({"passphrase": f"should be at least {secret.PASSPHRASE_MIN} character(s)"})
    pieces = write.stream(call.hub.backup_source(), passphrase=passphrase, tables_only=tables_only)
    pieces = _keep_alive(pieces, call.hub.timings.backup_keepalive_s)
    first = await anext(pieces)  # an early error returns a status instead of truncating the stream
    body = _until_revoked(call, _all(first, pieces))
    return Streamed(200, {"Content-Type": "application/gzip"}, body)


async def _until_revoked(call: Call, pieces: AsyncIterator[bytes]) -> AsyncIterator[bytes]:
    """Abort the download when the caller loses access, because it can last for hours."""
    async for piece in pieces:
        try:
            require_unrevoked(call)
        except (Forbidden, Unauthenticated) as error:
            structlog.get_logger().warning("backup aborted: access revoked", user=call.actor.name)
            raise ConnectionResetError from error
        yield piece


async def _keep_alive(pieces: AsyncIterator[bytes], interval_s: float) -> AsyncIterator[bytes]:
    """Send empty gzip members until the snapshot is ready, so that a proxy does not time out."""
    first = asyncio.ensure_future(anext(pieces))
    try:
        while not (await asyncio.wait([first], timeout=interval_s))[0]:
            yield EMPTY_GZIP_MEMBER
    except BaseException:
        first.cancel()
        raise
    async for piece in _all(first.result(), pieces):
        yield piece


async def _all(first: bytes, pieces: AsyncIterator[bytes]) -> AsyncIterator[bytes]:
    yield first
    async for piece in pieces:
        yield piece


@routes.post("/secret/rotate", allow=LOCAL)
@Spec()
async def rotate(call: Call, *, secret_: str) -> object:
    """Encrypt the stored secrets with `secret`. Every node must be restarted with it."""
    hub, new = call.hub, _parse_secret(secret_)
    with hub.store.view() as view:
        batches.require_none(view)
    count = await reencryption.rotate(hub.store, hub.keys.root, new)
    signed_out, unreadable = await _sign_out_everyone(call), await _unreadable(call.hub, new)
    return {"rewrapped": count, "unreadable": unreadable, "signed_out": signed_out}


async def _sign_out_everyone(call: Call) -> bool:
    """Return False on failure. The secret has already changed, and the caller must store it."""
    try:
        while await call.hub.store.transact_in_thread(sessions.terminate_batch, call.now):
            pass
    except ClusterError as error:
        structlog.get_logger().warning("sign-out after secret rotation failed", error=str(error))
        return False
    return True


@routes.post("/secret/repair", allow=WRITE)
@Spec(
    job="secret repair", returns="{rewrapped: int, unreadable: [{name: str, fix: str}]}", audit=True
)
async def repair(call: Call, *, secret_: str | None) -> object:
    """Re-encrypt the values that the earlier root secret `secret` decrypts, and list the rest."""
    hub, count = call.hub, 0
    with hub.store.view() as view:
        encryption.require_current(view, hub.keys.root)
    if secret_ is not None:
        count = await reencryption.repair(hub.store, _parse_secret(secret_), hub.keys.root)
    return {"rewrapped": count, "unreadable": await _unreadable(call.hub, hub.keys.root)}


@routes.get("/secret/status", allow=READ)
@Spec(scope=Scope.NODE_STATE, job="secret status", returns="{stale: bool, unreadable: array|null}")
async def secret_status(hub: Hub) -> object:
    """Report whether this node's root secret is stale, or else which values it cannot decrypt."""
    with hub.store.view() as view:
        stale = not encryption.is_current(view, hub.keys.root)
    unreadable = None if stale else await _unreadable(hub, hub.keys.root)
    return {"stale": stale, "unreadable": unreadable}


@routes.get("/secret/sample", allow=LOCAL)
@Spec(returns="{encrypted: str}")
async def secret_sample(call: Call) -> object:
    """Return a stored value in hexadecimal, which only this data's root secret decrypts."""
    with call.hub.store.view() as view:
        return {"encrypted": (settings.get(view, settings.HASHING_KEY) or b"").hex()}


def _parse_secret(given: str) -> bytes:
    if len(given) < SECRET_MIN:
        raise Invalid({"secret": f"should be at least {SECRET_MIN} character(s)"})
    return given.encode()


async def _unreadable(hub: Hub, root: bytes) -> list[dict[str, str]]:
    def read(view: View) -> list[dict[str, str]]:
        return [_describe(row) for _, row in secret_rotation.unreadable(view, root)]

    return await table_scans.read_in_thread(hub.store, read)


def _describe(row: Record) -> dict[str, str]:
    """Name an encrypted value, and how to replace it if its root secret is lost."""
    match row:
        case TwoFactor():
            name, fix = (
                f"2FA secret of {row.username}",
                f"hexhub user two-factor-off {row.username}",
            )
        case Identity():
            name, fix = f"SSO refresh token of {row.username}", "ask the user to sign in again"
        case Hook():
            name = f"webhook {row.id} of {row.organization or 'the hub'}"
            fix = "remove the webhook and add it again"
        case NamedUpstream():
            name = f"key of the upstream {row.name}"
            fix = f"hexhub vendor set {row.name} --key-file FILE"
        case _:
            name, fix = "staged configuration", "apply the configuration file again"
    return {"name": name, "fix": fix}
