"""The check for compromised root CAs in the outbound trust store."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from hexhub.monitoring.findings.finding import Finding

ABOUT = "trust store"
UPDATE = (
    "update the ca-certificates package or rebuild the image, "
    "remove this root from any CA file of your own, and then restart the node"
)


def check_trust_store(status: dict[str, Any]) -> Iterator[Finding]:
    """Report each compromised root that outbound connections trust."""
    for root in status["compromised"]:
        yield report_root(root["name"], root["files"], status["mirrors_over_https"])
    if not status["compromised"]:
        yield Finding(ABOUT, "ok", "no root CA is known to be compromised")


def report_root(name: str, files: list[str], mirrors_over_https: bool) -> Finding:
    """Report one root. Without `files`, it is only in the node's memory."""
    # A forged upstream would supply the code that clients build.
    level = "bad" if mirrors_over_https else "note"
    problem = f"outbound TLS connections trust the compromised {name}"
    if files:
        return Finding(ABOUT, level, f"{problem}, from {', '.join(files)}", UPDATE)
    message = f"{problem}, which the node loaded before it was removed"
    return Finding(ABOUT, level, message, "restart the node")
