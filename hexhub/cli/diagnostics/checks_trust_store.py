"""Checks this machine's trust store for `hexhub doctor`, if the node cannot."""

from __future__ import annotations

from collections.abc import Iterator

from hexhub.config import Config
from hexhub.monitoring.findings.finding import Finding
from hexhub.monitoring.findings.trust_store import report_root
from hexhub.runtime.outbound import compromised_roots


def check_files(config: Config) -> Iterator[Finding]:
    """The node's environment can differ from this command's, so this never reports success."""
    is_online = config.upstream_enabled and not config.offline
    for name, files in compromised_roots.find_in_files(config.upstream_ca_file).items():
        yield report_root(name, files, is_online and config.upstream_repo_url.startswith("https:"))
