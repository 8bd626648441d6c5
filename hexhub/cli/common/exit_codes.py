"""The exit codes of the `hexhub` command."""

from enum import IntEnum


class ExitCode(IntEnum):
    """Scripts depend on these numbers. `framework/commands.py` has their descriptions."""

    SUCCESS = 0
    FAILURE = 1
    USAGE = 2
    NOT_FOUND = 3
    PERMISSION_DENIED = 4
    INVALID = 5
    UNAVAILABLE = 6
    CORRUPT = 7
    PARTIAL = 10
    PLAN_HAS_CHANGES = 11
    INTERRUPTED = 130
