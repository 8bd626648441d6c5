"""The command that claims a hub's storage and its backup destination together."""

from __future__ import annotations

from typing import Any

import click

from hexhub.cli.common.exit_codes import ExitCode
from hexhub.cli.framework import deleting
from hexhub.cli.framework.follow_ups import with_hub
from hexhub.cli.framework.groups import Command, example
from hexhub.cli.framework.node import Failed, Options, as_json, show

QUESTION = "Unreferenced objects will be deleted, and earlier backups will expire. Take over?"
LABELS = {"needs_takeover": "needs a takeover"}
ROUTES = {"storage": "/storage/claim", "backups": "/backups/claim"}


@click.command("takeover", cls=Command)
@example("--dry-run")
@click.option("--dry-run", is_flag=True, help="Only show the current owners.")
@click.option("--yes", is_flag=True, help="Do not ask for confirmation on a terminal.")
@click.option(
    "--force", is_flag=True, help="Let a hub without releases take over another hub's data."
)
@as_json
@click.pass_obj
def takeover(options: Options, dry_run: bool, yes: bool, force: bool, as_json: bool) -> None:
    """Make this hub the owner of its storage and backups.

    Run this after a restore, recovery or rollback, once the original hub and all other copies are
    stopped. Never run it in a drill. Garbage collection then deletes every object that this hub
    does not reference, and earlier backups expire under its retention policy.
    """
    before = {"storage": options.request("POST", ROUTES["storage"], body={"dry_run": True})}
    with options.open("POST", ROUTES["backups"], body={"dry_run": True}, check=False) as response:
        if response.status == 200:
            before["backups"] = response.json()
        elif response.status != 404:  # 404: backups are not scheduled
            raise response.failure()
    owners = "\n".join(_describe(name, status) for name, status in before.items())
    if dry_run:
        show({"backups": None} | before, as_json, owners)
        return
    # The hub refuses such a claim. Sending it first leaves the other destination unchanged.
    names = sorted(before, key=lambda name: not before[name]["needs_restore"])
    refused = before[names[0]]["needs_restore"] and not force
    changes = any(
        each["ownership"] not in ("owned", "empty") or each.get("detached")
        for each in before.values()
    )
    if changes and not refused and not yes and deleting.at_terminal():
        deleting.confirm(f"{owners}\n{QUESTION}", abort=True)
    after = {name: options.request("POST", ROUTES[name], body={"force": force}) for name in names}
    if problem := after["storage"]["problem"]:
        raise Failed(f"{problem}. Stop that hub and run this command again.", ExitCode.INVALID)
    backups = f" and the backups in {after['backups']['location']}" if "backups" in after else ""
    text = f"Cluster {after['storage']['cluster']} owns the storage{backups}."
    show({"backups": None} | after, as_json, text)


def _describe(name: str, status: dict[str, Any]) -> str:
    others = ", ".join(f"cluster {m['cluster']} (node {m['node']})" for m in status["displaced"])
    state = f"{LABELS.get(status['state'], status['state'])} ({status['reason']})"
    return (
        f"{name}: {state}"
        + (f"; used by {others}" if others not in state else "")
        + (with_hub(f"; next step: `{status['command']}`") if status.get("command") else "")
    )


COMMANDS = (takeover,)
