"""Checks of `hexhub doctor` for storage ownership, garbage collection and damaged objects."""

from __future__ import annotations

from collections.abc import Iterator

from hexhub.cli.checks_local import Finding
from hexhub.cli.node import Failed, Options

CLAIM = "if no other cluster uses this storage, run `hexhub storage claim`"
REVIEW = "review `hexhub storage sweep --dry-run`, then run `hexhub storage sweep`"


def check_storage(options: Options) -> Iterator[Finding]:
    """Report the state of the node's storage and garbage collection."""
    about = "garbage collection"
    try:
        status = options.request("GET", "/storage/status")
    except Failed as error:
        yield Finding(about, "note", f"not checked: {error}")
        return
    if status["problem"]:
        yield Finding(about, "note", f"disabled: {status['problem']}", CLAIM)
    elif status["halted"]:
        yield Finding(about, "bad", f"halted: {status['halted']}", REVIEW)
    else:
        yield Finding(about, "ok", "enabled; no other cluster uses this storage")
    if status["damaged"]:
        counts = f"{status['missing']} missing, {status['damaged'] - status['missing']} corrupt"
        yield Finding("objects", "bad", counts, "hexhub storage verify --repair")
