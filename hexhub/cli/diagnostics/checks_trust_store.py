"""The check of `hexhub doctor` for compromised root CAs in the outbound trust store."""

from __future__ import annotations

from collections.abc import Iterator

from hexhub.cli.common.failures import explain_unknown_route
from hexhub.cli.diagnostics.checks_local import Finding
from hexhub.cli.framework.node import Failed, Options
from hexhub.config import Config
from hexhub.outbound import compromised_roots

ABOUT = "trust store"
UPDATE = (
    "update the ca-certificates package or rebuild the image, "
    "remove this root from any CA file of your own, and then restart the node"
)


def check_trust_store(options: Options) -> Iterator[Finding]:
    """Query the node, whose environment and loaded certificates can differ from this command's."""
    try:
        with explain_unknown_route():
            status = options.request("GET", "/trust-store")
    except Failed as error:
        found = [] if options.is_remote else list(_check_files(options.config))
        yield from found or [Finding(ABOUT, "note", f"not checked: {error}")]
        return
    for root in status["compromised"]:
        yield _report(root["name"], root["files"], status["mirrors_over_https"])
    if not status["compromised"]:
        yield Finding(ABOUT, "ok", "no root CA is known to be compromised")


def _check_files(config: Config) -> Iterator[Finding]:
    is_online = config.upstream_enabled and not config.offline
    for name, files in compromised_roots.find_in_files(config.upstream_ca_file).items():
        yield _report(name, files, is_online and config.upstream_repo_url.startswith("https:"))


def _report(name: str, files: list[str], mirrors_over_https: bool) -> Finding:
    # A forged upstream would supply the code that clients build.
    level = "bad" if mirrors_over_https else "note"
    problem = f"outbound TLS connections trust the compromised {name}"
    if files:
        return Finding(ABOUT, level, f"{problem}, from {', '.join(files)}", UPDATE)
    message = f"{problem}, which the node loaded before it was removed"
    return Finding(ABOUT, level, message, "restart the node")
