"""Example packages, manifests and requests for Git remotes."""

from __future__ import annotations

from hexhub.formats.git.git_protocol import packet
from tests.hexhub.formats.git.example_trees import ids
from tests.hexhub.packages import package

REMOTE = "/git/acme/core.git"
REFS = f"{REMOTE}/info/refs?service=git-upload-pack"
UPLOAD = f"{REMOTE}/git-upload-pack"
PROJECT = "/api/orgs/acme/projects/shop"
OLD, NEW = package("core", "1.0.0", "old"), package("core", "1.1.0", "new")


def commit(archive):
    return ids(archive)[1]


def want(*wanted):
    return b"".join(packet(f"want {id}\n".encode()) for id in wanted) + b"0000" + packet(b"done\n")


def manifest(url, id, version="1.1.0"):
    entry = f'name = "core", version = "{version}", source = "git", repo = "{url}{REMOTE}"'
    return f'packages = [{{ {entry}, commit = "{id}" }}]\n'.encode()
