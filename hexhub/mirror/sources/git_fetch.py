"""The git commands that fill a staging repository from an origin or from an exported bundle.

A shallow repository has only the commits that its refs point to, without their history.
"""

from __future__ import annotations

import asyncio
import re
from dataclasses import dataclass
from pathlib import Path

from hexhub.errors import BadUpstreamResponse
from hexhub.formats.crypto.checksum import sha256
from hexhub.mirror.sources import git_program, git_refs

FETCH = ("fetch", "--quiet", "--no-tags")
REFSPECS = ("+refs/heads/*:refs/heads/*", "+refs/tags/*:refs/tags/*")
_SYMREF = re.compile(rb"\Aref: (\S{1,300})\tHEAD\n")
_REF = re.compile(rb"^([0-9a-f]{40})\s(refs/(?:heads|tags)/[^\s^]{1,1000})$", re.MULTILINE)


@dataclass(frozen=True, slots=True)
class Listing:
    """An origin's object ID for each branch and tag, a digest of them, and its default branch."""

    refs: dict[bytes, bytes]
    digest: bytes
    head: str


async def list_refs(staging: Path, remote: str) -> Listing:
    """Request an origin's refs."""
    patterns = ("HEAD", "refs/heads/*", "refs/tags/*")
    listed = await git_program.run(staging, "ls-remote", "--symref", remote, *patterns)

    def parse() -> Listing:
        head = _SYMREF.search(listed)
        name = head[1].decode(errors="replace") if head else ""
        return Listing(_parse_refs(listed), sha256(listed), name)

    return await asyncio.to_thread(parse)


def _parse_refs(listed: bytes) -> dict[bytes, bytes]:
    return {name: id for id, name in _REF.findall(listed)}


async def fetch_history(staging: Path, remote: str, commit: str | None = None) -> None:
    """Fetch every branch and tag, and `commit` even if none of them reaches it."""
    extra = [f"{commit}:{git_refs.RETAINED}{commit}"] if commit else []
    await git_program.run(staging, *FETCH, remote, *REFSPECS, *extra)


async def fetch_shallow(staging: Path, remote: str, listing: Listing, commit: str | None) -> None:
    """Fetch the tags and the default branch, which is what mix fetches for `tag:` with `depth:`."""
    head = listing.head.encode()
    refs = {name: id for name, id in listing.refs.items() if name == head or b"/tags/" in name[:10]}
    if commit:
        refs[f"{git_refs.RETAINED}{commit}".encode()] = commit.encode()
    # With a depth, git would also request the objects that it has.
    wanted = b"\n".join(set(refs.values()))
    checked = await git_program.run(staging, "cat-file", "--batch-check", stdin=wanted)
    if missing := [line[:40] for line in checked.splitlines() if line.endswith(b" missing")]:
        arguments = (*FETCH, "--depth=1", "--stdin", remote)
        await git_program.run(staging, *arguments, stdin=b"\n".join(missing))
    await git_refs.update(staging, refs)


async def fetch_bundle(staging: Path, bundle: Path, *, shallow: bool) -> None:
    """Read the branches and tags of an exported repository."""
    # Git would take another file for a pointer to a local repository.
    if not await asyncio.to_thread(_is_bundle, bundle):
        raise BadUpstreamResponse("it is not a Git bundle: transfer the export again")
    if not shallow:
        await fetch_history(staging, str(bundle))
        return
    # A fetch would reject commits without their parents.
    listed = await git_program.run(staging, "bundle", "unbundle", str(bundle))
    await git_refs.update(staging, await asyncio.to_thread(_parse_refs, listed))


def _is_bundle(path: Path) -> bool:
    try:
        with path.open("rb") as file:
            return file.readline(20) == b"# v2 git bundle\n"
    except FileNotFoundError:  # the spool writes no file for an empty body
        return False
