"""Records the routes that were served and the transactions that were proposed."""

from __future__ import annotations

import re
from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass, field
from unittest.mock import patch

from cluster import Transaction
from hexhub.http.dispatch import Dispatcher
from hexhub.http.routes import Route
from hexhub.node import app
from tests.hexhub.cli import declared

SIZE_MAX = Transaction.SIZE_MAX // 2


def name_of(route: Route) -> str:
    """One name for all the addresses of a route, such as with and without `/api`."""
    if route.allow.operator:
        return f"operator {route.method} {route.pattern.removeprefix('/api/admin')}"
    if route.handler.__module__.startswith("hexhub.sites.api"):
        path = re.sub(r"^(/api)?(/repos/\{repository\})?", "", route.pattern)
        return f"api {route.method} {path}"
    return f"{route.method} {route.pattern}"


def required_routes() -> set[str]:
    """Every route of the route table whose method can change data."""
    return {name_of(route) for route in app.router().routes if route.method != "GET"}


def required_commands() -> set[str]:
    """The commands that need the data directory. All others change data only through routes."""
    names = {name for name, reason in declared.LOCAL_ONLY.items() if "data directory" in reason}
    through_routes = {"serve", "cluster init", "cluster join", "secret rotate"}
    return {f"command {name}" for name in names - through_routes}


@dataclass
class Served:
    """A request, and the transactions of its handler and of the jobs that it started."""

    route: str = ""
    transactions: list[str] = field(default_factory=list)


_serving: ContextVar[Served | None] = ContextVar("serving", default=None)


class Ledger:
    def __init__(self) -> None:
        self.served: list[Served] = []
        self.covered: set[str] = set()
        self.largest: dict[str, tuple[int, str]] = {}
        """The largest size of each transaction function, and the step that was running."""
        self.step = ""

    def record_proposal(self, name: str, size: int) -> None:
        self.largest[name] = max(self.largest.get(name, (0, "")), (size, self.step))
        if (served := _serving.get()) is not None:
            served.transactions.append(name)

    def oversized(self) -> list[str]:
        return [
            f"{step}: {name} proposed {size:,} bytes"
            for name, (size, step) in self.largest.items()
            if size > SIZE_MAX
        ]

    @contextmanager
    def watching(self) -> Iterator[None]:
        """Record the requests, except GETs, that the hubs in this process serve."""
        dispatch = Dispatcher._dispatch

        async def watched(dispatcher, call):
            served = Served()
            token = _serving.set(served)
            try:
                return await dispatch(dispatcher, call)
            finally:
                _serving.reset(token)
                if call.request.method not in ("GET", "HEAD") and call.route.pattern:
                    served.route = name_of(call.route)
                    self.served.append(served)

        with patch.object(Dispatcher, "_dispatch", watched):
            yield
