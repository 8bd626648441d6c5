"""The messages of Git's smart HTTP protocol, version 0, for commits without parents.

Such commits need no negotiation and are never shallow. dulwich's server is not used, because it
blocks a thread for the whole transfer and needs random access to every object.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field

from hexhub.errors import Malformed
from hexhub.formats import git_names
from hexhub.formats.inflate import inflate

REQUEST_SIZE_MAX = 4 * 1024 * 1024
"""In bytes, before and after decompression. A clone sends 100 bytes per release."""
BAND_SIZE_MAX = 65_515
FLUSH = b"0000"
CAPABILITIES = "multi_ack_detailed side-band-64k shallow"

_LENGTH = re.compile(rb"[0-9a-fA-F]{4}")
_ID = re.compile(rb"[0-9a-f]{40}")


@dataclass(slots=True)
class FetchRequest:
    """One request of a fetch. Each repeats the wanted commits, so any node can serve it."""

    wants: set[str] = field(default_factory=set)
    side_band: bool = False
    deepen: bool = False
    has_commits: bool = False
    done: bool = False

    def acknowledge(self) -> bytes:
        """Return the response up to the packfile: no shallow commits, and no common ones."""
        shallow = FLUSH if self.deepen else b""
        return shallow + (packet(b"NAK\n") if self.has_commits or self.done else b"")

    def frame(self, data: bytes) -> bytes:
        """Encode a part of the packfile."""
        if not self.side_band:
            return data
        starts = range(0, len(data), BAND_SIZE_MAX)
        return b"".join(packet(b"\1" + data[at : at + BAND_SIZE_MAX]) for at in starts)


def packet(data: bytes) -> bytes:
    """Encode a pkt-line."""
    return b"%04x%s" % (len(data) + 4, data)


def advertise(commits: Mapping[str, str], latest: str | None) -> bytes:
    """Encode the ref list for commit IDs by version. HEAD is the version `latest`."""
    tags = sorted((git_names.tag(version), id) for version, id in commits.items())
    head = f"{'0' * 40} capabilities^{{}}\0{CAPABILITIES}"
    if latest is not None:
        branch = f"refs/heads/release/{git_names.tag(latest)}"
        head = f"{commits[latest]} HEAD\0{CAPABILITIES} symref=HEAD:{branch}"
    # Gleam fetches only branches, and the tags that point at them.
    refs = [f"{id} refs/{kind}/{tag}" for kind in ("heads/release", "tags") for tag, id in tags]
    lines = (packet(f"{line}\n".encode()) for line in (head, *refs))
    return b"".join((packet(b"# service=git-upload-pack\n"), FLUSH, *lines, FLUSH))


def parse_request(body: bytes, *, gzipped: bool) -> FetchRequest:
    """Parse the body of an upload-pack request. Raises Malformed."""
    if gzipped:
        body = b"".join(inflate([body], size_max=REQUEST_SIZE_MAX, too_big="too large"))
    request = FetchRequest()
    for line in _packets(body):
        match line.split():
            case [b"want", id, *capabilities] if _ID.fullmatch(id):
                request.wants.add(id.decode())
                request.side_band |= b"side-band-64k" in capabilities
            case [b"have", _]:
                request.has_commits = True
            case [b"deepen", depth] if depth.isdigit():
                request.deepen = depth != b"0"
            case [b"done"]:
                request.done = True
            case [b"shallow", _]:
                pass
            case _:
                raise Malformed("unsupported command")
    return request


def _packets(body: bytes) -> Iterator[bytes]:
    at = flushes = 0
    while at < len(body):
        length = int(body[at : at + 4], 16) if _LENGTH.match(body, at) else -1
        if length == 0 and flushes < 2:  # one after the wants, one after the haves
            at, flushes = at + 4, flushes + 1
        elif 4 <= length <= len(body) - at:
            yield body[at + 4 : at + length]
            at += length
        else:
            raise Malformed("invalid packet length")
