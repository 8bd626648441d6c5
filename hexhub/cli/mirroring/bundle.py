"""The layout of a mirror export: a tar archive with a manifest."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from hexhub.schema import PUBLIC

FORMAT = 4
"""The format of a complete mirror's export; 3 is only read. Other exports use 1, which every release
imports, or 2 with vendors or sources. Earlier releases refuse a format instead of ignoring its new parts."""
MANIFEST = "hexhub-mirror.json"
FILES = "files/"
FILE_SIZE_MAX = 512 * 1024 * 1024  # an OTP build is about 100 MB
MANIFEST_SIZE_MAX = 64 * 1024 * 1024
LISTS = ("names", "versions")
ORDER = (*LISTS, "packages", "installs", "builds", "tarballs", "docs")
"""Files that others are checked against come first."""


def needs_trust_tls(row: Mapping[str, Any]) -> bool:
    """Whether a hub before 0.13.0 exported a file that it had not verified."""
    return bool(row.get("tls_only")) and not row.get("removed_at")


def folder_of(upstream: str) -> str:
    """Return the prefix of an upstream's members."""
    return FILES if upstream == PUBLIC else f"upstreams/{upstream}/"


def kind_of(row: Mapping[str, Any]) -> str:
    """Return the first part of a file's path."""
    return str(row["path"]).partition("/")[0]


def export_order(row: Mapping[str, Any]) -> tuple[int, bool, int, str]:
    """Sort key for an export. Build indexes precede the builds that they list."""
    path = str(row["path"])
    kind = path.partition("/")[0]
    place = ORDER.index(kind) if kind in ORDER else len(ORDER)
    listed = kind == "builds" and not path.endswith("/builds.txt")
    return place, listed, path.count("/"), path
