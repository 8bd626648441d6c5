"""Uploads an object whole or in parts, with Content-MD5 so that the server rejects corruption."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from functools import partial
from pathlib import Path
from typing import Any

from hexhub.errors import Unavailable
from hexhub.storage import Spooled
from hexhub.storage.s3.connection import Connection, content_md5

PART = 8 << 20
"""The part size. Larger objects use multipart uploads."""


async def upload(
    connection: Connection, key: str, spooled: Spooled, before: dict[str, Any] | None
) -> None:
    """Upload an object. `before` is the key's previous HEAD response."""
    client, location = connection.client, connection.locate(key)
    options = {**location, "ContentType": "application/octet-stream", **connection.encryption()}
    if spooled.size <= PART:
        body = await asyncio.to_thread(spooled.read)
        await connection.request(partial(_send_body, client.put_object, body, **options))
        return
    created = await connection.request(lambda: client.create_multipart_upload(**options))
    multipart = {**location, "UploadId": created["UploadId"]}
    try:
        parts = []
        for number, start in enumerate(range(0, spooled.size, PART), start=1):
            body = await asyncio.to_thread(_read_part, spooled.path, start)
            send = partial(_send_body, client.upload_part, body, **multipart, PartNumber=number)
            parts.append({"ETag": (await connection.request(send))["ETag"], "PartNumber": number})
        completion = {**multipart, "MultipartUpload": {"Parts": parts}}
        try:
            await connection.request(lambda: client.complete_multipart_upload(**completion))
        except Unavailable:
            # If the response was lost, the SDK's retry fails although the upload completed.
            if not _is_new(await connection.head(key), spooled.size, before):
                raise
    except BaseException:
        # Incomplete parts are billed. If the abort fails, a lifecycle rule must remove them.
        await asyncio.shield(_abort(connection, multipart))
        raise


async def _send_body(operation: Callable[..., Awaitable[Any]], body: bytes, **options: Any) -> Any:
    return await operation(**options, Body=body, ContentMD5=content_md5(body))


def _is_new(head: dict[str, Any] | None, size: int, before: dict[str, Any] | None) -> bool:
    """Whether the object has the expected size and was modified since `before`."""
    if head is None or head["ContentLength"] != size:
        return False
    return before is None or head["LastModified"] != before["LastModified"]


async def _abort(connection: Connection, multipart: dict[str, Any]) -> None:
    try:
        await connection.client.abort_multipart_upload(**multipart)
    except Exception as error:
        connection.last_error = str(error)


def _read_part(path: Path, start: int) -> bytes:
    with path.open("rb") as file:
        file.seek(start)
        return file.read(PART)
