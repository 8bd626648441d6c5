"""The exceptions of the cluster package."""

import msgspec

DECODE_ERRORS = (msgspec.MsgspecError, UnicodeDecodeError)
"""The exceptions for malformed input. msgspec does not wrap the one for invalid UTF-8."""


class ClusterError(Exception):
    """Base class of this package's exceptions."""


class NoLeader(ClusterError):
    """There is no leader. The write was not applied and can be retried."""


class NoQuorum(ClusterError):
    """Too few members are reachable. The write was not applied and can be retried."""


class Conflict(ClusterError):
    """Every attempt of the transaction conflicted with a concurrent write."""


class Overloaded(ClusterError):
    """The queue of waiting writes is full. The write was not applied."""


class OutcomeUnknown(ClusterError):
    """The deadline passed after the write was proposed: it may or may not be applied."""


class TooLarge(ClusterError):
    """A transaction that is too large for one log entry. It was not applied, and a retry fails too."""


class DiskFull(ClusterError):
    """The data directory has too little free space. Nothing was written."""


class DiskFailed(ClusterError):
    """A disk write failed for a reason other than lack of space."""


class DiskReadOnly(DiskFailed):
    """The data directory's file system has become read-only. Nothing was written."""


class SchemaTooNew(ClusterError):
    """The data was written by a newer version of the program than this one."""


class DataInUse(ClusterError):
    """Another process uses the data directory, or it should be empty and is not."""


class Damaged(ClusterError):
    """The journal, state or snapshot is corrupt or missing, so the node cannot start."""


class LinkRefused(ClusterError):
    """The peer failed authentication, violated the protocol or rejected the connection."""

    def __init__(self, why: str, *, removed: bool = False) -> None:
        super().__init__(why)
        self.removed = removed


class NotJoined(ClusterError):
    """A membership operation was rejected. Nothing was changed."""


class KeyInvalid(ClusterError):
    """A key is too long, or contains a NUL or a lone surrogate."""
