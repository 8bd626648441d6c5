"""Guards the import of unsigned files."""

from __future__ import annotations

from collections.abc import Collection

from hexhub.cli.framework.node import Failed, Options

IMPORT_REQUIREMENTS = (
    "HEXHUB_UPSTREAM_VERIFY=tls on every node of the importing hub, and --trust-tls"
)


def require_tls_import(options: Options, upstreams: Collection[str], *, trust_tls: bool) -> None:
    """Raise Failed unless the hub will admit the unsigned files of these upstreams.

    A partial import would add a newer export's removals and lists without its entries.
    """
    if not upstreams:
        return
    problem = (
        f"nothing was imported: the export has files of {', '.join(upstreams)} without a valid "
        f"signature. If you trust the exporting hub and the transfer, use {IMPORT_REQUIREMENTS}"
    )
    if not trust_tls:
        raise Failed(problem)
    for report in options.request("GET", "/mirror/trust"):
        if (name := report["upstream"]) in upstreams and report["verify"] != "tls":
            raise Failed(f"{problem}. That setting is not in effect for {name}: run hexhub doctor")
