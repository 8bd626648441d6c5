"""Commands that rotate the root secret and repair encrypted values."""

from __future__ import annotations

import os
from pathlib import Path
from typing import Any

import click

from hexhub.cli.common.exit_codes import ExitCode
from hexhub.cli.common.local_node import warn
from hexhub.cli.framework import input_files
from hexhub.cli.framework.follow_ups import with_hub
from hexhub.cli.framework.groups import CommandGroup, example
from hexhub.cli.framework.node import STREAM_TIMEOUT_S, Failed, Options, as_json, show
from hexhub.cli.framework.targets import LOCAL_NODE
from hexhub.formats.text.plurals import pluralize
from hexhub.runtime.local import private_files


@click.group("secret", cls=CommandGroup)
def secret() -> None:
    """Rotate the root secret and repair encrypted values."""


@secret.command("rotate", target=LOCAL_NODE)
@example("--to-file new-secret.txt")
@click.option(
    "--to-file",
    required=True,
    type=click.Path(path_type=Path, exists=True, dir_okay=False),
    help="A file with the new SECRET_KEY_BASE: at least 32 characters.",
)
@click.option("--yes", is_flag=True, help="Do not ask for confirmation.")
@as_json
@click.pass_obj
def rotate(options: Options, to_file: Path, yes: bool, as_json: bool) -> None:
    """Re-encrypt all stored secrets with a new SECRET_KEY_BASE.

    API keys stay valid, and every user is signed out.
    Afterward, stop all nodes and start them with the new secret. Until then,
    they refuse SSO sign-ins, backups and new encrypted values.
    If the command is interrupted, run it again with the same file.
    On a systemd node, `hexhub service rotate-secret` also performs the restart.
    """
    new = input_files.read_text(to_file).strip()
    if len(new) < 32:
        raise Failed(
            f"{to_file}: a SECRET_KEY_BASE must have at least 32 characters", ExitCode.USAGE
        )
    options.local.confirm_target()
    config = options.local.own_config
    file = config.secret_file
    in_file = config.secret_key_base is None and os.path.isfile(file)  # false without access
    if not new.isprintable():
        problem = (
            f"{to_file} must be one line without control characters, or no node can start with it "
            "as SECRET_KEY_BASE. Generate a secret with `head -c 32 /dev/urandom | base64`"
        )
        if not in_file:
            raise Failed(f"nothing was changed: {problem}", ExitCode.USAGE)
        warn(problem)  # the generated file may hold any text
    if in_file and not os.access(file.parent, os.W_OK):
        raise Failed(
            f"nothing was changed, because {file} cannot be replaced: use sudo",
            ExitCode.PERMISSION_DENIED,
        )
    if not yes:
        click.confirm(
            "Every node must be restarted with the new secret afterwards. Continue?", abort=True
        )
    value = options.request(
        "POST", "/secret/rotate", body={"secret": new}, timeout_s=STREAM_TIMEOUT_S
    )
    if in_file:
        try:
            private_files.replace(file, new + "\n")
        except OSError as error:
            raise Failed(
                f"the secret was rotated, but {file} cannot be written ({error.strerror}): "
                "correct this, and run the command again before you restart the node"
            ) from None
    elif config.secret_key_base is not None and config.secret_key_base.reveal() != new:
        source = config.sources["secret_key_base"]
        warn(f"update SECRET_KEY_BASE ({source}) before the restart, or the node will not start")
    if not value["rewrapped"]:
        warn("the hub already uses this secret, which is expected only if you repeat a rotation")
    text = f"{pluralize(value['rewrapped'], 'secret is', 'secrets are')} encrypted with the new SECRET_KEY_BASE; restart every node"
    text += f" ({file} was updated)" if in_file else " with it"
    text += describe_unreadable(value)
    show(value | {"file": str(file) if in_file else None}, as_json, text)
    if value.get("signed_out") is False:
        raise Failed(
            "The secret was rotated, but some users are still signed in. "
            "Run this command again with the same file, before or after the restart.",
            ExitCode.FAILURE,
        )


@secret.command("repair", show_job=lambda job: show_repair(job.value, job.as_json))
@example("--from-file old-secret.txt")
@click.option(
    "--from-file",
    type=click.Path(path_type=Path, exists=True, dir_okay=False),
    help="A file with an earlier SECRET_KEY_BASE.",
)
@as_json
@click.pass_obj
def repair(options: Options, from_file: Path | None, as_json: bool) -> None:
    """Recover values encrypted with an earlier root secret.

    Without --from-file, only list them. Exits 1 if any remain.
    """
    body = {"secret": input_files.read_text(from_file).strip()} if from_file else {}
    value = options.request("POST", "/secret/repair", body=body)
    show_repair(value, as_json)


def show_repair(value: dict[str, Any], as_json: bool) -> None:
    """Print the result of `secret repair`. Raises Failed if values remain unreadable."""
    show(
        value,
        as_json,
        f"Re-encrypted {value['rewrapped']} value(s).{with_hub(describe_unreadable(value))}",
    )
    if value["unreadable"]:
        raise Failed("some values cannot be decrypted", ExitCode.FAILURE)


def describe_unreadable(value: dict[str, Any]) -> str:
    """Return the lines that list the values that cannot be decrypted, if there are any."""
    if not value.get("unreadable"):
        return ""
    return (
        "\nThese values are encrypted with an earlier root secret. Recover them with "
        "`hexhub secret repair --from-file FILE`, or replace them:"
    ) + "".join(f"\n  {row['name']}: {row['fix']}" for row in value["unreadable"])


COMMANDS = (secret,)
