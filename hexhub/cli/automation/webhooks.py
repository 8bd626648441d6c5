"""Commands for hub and organization webhooks."""

from __future__ import annotations

import json
import time
from functools import partial

import click

from hexhub.cli.common.exit_codes import ExitCode
from hexhub.cli.framework.deleting import Consent, confirmation_options
from hexhub.cli.framework.follow_ups import with_hub
from hexhub.cli.framework.groups import CommandGroup, example
from hexhub.cli.framework.node import (
    Failed,
    Options,
    as_json,
    format_table,
    quote_segment,
    show,
)
from hexhub.cli.framework.targets import HUB_WIDE

FORMATS = ("json", "slack", "teams", "discord")
TEST_S = 15.0


def _reject_empty(ctx: click.Context, param: click.Parameter, value: str | None) -> str:
    """An unset variable must not select the webhooks that receive every organization's events."""
    if value == "":
        raise click.BadParameter("must not be empty; omit it for the hub's webhooks")
    return value or ""


_organization_option = partial(
    click.option,
    "--org",
    metavar="NAME",
    help="Use this organization's webhooks. [default: the hub's]",
)
organization_option = _organization_option(default="")


def _organization_query(org: str) -> dict[str, str]:
    return {"org": org} if org else {}


@click.group("webhook", cls=CommandGroup, target=HUB_WIDE)
def hook() -> None:
    """Manage webhooks."""


@hook.command("add")
@example("https://ci.example.com/hex --org acme --event 'release.*'")
@click.argument("url")
@_organization_option(callback=_reject_empty)
@click.option(
    "--event",
    "events",
    multiple=True,
    default=("*",),
    show_default=True,
    metavar="KIND",
    help="An event type, such as release.publish or 'release.*'. Repeatable.",
)
@click.option(
    "--format", type=click.Choice(FORMATS), help="Payload format. [default: detected from the URL]"
)
@as_json
@click.pass_obj
def add(
    options: Options,
    url: str,
    org: str,
    events: tuple[str, ...],
    format: str | None,
    as_json: bool,
) -> None:
    """Create a webhook. Its signing secret is shown only once."""
    body = {"url": url, "format": format, "events": list(events)}
    value = options.request("POST", "/hooks", query=_organization_query(org), body=body)
    if as_json:
        click.echo(json.dumps(value, indent=2))
        return
    click.echo(value["secret"])
    line = f"hexhub webhook test {value['id']}" + (f" --org {org}" if org else "")
    click.echo(f"Created webhook {value['id']}. To test it, run: {with_hub(line)}", err=True)


@hook.command("list")
@organization_option
@as_json
@click.pass_obj
def list_hooks(options: Options, org: str, as_json: bool) -> None:
    """List webhooks."""
    value = options.request("GET", "/hooks", query=_organization_query(org))
    rows = [
        (
            row["id"],
            row["url"],
            row["format"],
            " ".join(row["events"]),
            row["disabled_reason"] or "on",
        )
        for row in value
    ]
    show(value, as_json, format_table(rows, ("ID", "URL", "FORMAT", "EVENTS", "STATE")))


@hook.command("test")
@click.argument("id")
@organization_option
@as_json
@click.pass_obj
def test(options: Options, id: str, org: str, as_json: bool) -> None:
    """Send a test event.

    Exit code 1: the delivery failed.
    """
    sent = options.request(
        "POST", f"/hooks/{quote_segment(id)}/test", query=_organization_query(org)
    )
    until = time.monotonic() + TEST_S
    value = sent
    while not value["attempts"] and time.monotonic() < until:
        time.sleep(0.2)
        rows = options.request(
            "GET", f"/hooks/{quote_segment(id)}/deliveries", query=_organization_query(org)
        )
        value = next((row for row in rows if row["id"] == sent["id"]), value)
    outcome = value["error"] or f"the endpoint returned {value['status']}"
    if value["state"] != "delivered":
        show(value, as_json, "")
        raise Failed(
            outcome if value["attempts"] else "the event is still queued; see `hexhub webhook log`"
        )
    show(value, as_json, f"{outcome} in {value['duration_ms']} ms")


@hook.command("log")
@click.argument("id")
@organization_option
@as_json
@click.pass_obj
def log(options: Options, id: str, org: str, as_json: bool) -> None:
    """List recent and pending deliveries."""
    value = options.request(
        "GET", f"/hooks/{quote_segment(id)}/deliveries", query=_organization_query(org)
    )
    rows = [
        (
            row["id"],
            row["event"],
            row["state"],
            str(row["attempts"]),
            row["error"] or str(row["status"] or ""),
        )
        for row in value
    ]
    show(value, as_json, format_table(rows, ("ID", "EVENT", "STATE", "ATTEMPTS", "RESPONSE")))


@hook.command("resend")
@example("WEBHOOK_ID DELIVERY_ID")
@click.argument("id")
@click.argument("delivery")
@organization_option
@as_json
@click.pass_obj
def resend(options: Options, id: str, delivery: str, org: str, as_json: bool) -> None:
    """Redeliver an event with its original ID."""
    path = f"/hooks/{quote_segment(id)}/deliveries/{quote_segment(delivery)}/redeliver"
    value = options.request("POST", path, query=_organization_query(org))
    show(value, as_json, f"Queued {delivery} for redelivery")


@hook.command("switch")
@example("WEBHOOK_ID off")
@click.argument("id")
@click.argument("state", type=click.Choice(("on", "off")))
@organization_option
@as_json
@click.pass_obj
def switch(options: Options, id: str, state: str, org: str, as_json: bool) -> None:
    """Enable or disable a webhook."""
    path, body = f"/hooks/{quote_segment(id)}/active", {"active": state == "on"}
    value = options.request("POST", path, query=_organization_query(org), body=body)
    show(value, as_json, f"webhook {id} is {state}")


@hook.command("secret")
@click.argument("id")
@organization_option
@as_json
@click.pass_obj
def secret(options: Options, id: str, org: str, as_json: bool) -> None:
    """Rotate the signing secret and print the new one.

    For one day, deliveries are signed with both the old and the new secret.
    """
    value = options.request(
        "POST", f"/hooks/{quote_segment(id)}/secret", query=_organization_query(org)
    )
    show(value, as_json, value["secret"])


@hook.command("remove")
@click.argument("id")
@organization_option
@as_json
@click.pass_obj
@confirmation_options
def remove(options: Options, id: str, org: str, as_json: bool, consent: Consent) -> None:
    """Remove a webhook."""
    there = options.request("GET", "/hooks", query=_organization_query(org))
    found = next((row for row in there if row["id"] == id), None)
    if found is None:
        where = org or "the hub (use --org for an organization's webhook)"
        raise Failed(f"there is no webhook {id} of {where}", ExitCode.NOT_FOUND)
    if not consent.confirm(f"the webhook to {found['url']}", as_json):
        return
    value = options.request("DELETE", f"/hooks/{quote_segment(id)}", query=_organization_query(org))
    show(value, as_json, f"Removed webhook {id}")


COMMANDS = (hook,)
