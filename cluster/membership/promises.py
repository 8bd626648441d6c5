"""Persists a fresh node's promise to let exactly one node form the cluster."""

from __future__ import annotations

from contextlib import suppress
from pathlib import Path

from cluster.files import replace_file
from cluster.maintenance import recovery


def load_promise(directory: Path) -> str | None:
    """The name of the node that holds this node's promise, or None."""
    with suppress(FileNotFoundError):
        return (directory / recovery.PROMISE).read_text("utf-8")
    return None


def save_promise(directory: Path, name: str) -> None:
    """Persist a promise. Must complete before the promise is sent."""
    replace_file(directory / recovery.PROMISE, name.encode())
