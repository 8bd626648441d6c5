"""Commands for OAuth clients."""

from __future__ import annotations

import click

from hexhub.cli.common.exit_codes import ExitCode
from hexhub.cli.framework.deleting import Consent, confirmation_options
from hexhub.cli.framework.groups import CommandGroup, example
from hexhub.cli.framework.node import Failed, Options, as_json, format_table, quote_segment, show
from hexhub.cli.framework.targets import HUB_WIDE
from hexhub.formats.text.plurals import pluralize


@click.group("client", cls=CommandGroup, target=HUB_WIDE)
def client() -> None:
    """Manage OAuth clients."""


@client.command("list")
@as_json
@click.pass_obj
def client_list(options: Options, as_json: bool) -> None:
    """List OAuth clients."""
    value = options.request("GET", "/clients")
    rows = [
        (
            row["client_id"],
            row["name"],
            "confidential" if row["confidential"] else "public",
            " ".join(row["scopes"]),
            " ".join(row["redirect_uris"]),
        )
        for row in value
    ]
    show(value, as_json, format_table(rows, ("ID", "NAME", "KIND", "SCOPES", "REDIRECTS")))


@client.command("create")
@example("portal --redirect-uri https://portal.example.com/callback --scope api:read")
@click.argument("name")
@click.option("--redirect-uri", "uris", multiple=True, required=True, help="Redirect URI.")
@click.option("--scope", "scopes", multiple=True, required=True, help="Allowed scope.")
@click.option("--confidential", is_flag=True, help="Require a client secret.")
@as_json
@click.pass_obj
def client_create(
    options: Options,
    name: str,
    uris: tuple[str, ...],
    scopes: tuple[str, ...],
    confidential: bool,
    as_json: bool,
) -> None:
    """Register an OAuth client. Its secret is shown only once."""
    body = {
        "name": name,
        "redirect_uris": list(uris),
        "scopes": list(scopes),
        "confidential": confidential,
    }
    value = options.request("POST", "/clients", body=body)
    text = f"client_id {value['client_id']}"
    if value["client_secret"]:
        text += f"\nclient_secret {value['client_secret']}"
    show(value, as_json, text)


@client.command("remove")
@click.argument("client_id")
@as_json
@click.pass_obj
@confirmation_options
def client_remove(options: Options, client_id: str, as_json: bool, consent: Consent) -> None:
    """Remove an OAuth client and revoke its sessions."""
    if not any(row["client_id"] == client_id.lower() for row in options.request("GET", "/clients")):
        raise Failed(f"there is no client {client_id}", ExitCode.NOT_FOUND)
    if not consent.confirm(f"the client {client_id} with its sessions", as_json):
        return
    value = options.request("POST", f"/clients/{quote_segment(client_id)}/remove")
    show(
        value,
        as_json,
        f"Removed client {client_id} and revoked {pluralize(value['sessions'], 'session')}",
    )


COMMANDS = (client,)
