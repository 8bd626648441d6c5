"""Commands that list and rotate the registry signing key."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import click

from hexhub.cli.common.exit_codes import ExitCode
from hexhub.cli.framework import input_files
from hexhub.cli.framework.deleting import Consent, confirmation_options
from hexhub.cli.framework.groups import CommandGroup, example
from hexhub.cli.framework.node import Failed, Options, as_json, format_table, show
from hexhub.cli.framework.targets import HUB_WIDE
from hexhub.errors import Malformed
from hexhub.formats.text.times import format_time


@click.group("signing-key", cls=CommandGroup, target=HUB_WIDE)
def signing_key() -> None:
    """List and rotate the registry signing key."""


@signing_key.command("list")
@as_json
@click.pass_obj
def list_keys(options: Options, as_json: bool) -> None:
    """List the current and retired public keys.

    With --json, the output includes each key in PEM format.
    """
    keys = options.request("GET", "/signing-keys")["keys"]
    rows = [
        (
            key["fingerprint"],
            "retired" if key["retired_at"] else "current",
            format_time(key["activated_at"]) or "-",
            format_time(key["retired_at"]) or "-",
        )
        for key in keys
    ]
    show(keys, as_json, format_table(rows, ("FINGERPRINT", "STATUS", "ACTIVATED", "RETIRED")))


@signing_key.command("rotate")
@example("--dry-run")
@example("--to-file new-key.pem --yes")
@click.option(
    "--to-file",
    type=click.Path(path_type=Path, exists=True, dir_okay=False),
    help="A file with the new RSA private key (PEM).  [default: generate a key]",
)
@confirmation_options
@as_json
@click.pass_obj
def rotate(options: Options, to_file: Path | None, consent: Consent, as_json: bool) -> None:
    """Replace the signing key on every node.

    The old private key is deleted. Clients reject the registry until they run the printed
    commands. Lock files and API keys stay valid, and no node needs a restart.
    """
    body = {"private_key": input_files.read_text(to_file)} if to_file else {}
    keys = options.request("GET", "/signing-keys")["keys"]
    if to_file:
        _check_new_key(to_file, body["private_key"], {key["fingerprint"] for key in keys})
    old = keys[0]["fingerprint"]
    what = f"the signing key {old} and replace it (every client must then install the new key)"
    if not consent.confirm(what, as_json, asks_always=True):
        return
    value = options.request("POST", "/signing-keys/rotate", body=body | {"replaces": old})
    steps = _client_steps(value)
    text = "Rotated the signing key. Create a backup now: earlier backups contain the old key.\n"
    if value["unreachable"]:
        text += (
            "These nodes are unreachable and use the old key until they reconnect: "
            f"{', '.join(value['unreachable'])}\n"
        )
    text += f"Send the following to your users over a trusted channel.\n\n{_format_steps(steps)}"
    show(steps | {"previous": old, "unreachable": value["unreachable"]}, as_json, text)


@signing_key.command("instructions")
@as_json
@click.pass_obj
def instructions(options: Options, as_json: bool) -> None:
    """Print the commands that clients must run after a rotation."""
    value = options.request("GET", "/signing-keys")
    if len(value["keys"]) == 1:
        raise Failed("the signing key has never been rotated, so clients need no change")
    steps = _client_steps(value)
    show(steps, as_json, _format_steps(steps))


def _check_new_key(file: Path, pem: str, used: set[str]) -> None:
    """Apply the node's checks before the prompt, and in a dry run."""
    from hexhub.formats.crypto import signing_key as key_format

    try:
        key = key_format.load_private_key(pem.encode())
    except Malformed as error:
        raise Failed(
            f"{file}: {str(error).removeprefix('signing key: ')}", ExitCode.INVALID
        ) from None
    if key_format.fingerprint(key) in used:
        raise Failed(
            f"{file}: the key was already used by this hub; supply a new key", ExitCode.INVALID
        )


def _client_steps(value: dict[str, Any]) -> dict[str, Any]:
    from hexhub import snippets

    current, *retired = value["keys"]
    target = snippets.Target(
        value["url"],
        "ORG",
        current["fingerprint"],
        current["pem"],
        retired_fingerprints=tuple(key["fingerprint"] for key in retired),
    )
    names = ("mix-replace-key", "rebar3-repository", "rebar3-refresh", "mirror-key")
    return {
        "url": target.url,
        "fingerprint": target.fingerprint,
        "pem": target.public_key,
        "snippets": {name: snippets.render(name, target) for name in names},
    }


def _format_steps(steps: dict[str, Any]) -> str:
    text = steps["snippets"]
    return "\n\n".join(
        (
            f"The signing key of {steps['url']} is now {steps['fingerprint']}",
            f"On each laptop, run the command on {steps['url']}/setup again.",
            "Where mix was configured with mix hex.repo add, run:",
            text["mix-replace-key"],
            "If a project's rebar.config has entries like this, replace repo_public_key in each:",
            text["rebar3-repository"],
            "Then run:",
            text["rebar3-refresh"],
            "On each node of a hub that mirrors this one, run this and restart the node:",
            text["mirror-key"],
            "Also replace the old fingerprint in CI workflows, Dockerfiles and dependabot.yml.",
        )
    )


COMMANDS = (signing_key,)
