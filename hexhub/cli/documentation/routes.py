"""`hexhub routes`. The list is cached, because building it imports the whole application."""

from __future__ import annotations

import hashlib
import json
import os
from pathlib import Path

import click

import hexhub
from hexhub.cli.framework.groups import Command
from hexhub.cli.framework.node import as_json, format_table, show
from hexhub.cli.framework.targets import STANDALONE


@click.command(cls=Command, target=STANDALONE)
@as_json
def routes(as_json: bool) -> None:
    """List HTTP routes and their required permissions."""
    value = _cached_routes() or _discover_routes()
    rows = [(row["method"], row["path"], row["permission"]) for row in value]
    show(value, as_json, format_table(rows, ("METHOD", "PATH", "PERMISSION")))


def _discover_routes() -> list[dict[str, str]]:
    from hexhub.node import app

    value = [
        {"method": route.method, "path": route.pattern or "/", "permission": route.allow.name}
        for route in app.router().routes
    ]
    file = _file()
    try:
        file.parent.mkdir(parents=True, exist_ok=True, mode=0o700)
        new = file.with_name(f"{file.name}.{os.getpid()}")
        new.write_text(json.dumps({"source": _source_fingerprint(), "routes": value}))
        new.replace(file)
    except OSError:
        pass  # the cache is optional
    return value


def _cached_routes() -> list[dict[str, str]] | None:
    """Return the cached routes, unless the source code has changed."""
    try:
        cached = json.loads(_file().read_text())
        return list(cached["routes"]) if cached["source"] == _source_fingerprint() else None
    except (OSError, ValueError, KeyError, TypeError):
        return None


def _file() -> Path:
    given = Path(os.environ.get("XDG_CACHE_HOME", ""))
    home = Path(os.environ.get("HOME", "/nonexistent"))
    return (given if given.is_absolute() else home / ".cache") / "hexhub" / "routes.json"


def _source_fingerprint() -> str:
    """Return a fingerprint of the installed source files."""
    root = Path(hexhub.__file__).parent
    digest = hashlib.sha256(str(root).encode())
    for path in sorted(root.rglob("*.py")):
        seen = path.stat()
        digest.update(f"{path} {seen.st_size} {seen.st_mtime_ns}\n".encode())
    return digest.hexdigest()


COMMANDS = (routes,)
