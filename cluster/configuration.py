"""Raft configuration changes: log entries that add or remove a member."""

from __future__ import annotations

from collections.abc import Iterable

import msgspec

from cluster.errors import SchemaTooNew

MEMBERSHIP = b"\x02"
"""The first byte of an entry that changes the members."""

ADD, REMOVE = "add", "rem"


class MemberChange(msgspec.Struct, frozen=True, array_like=True):
    """The addition or removal of a member, with its address at that time."""

    kind: str
    member: str
    host: str
    port: int


_decode = msgspec.msgpack.Decoder(MemberChange).decode


def encode(change: MemberChange) -> bytes:
    """Encode a membership change as a log entry."""
    return MEMBERSHIP + msgspec.msgpack.encode(change)


def decode(entry: bytes) -> MemberChange | None:
    """Decode a membership change; None for other entries. Raises SchemaTooNew if unsupported."""
    if entry[:1] != MEMBERSHIP:
        return None
    try:
        change = _decode(entry[1:])
    except msgspec.MsgspecError as error:
        raise SchemaTooNew(f"the log contains an unreadable membership change: {error}") from None
    if change.kind not in (ADD, REMOVE):
        raise SchemaTooNew(f"the log contains an unknown membership change: {change.kind}")
    return change


def apply_changes(members: Iterable[str], changes: Iterable[MemberChange]) -> frozenset[str]:
    """The members after these changes."""
    found = set(members)
    for change in changes:
        if change.kind == ADD:
            found.add(change.member)
        else:
            found.discard(change.member)
    return frozenset(found)


def name_of(member: str) -> str:
    """The name in a member's id, `incarnation/name`."""
    return member.partition("/")[2]
