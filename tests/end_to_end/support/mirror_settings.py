"""Settings for a node that mirrors another node."""

from __future__ import annotations

from pathlib import Path


def mirroring(url: str, key: Path) -> dict[str, str]:
    """The settings of a mirror of the upstream at a URL."""
    return {
        "UPSTREAM_ENABLED": "true",
        "UPSTREAM_URL": url,
        "UPSTREAM_REPO_URL": url,
        "UPSTREAM_API_URL": url + "/api",
        "UPSTREAM_BUILDS_URL": url,
        "UPSTREAM_PUBLIC_KEY_FILE": str(key),
        "UPSTREAM_RETRY_DELAY": "100",
        "DEPENDENCY_CHECK": "upstream",
    }
