"""The outcome of a prefetch, export or import for one file."""

from __future__ import annotations

from dataclasses import dataclass

from hexhub.errors import BadUpstreamResponse, SignatureFailure
from hexhub.mirror.signatures import verification


@dataclass(frozen=True, slots=True)
class FileResult:
    """`why` explains a status other than success, or is a warning."""

    path: str
    status: str
    why: str = ""

    def as_json(self) -> dict[str, str]:
        """Return the fields of the admin API."""
        return {"path": self.path, "status": self.status, "reason": self.why}


def describe_rejection(error: BadUpstreamResponse, path: str, option: str = "") -> str:
    """Add the next step to a file's error. `option` selects its upstream in a command."""
    if isinstance(error, verification.RolledBack):
        return (
            f"{error}. If the upstream made this change, run "
            f"`hexhub mirror evict --path {path}{option}` and import again"
        )
    if not isinstance(error, SignatureFailure):
        return str(error)
    if error.cause:
        return f"{path} has a bad signature ({error.cause}): {error.next_step}"
    return f"{path} has a bad signature: check that both hubs have the same keys for the upstream"
