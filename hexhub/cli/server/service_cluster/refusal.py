"""The error of a check that precedes every change."""

from hexhub.cli.common.exit_codes import ExitCode
from hexhub.cli.common.failures import Failed

MANUAL_SETUP = "follow docs/operations/cluster.md#add-nodes"


def refusal(reason: str, code: ExitCode = ExitCode.INVALID) -> Failed:
    """Build the error. `reason` ends with the next step."""
    return Failed(f"nothing was changed: {reason}", code)
