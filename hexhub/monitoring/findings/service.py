"""Reports that clients cannot download or publish, whatever the cause."""

from __future__ import annotations

from collections.abc import Iterator

from hexhub.domain.operations.problem_alerts import OUTAGE
from hexhub.health.service_state import DRAINED, ServiceState
from hexhub.monitoring.findings.finding import Finding


def check_service(state: ServiceState) -> Iterator[Finding]:
    """Yield a problem if either answer is no."""
    if failing := state.failing():
        fix = "run `hexhub status` on a node, and fix the causes that it lists"
        if DRAINED in state.download_reason + state.publish_reason:
            fix = "run `hexhub cluster undrain` on a drained member"
        cause = f"{OUTAGE}:{' or '.join(failing)}"
        yield Finding("service", "bad", state.describe(), fix, cause=cause, is_summary=True)
