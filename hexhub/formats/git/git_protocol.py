"""The messages of Git's smart HTTP protocol, version 0, for commits without parents.

Such commits need no negotiation and are never shallow. dulwich's server is not used, because it
blocks a thread for the whole transfer and needs random access to every object. Its packet codec
is imported on first use, for startup time.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass, field

from hexhub.errors import Malformed
from hexhub.formats.git import git_names
from hexhub.formats.packages.inflate import inflate

REQUEST_SIZE_MAX = 4 * 1024 * 1024
"""In bytes, before and after decompression. A clone sends 100 bytes per release."""
BAND_SIZE_MAX = 65_515
FLUSH = b"0000"
CAPABILITIES = "multi_ack_detailed side-band-64k shallow no-progress"

_ID = re.compile(rb"[0-9a-f]{40}")


@dataclass(slots=True)
class FetchRequest:
    """One request of a fetch. Each repeats the wanted commits, so any node can serve it."""

    wants: set[str] = field(default_factory=set)
    side_band: bool = False
    deepen: bool = False
    has_commits: bool = False
    done: bool = False
    flushes: int = 0

    def add_line(self, line: bytes | None) -> None:
        """Apply a line of the request, or None for a flush packet. Raises Malformed."""
        match None if line is None else line.split():
            case None if self.flushes < 2:  # one after the wants, one after the haves
                self.flushes += 1
            case [b"want", id, *capabilities] if _ID.fullmatch(id):
                self.wants.add(id.decode())
                self.side_band |= b"side-band-64k" in capabilities
            case [b"have", _]:
                self.has_commits = True
            case [b"deepen", depth] if depth.isdigit():
                self.deepen = depth != b"0"
            case [b"done"]:
                self.done = True
            case [b"shallow", _]:
                pass
            case _:
                raise Malformed("unsupported command")

    def acknowledge(self) -> bytes:
        """Return the response up to the packfile: no shallow commits, and no common ones."""
        shallow = FLUSH if self.deepen else b""
        return shallow + (packet(b"NAK\n") if self.has_commits or self.done else b"")

    def frame(self, data: bytes) -> bytes:
        """Encode a part of the packfile."""
        if not self.side_band:
            return data
        # dulwich's write_sideband would copy private files to the debug log.
        starts = range(0, len(data), BAND_SIZE_MAX)
        return b"".join(packet(b"\1" + data[at : at + BAND_SIZE_MAX]) for at in starts)


def packet(data: bytes) -> bytes:
    """Encode a pkt-line."""
    from dulwich.protocol import pkt_line

    return pkt_line(data)


def advertise(commits: Mapping[str, str], latest: str | None) -> bytes:
    """Encode the ref list for commit IDs by version. HEAD is `latest`, if that has one."""
    from dulwich.protocol import pkt_seq

    tags = sorted((git_names.tag(version), id) for version, id in commits.items())
    # Gleam fetches only branches, and the tags that point at them.
    refs = [f"{id} refs/{kind}/{tag}" for kind in ("heads/release", "tags") for tag, id in tags]
    capabilities = CAPABILITIES
    if latest is not None and latest in commits:
        refs.insert(0, f"{commits[latest]} HEAD")
        capabilities += f" symref=HEAD:refs/heads/release/{git_names.tag(latest)}"
    first, *others = refs or [f"{'0' * 40} capabilities^{{}}"]
    lines = (f"{line}\n".encode() for line in (f"{first}\0{capabilities}", *others))
    return pkt_seq(b"# service=git-upload-pack\n") + pkt_seq(*lines)


def parse_request(body: bytes, *, gzipped: bool) -> FetchRequest:
    """Parse the body of an upload-pack request. Raises Malformed."""
    from dulwich.errors import GitProtocolError
    from dulwich.protocol import PktLineParser

    if gzipped:
        body = b"".join(inflate([body], size_max=REQUEST_SIZE_MAX, too_big="too large"))
    request = FetchRequest()
    parser = PktLineParser(request.add_line)
    try:
        parser.parse(body)
    except GitProtocolError:
        raise Malformed("invalid packet length") from None
    if parser.get_tail():
        raise Malformed("incomplete packet")
    return request
