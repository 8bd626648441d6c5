"""A loopback webhook receiver with scripted responses."""

from __future__ import annotations

import asyncio
import json
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from typing import Any

from aiohttp.web import Application, AppRunner, Request, Response, SockSite

from hexhub.http.listening import bind
from tests.support.polling import eventually


@dataclass
class Message:
    headers: Mapping[str, str]
    body: bytes
    target: str = ""

    @property
    def value(self) -> Any:
        return json.loads(self.body)

    @property
    def id(self) -> str:
        return self.headers["webhook-id"]


@dataclass
class Receiver:
    """Returns `answers` in order, and then 200 with the body `says`. With `hangs`, it never responds."""

    url: str
    messages: list[Message] = field(default_factory=list)
    answers: list[Response] = field(default_factory=list)
    hangs: bool = False
    says: str = ""

    async def until(self, count: int) -> list[Message]:
        """Wait for this many messages, and return them."""
        await eventually(lambda: len(self.messages) >= count, f"{count} webhook requests")
        return self.messages


@asynccontextmanager
async def receiver() -> AsyncIterator[Receiver]:
    sock = bind("127.0.0.1", 0)
    found = Receiver(f"http://127.0.0.1:{sock.getsockname()[1]}/in/secret-path")

    async def take(request: Request) -> Response:
        found.messages.append(
            Message(request.headers.copy(), await request.read(), request.raw_path)
        )
        if found.hangs:
            await asyncio.sleep(60)
        return found.answers.pop(0) if found.answers else Response(text=found.says)

    application = Application()
    application.router.add_route("*", "/{path:.*}", take)
    runner = AppRunner(application, shutdown_timeout=0.1)
    await runner.setup()
    await SockSite(runner, sock).start()
    try:
        yield found
    finally:
        await runner.cleanup()
