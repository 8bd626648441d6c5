"""Commands that log in to a hub, log out, and show the current identity."""

from __future__ import annotations

import os
from contextlib import closing
from typing import Any

import click
import msgspec

from hexhub.cli.common.exit_codes import ExitCode
from hexhub.cli.common.transport import Request
from hexhub.cli.common.urls import normalize_url
from hexhub.cli.framework.groups import Command, example
from hexhub.cli.framework.node import Failed, Options, as_json, show
from hexhub.cli.framework.targets import URL
from hexhub.cli.remote import credentials, oauth
from hexhub.cli.remote.admin_transport import PREFIX, require_admin_api
from hexhub.cli.remote.hub_client import HubClient
from hexhub.formats.text.control_characters import for_terminal
from hexhub.formats.text.times import format_time


@click.command(cls=Command, target=URL)
@example("https://hub.example.com")
@example("https://hub.example.com --read-only")
@click.argument("url", required=False)
@click.option("--read-only", is_flag=True, help="Request `admin:read` instead of `admin`.")
@click.option("--default", is_flag=True, help="Use this hub for commands that name no target.")
@as_json
@click.pass_obj
def login(options: Options, url: str | None, read_only: bool, default: bool, as_json: bool) -> None:
    """Log in to a hub as an administrator.

    Prints a link to approve in a browser on any device, then stores the credentials. URL defaults
    to --hub. Other commands use the login when --hub or HEXHUB_HUB selects the hub. With
    --default, commands and scripts also use it while this machine has no node.
    """
    client = _create_client(options, url)
    with closing(client.connection) as connection:
        # Fail before the user approves a session that could not be stored or used.
        with client.credentials.lock():
            pass
        _check_admin_api(client)
        pending = oauth.start_device_flow(connection, "admin:read" if read_only else "admin")
        _note(f"Open {pending.verification_uri_complete}")
        _note(f"and confirm the code {pending.user_code}. Waiting for approval...")
        created = oauth.wait_for_approval(connection, pending)
        try:
            identity = _read_identity(client, created)
            if default:
                credentials.clear_defaults(except_url=client.url)
            with client.credentials.lock():
                previous = client.credentials.read()
                client.credentials.write(msgspec.structs.replace(created, default=default))
        except Failed:
            _revoke_unused(client, created)
            raise
        if previous is not None:
            _revoke_unused(client, previous)
    text = f"Logged in to {client.url} as {identity['username']} ({identity['permission']})"
    show(identity | {"hub": client.url}, as_json, text)
    if previous is not None and previous.default and not default:
        _note("This is no longer the default hub, because you logged in without --default.")
    _note(_describe_selection(client.url, default))
    _warn_about_key()


@click.command(cls=Command, target=URL)
@example("https://hub.example.com")
@click.argument("url", required=False)
@click.option(
    "--force", is_flag=True, help="Delete the credentials even if the session cannot be revoked."
)
@as_json
@click.pass_obj
def logout(options: Options, url: str | None, force: bool, as_json: bool) -> None:
    """Revoke a login and delete its stored credentials.

    URL defaults to --hub, or to the only hub with a stored login. Exit code 10: --force deleted
    the credentials, but the session is still valid.
    """
    if url:
        url = normalize_url(url)
    else:
        url = options.hub_url if options.is_remote else _only_stored_url()
    file, failure = credentials.CredentialFile(url), None
    with file.lock():
        stored = file.read()
        if stored is None:
            raise Failed(f"not logged in to {url}", ExitCode.NOT_FOUND)
        try:
            with closing(_create_client(options, url).connection) as connection:
                oauth.revoke(connection, stored)
        except Failed as error:
            if not force:
                advice = "The credentials were not deleted: retry, or use --force."
                raise Failed(f"{error}\n{advice}", error.exit_code) from None
            failure = error
        file.delete()
    text = f"Deleted the credentials for {url}" if failure else f"Logged out of {url}"
    show({"hub": url, "revoked": failure is None}, as_json, text)
    _warn_about_key()
    if failure:
        raise Failed(
            f"{failure}\nRevoke the session at {url}/dashboard/sessions.", ExitCode.PARTIAL
        )


@click.command(cls=Command)
@as_json
@click.pass_obj
def whoami(options: Options, as_json: bool) -> None:
    """Show the hub, user and permission that commands use."""
    if not options.is_remote and (urls := credentials.stored_urls()):
        _note(f"Using the local node. To use a login, pass --hub with: {', '.join(urls)}")
    value = options.request("GET", "/whoami")
    sources = {"key": f"API key {value['name']}", "token": "login", "socket": "control socket"}
    hub = options.hub_url if options.is_remote else None
    rows = {
        "hub": hub or value["url"],
        "node": f"{value['node']} (version {value['version']})",
        "user": value["username"] or "operator",
        "permission": value["permission"],
        "credential": sources.get(value["credential"], value["credential"]),
        "expires": format_time(value["expires_at"]),
    }
    lines = [f"{name:<11} {for_terminal(text)}" for name, text in rows.items() if text]
    show(value | {"hub": hub}, as_json, "\n".join(lines))


def _describe_selection(url: str, default: bool) -> str:
    """Explain how later commands in this shell select the hub."""
    advice = f"To use this hub, pass --hub {url} or set HEXHUB_HUB."
    if not default:
        return advice
    options = Options(None, None)
    options.select_default_hub()
    if options.default_hub == url:
        return "Commands and scripts that name no target now use this hub."
    return f"A local node or an environment variable takes precedence over --default. {advice}"


def _create_client(options: Options, url: str | None) -> HubClient:
    if not url and not options.is_remote:
        raise click.UsageError("Missing argument 'URL'.")
    return HubClient(
        normalize_url(url) if url else options.hub_url,
        api_key=None,
        ca_file=options.hub_ca_file,
        allow_http=options.hub_allow_http,
    )


def _check_admin_api(client: HubClient) -> None:
    """Raise Failed if the hub is too old, or denies this machine access to the API."""
    with client.connection.open(Request("GET", f"{PREFIX}/whoami")) as response:
        require_admin_api(client.url, response)
        if response.status == 403:
            raise response.failure()


def _read_identity(client: HubClient, created: credentials.Login) -> Any:
    headers = {"Authorization": f"Bearer {created.access_token}"}
    with client.connection.open(Request("GET", f"{PREFIX}/whoami", headers=headers)) as response:
        require_admin_api(client.url, response)
        if response.status != 200:
            raise response.failure()
        return response.json()


def _revoke_unused(client: HubClient, unused: credentials.Login) -> None:
    try:
        oauth.revoke(client.connection, unused)
    except Failed as error:
        _note(f"warning: an unused session was not revoked: {error}")


def _only_stored_url() -> str:
    urls = credentials.stored_urls()
    if not urls:
        raise Failed("not logged in to any hub", ExitCode.NOT_FOUND)
    if len(urls) > 1:
        raise Failed(f"specify one of these hubs: {', '.join(urls)}", ExitCode.USAGE)
    return urls[0]


def _warn_about_key() -> None:
    if os.environ.get("HEXHUB_API_KEY"):
        _note("warning: HEXHUB_API_KEY is set, and commands use it instead of a login")


def _note(text: str) -> None:
    click.echo(for_terminal(text), err=True)


COMMANDS = (login, logout, whoami)
