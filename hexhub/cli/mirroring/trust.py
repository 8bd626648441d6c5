"""Transfers an upstream's key lists with an export, and guards the import of files without them."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import Any

from hexhub.cli.common.exit_codes import ExitCode
from hexhub.cli.common.local_node import warn
from hexhub.cli.framework.node import Failed, Options
from hexhub.cli.mirroring.mirror import upstream_query
from hexhub.clock import SYSTEM_CLOCK
from hexhub.formats.text.plurals import pluralize

ROUTE = "/mirror/key-lists"


def export_lists(options: Options, upstream: str) -> dict[str, Any]:
    """Return the manifest's field with the key lists, if the hub has any."""
    try:
        found = options.request("GET", ROUTE, query=upstream_query(upstream))["key_lists"]
    except Failed as error:
        if error.exit_code != ExitCode.NOT_FOUND:  # the previous release lacks the route
            raise
        return {}
    return {"key_lists": found} if found else {}


def warn_about_unconfirmed(options: Options, upstreams: Collection[str]) -> None:
    """The importing hub refuses a file that the exported lists do not verify."""
    for report in options.request("GET", "/mirror/trust"):
        if report["upstream"] in upstreams and (count := report.get("unconfirmed_files")):
            warn(
                f"{pluralize(count, 'registry file')} of {report['upstream']} had no confirmed "
                "signature, and may fail to import: run hexhub doctor, then export again"
            )


def import_lists(options: Options, lists: Mapping[str, object | None]) -> None:
    """Store each upstream's lists before any file. Raises Failed if they are invalid."""
    for report in options.request("GET", "/mirror/trust"):
        if (name := report["upstream"]) not in lists or not report.get("root_keys"):
            continue
        if lists[name] is not None:
            query = upstream_query(name)
            stored = options.request("POST", ROUTE, query=query, body={"key_lists": lists[name]})
            if (age_s := SYSTEM_CLOCK.timestamp() - stored["expires_at"]) >= 0:
                warn(
                    f"the key lists of {name} expired {pluralize(int(age_s // 86_400), 'day')} ago, "
                    "so the hub may not know of a revoked key: import a newer export"
                )
        elif report["key_lists_expire_at"] is None:
            warn(
                f"the export has no key lists of {name}, so its key chain cannot verify the files: "
                "upgrade the exporting hub"
            )


def require_trust_tls(upstreams: Collection[str]) -> None:
    """Raise Failed if an earlier release marked files of these upstreams as admitted by TLS.

    A partial import would add a newer export's removals and lists without its entries.
    """
    if upstreams:
        raise Failed(
            f"nothing was imported: the export has files of {', '.join(upstreams)} that the "
            "exporting hub did not verify. Upgrade that hub and export again, or if you trust it "
            "and the transfer, add --trust-tls"
        )
