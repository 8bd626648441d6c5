"""Combines two states of a repository's refs, so that no commit of either becomes unreachable.

Every otherwise unreachable commit gets a branch, because clients fetch branches and then check out
the locked commit.
"""

from __future__ import annotations

import asyncio
import shutil
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

from hexhub.mirror.sources import git_program

RETAINED = "refs/heads/hexhub-retained-"
"""Clients fetch every branch and then check out the locked commit, so it needs a branch."""


@dataclass(frozen=True, slots=True)
class Refs:
    """A packed-refs file, and the commits at its branches and at its tags."""

    packed: bytes
    branches: frozenset[bytes]
    tags: frozenset[bytes]


async def read(folder: Path) -> Refs:
    """Pack and return the refs of a repository."""
    await git_program.run(folder, "pack-refs", "--all")
    branches = await git_program.run(folder, "rev-list", "--no-walk", "--branches")
    tags = await git_program.run(folder, "rev-list", "--no-walk", "--tags")

    def parse() -> Refs:
        packed = (folder / "packed-refs").read_bytes()
        return Refs(packed, frozenset(branches.split()), frozenset(tags.split()))

    return await asyncio.to_thread(parse)


def restore(folder: Path, packed: bytes) -> None:
    """Replace all refs of a staging repository."""
    shutil.rmtree(folder / "refs")
    (folder / "refs").mkdir()
    (folder / "packed-refs").write_bytes(packed)


async def update(folder: Path, refs: Mapping[bytes, bytes]) -> None:
    """Point refs to object IDs."""
    commands = b"".join(b"update %s %s\n" % each for each in refs.items())
    await git_program.run(folder, "update-ref", "--stdin", stdin=commands)


def shallow_file(*states: Refs) -> bytes:
    """Return the content of the file that lists a shallow repository's commits."""
    commits = frozenset[bytes]().union(*(each.branches | each.tags for each in states))
    return b"".join(b"%s\n" % id for id in sorted(commits))


async def combine(folder: Path, newer: Refs, older: Refs) -> bytes:
    """Return the refs of `newer`, with a branch for each commit that only `older` reaches."""
    await asyncio.to_thread(restore, folder, newer.packed)
    lost = await _unreachable(folder, older.branches, newer.branches)
    lost |= await _unreachable(folder, older.tags, newer.branches | newer.tags)
    if not lost:
        return newer.packed
    await update(folder, {RETAINED.encode() + id: id for id in lost})
    return (await read(folder)).packed


async def _unreachable(folder: Path, tips: frozenset[bytes], roots: frozenset[bytes]) -> set[bytes]:
    tips -= roots
    if not tips:
        return set()
    revisions = b"".join([*(b"%s\n" % id for id in tips), *(b"^%s\n" % id for id in roots)])
    listed = await git_program.run(folder, "rev-list", "--stdin", stdin=revisions)
    return await asyncio.to_thread(lambda: set(tips.intersection(listed.split())))
