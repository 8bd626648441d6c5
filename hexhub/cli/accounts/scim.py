"""`hexhub sso scim-token`: manage the SCIM bearer token."""

from __future__ import annotations

import click

from hexhub.cli.accounts.sso import sso
from hexhub.cli.framework.node import Options, as_json, show


@sso.command("scim-token")
@click.option("--remove", is_flag=True, help="Revoke the token without replacing it.")
@as_json
@click.pass_obj
def scim_token(options: Options, remove: bool, as_json: bool) -> None:
    """Generate the bearer token for SCIM provisioning.

    Revokes the previous token. The new token is shown only once.
    """
    value = options.request("POST", "/sso/scim-token", body={"remove": remove})
    text = "Revoked the SCIM token" if remove else f"URL    {value['url']}\ntoken  {value['token']}"
    show(value, as_json, text)


COMMANDS: tuple[click.Command, ...] = ()
