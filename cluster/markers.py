"""Marker files for the states of a node that must survive a restart."""

from __future__ import annotations

from pathlib import Path

from cluster.files import replace_file, sync_directory

FORMER_MEMBER = "former-member"
"""The node left its cluster or was removed. The file holds the member ID that it had."""
FORMER_PEERS = "former-peers"
"""The other members of the cluster that the node left, as JSON: their addresses by name."""
FORMER_ADDRESSES = "former-addresses"
"""The addresses that the node advertised before it moved, as JSON, newest first."""
DRAINED = "drained"
NAME = "name"
"""The node name under which this data was last used."""


def read(directory: Path, marker: str) -> str | None:
    """The content of a marker; None if it is not set."""
    try:
        return (directory / marker).read_text("utf-8")
    except FileNotFoundError:
        return None


def write(directory: Path, marker: str, content: str = "") -> None:
    """Set a marker durably."""
    replace_file(directory / marker, content.encode())


def clear(directory: Path, marker: str) -> None:
    """Remove a marker durably, if it is set."""
    (directory / marker).unlink(missing_ok=True)
    sync_directory(directory)
