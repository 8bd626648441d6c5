"""Checks of `hexhub doctor` for storage ownership, sharing, garbage collection and damage."""

from __future__ import annotations

from collections.abc import Iterator

from hexhub.cli.common.failures import explain_unknown_route
from hexhub.cli.diagnostics.checks_local import Finding
from hexhub.cli.framework.node import Failed, Options
from hexhub.storage.ownership import DETACHED_ADVICE, RESTORE_ADVICE, describe_empty_hub

CLAIM = "if no other cluster uses this storage, run `hexhub storage claim`"
TAKEOVER = "stop all but one copy of this hub, then run `hexhub takeover` on the remaining one"
REVIEW = "review `hexhub storage sweep --dry-run`, then run `hexhub storage sweep`"


def check_storage(options: Options) -> Iterator[Finding]:
    """Report the state of the node's storage and garbage collection."""
    yield from _check_collection(options)
    yield from _check_sharing(options)


def _check_sharing(options: Options) -> Iterator[Finding]:
    about = "shared storage"
    try:
        with explain_unknown_route():
            status = options.request("GET", "/storage/sharing")
    except Failed as error:
        yield Finding(about, "note", f"not checked: {error}")
        return
    if status["problem"]:
        yield Finding(about, "bad", status["problem"])
    elif status["sharing"] == "verified" and status["members"]:
        names = ", ".join(each["name"] for each in status["members"])
        yield Finding(about, "ok", f"verified with {names}")
    for member in status["members"]:
        if member["sharing"] == "unverified":
            yield Finding(about, "note", f"not verified: {member['detail']}")
        elif member["sharing"] == "mismatch" and not status["problem"]:
            yield Finding(about, "bad", member["detail"])
    if status["migration"] != "none":
        message = f"in progress ({status['migration']}); garbage collection is suspended"
        yield Finding("storage migration", "note", message, "hexhub storage migration status")


def _check_collection(options: Options) -> Iterator[Finding]:
    about = "garbage collection"
    try:
        status = options.request("GET", "/storage/status")
    except Failed as error:
        yield Finding(about, "note", f"not checked: {error}")
        return
    if status.get("needs_restore"):
        yield Finding("storage", "bad", describe_empty_hub("the storage"), RESTORE_ADVICE)
    elif status.get("detached"):
        yield Finding("storage", "bad", status["problem"], DETACHED_ADVICE)
    elif status.get("diverged"):
        yield Finding(about, "bad", f"disabled: {status['problem']}", TAKEOVER)
    elif status["problem"]:
        yield Finding(about, "note", f"disabled: {status['problem']}", CLAIM)
    elif status["halted"]:
        yield Finding(about, "bad", f"halted: {status['halted']}", REVIEW)
    else:
        yield Finding(about, "ok", "enabled; no other cluster uses this storage")
    if status["damaged"]:
        counts = f"{status['missing']} missing, {status['damaged'] - status['missing']} corrupt"
        yield Finding("objects", "bad", counts, "hexhub storage verify --repair")
