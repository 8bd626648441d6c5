"""The exceptions that end a command with a message and an exit code."""

from __future__ import annotations

from hexhub.cli.common.exit_codes import ExitCode
from hexhub.formats.text.control_characters import for_terminal


class Failed(Exception):
    """A command failure, with a message for the operator and an exit code."""

    def __init__(self, text: str, exit_code: ExitCode = ExitCode.FAILURE) -> None:
        super().__init__(for_terminal(text, lines=True))
        self.exit_code = exit_code

    @property
    def aborts_batch(self) -> bool:
        """Whether the remaining items of a bulk command would fail for the same reason."""
        return self.exit_code == ExitCode.UNAVAILABLE or isinstance(self, AccessDenied)


class AccessDenied(Failed):
    """The hub refuses the caller, regardless of the request's content."""

    def __init__(self, text: str) -> None:
        super().__init__(text, ExitCode.PERMISSION_DENIED)


class HubTooOld(Failed):
    """The node's release is too old for this CLI, so no request can succeed."""

    def __init__(self, text: str) -> None:
        super().__init__(text, ExitCode.UNAVAILABLE)


class ConnectionFailed(Failed):
    """No complete response arrived. The request may have been executed nevertheless."""

    def __init__(self, text: str) -> None:
        super().__init__(text, ExitCode.UNAVAILABLE)


class NotConnected(ConnectionFailed):
    """No connection was established, so the request was not sent."""
