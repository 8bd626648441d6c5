"""Unpacks and verifies the stores of earlier releases."""

from __future__ import annotations

import json
import re
import subprocess
from pathlib import Path

from tests.hexhub.packages import docs, package
from tests.support.node import RunningNode
from tests.upgrade.write import ARCHIVES

FORMATS = sorted(path.name.removeprefix("fingerprint-") for path in ARCHIVES.glob("fingerprint-*"))


def unpack(archive: Path, folder: Path) -> None:
    """Use the tar program: early releases of Python 3.11 lack filters, and later ones require one."""
    folder.mkdir()
    subprocess.run(["tar", "-xf", archive, "-C", folder], check=True)


def check(node: RunningNode) -> None:
    """Assert that everything that `fill` wrote is present, and that new writes succeed."""
    for version in ("1.0.0", "1.1.0"):
        path = f"/tarballs/decimal-{version}.tar"
        assert node.request("GET", path).body == package("decimal", version)
        release = node.request("GET", f"/api/packages/decimal/releases/{version}")
        assert json.loads(release.body)["publisher"]["username"] == "mara"
    for page in ("/packages/decimal", "/packages/decimal?show=versions", "/"):
        html = node.request("GET", page, headers={"Accept": "text/html"})
        assert re.search(rb"by\s+<a[^>]*mara", html.body), page
    assert b"<name>mara</name>" in node.request("GET", "/feeds/packages/decimal.xml").body
    assert node.request("GET", "/docs/decimal-1.0.0.tar.gz").body == docs()
    key = node.create_key("mara", "api", name="after")
    reader = node.create_key("mara", "repositories", name="reader")
    inner = node.request("GET", "/repos/acme/tarballs/inner-1.0.0.tar", key=reader)
    assert inner.body == package("inner")
    body = package("decimal", "1.2.0")
    assert node.request("POST", "/api/publish", key=key, body=body).status == 201
    assert node.request("GET", "/health").status == 200


def read_files(folder: Path) -> list[Path]:
    """Read every file except LMDB's reader table and the lock, which hold no data."""
    return [path for path in folder.rglob("*") if path.is_file() and "lock" not in path.name]
