"""Commands for named upstreams: vendor repositories and hex.pm organizations."""

from __future__ import annotations

import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any, BinaryIO

import click

from hexhub.cli.common.exit_codes import ExitCode
from hexhub.cli.framework.deleting import Consent, confirmation_options
from hexhub.cli.framework.groups import CommandGroup, example
from hexhub.cli.framework.input_files import read_text
from hexhub.cli.framework.node import (
    Failed,
    Options,
    as_json,
    format_table,
    print_warnings,
    quote_segment,
    show,
)
from hexhub.cli.framework.targets import HUB_WIDE
from hexhub.errors import Malformed
from hexhub.formats.text import text_file

TEST_TIMEOUT_S = 90.0
REMOVE_TIMEOUT_S = 600.0
KEY_SIZE_MAX = 16 * 1024


@click.group("vendor", cls=CommandGroup, target=HUB_WIDE)
def upstream() -> None:
    """Mirror vendor repositories and hex.pm organizations."""


def _connection_options(command: Callable[..., None]) -> Callable[..., None]:
    file = click.Path(exists=True, dir_okay=False, path_type=Path)
    for option in reversed(
        (
            click.option("--public-key", type=file, help="A file with the upstream's public key."),
            click.option("--fingerprint", help="Download the public key with this fingerprint."),
            click.option(
                "--key-file",
                type=click.File("rb"),
                help="A file with the license or API key, or - for standard input.",
            ),
            click.option(
                "--package",
                "packages",
                multiple=True,
                help="A package of a repository that has no package list. Repeatable.",
            ),
            click.option("--skip-test", is_flag=True, help="Do not test the connection."),
            as_json,
        )
    ):
        command = option(command)
    return command


def _connection(
    *,
    public_key: Path | None,
    fingerprint: str | None,
    key_file: BinaryIO | None,
    packages: tuple[str, ...],
    skip_test: bool,
) -> dict[str, object]:
    try:
        key = text_file.decode(key_file.read(KEY_SIZE_MAX)) if key_file else None
    except Malformed as error:
        raise Failed(f"--key-file: {error}", ExitCode.USAGE) from None
    pem = read_text(public_key) if public_key else None
    if pem is not None and not pem.strip():
        raise Failed(f"--public-key: {public_key} is empty. Download the key again", ExitCode.USAGE)
    return {
        "public_key": pem,
        "fingerprint": fingerprint,
        "key": key,
        "packages": list(packages) or None,
        "skip_test": skip_test,
    }


def _request(options: Options, method: str, path: str = "", **more: Any) -> Any:
    return options.request(method, f"/upstreams{path}", **more)


def find(options: Options, name: str) -> dict[str, Any]:
    """Return an upstream. Raises Failed."""
    found: dict[str, Any] = _request(options, "GET", f"/{quote_segment(name)}")
    return found


def list_all(options: Options) -> list[dict[str, Any]]:
    """Return the named upstreams."""
    found: list[dict[str, Any]] = options.request("GET", "/upstreams")
    return found


@upstream.command("add")
@example("oban https://repo.oban.pro --org acme --fingerprint SHA256:… --key-file license.txt")
@click.argument("name")
@click.argument("url")
@click.option("--org", required=True, help="The organization that can fetch from it.")
@_connection_options
@click.pass_obj
def add(options: Options, /, name: str, url: str, org: str, as_json: bool, **given: Any) -> None:
    """Test the connection to a repository, and mirror it for an organization.

    NAME is the repository's name in mix.lock. Check that the vendor's license permits mirroring.
    """
    if not given["public_key"] and not given["fingerprint"]:
        raise Failed("specify --public-key or --fingerprint", ExitCode.USAGE)
    body = {"name": name, "url": url, "org": org} | _connection(**given)
    value = _request(options, "POST", body=body, timeout_s=TEST_TIMEOUT_S)
    setup = (
        value["hub_url"].removesuffix(f"/upstreams/{name}") + f"/setup?repository={value['org']}"
    )
    text = f"Added {name}: {value['test']['message']}.\nThe client commands are at {setup}"
    show(value, as_json, text)
    _warn_about_key(value)


@upstream.command("set")
@example("oban --key-file license.txt")
@click.argument("name")
@click.option("--url", help="A new URL. This discards the stored key.")
@click.option("--org", help="The organization that can fetch from it.")
@_connection_options
@click.pass_obj
def change(
    options: Options, /, name: str, url: str | None, org: str | None, as_json: bool, **given: Any
) -> None:
    """Replace an upstream's key, URL, public key or organization. Cached files are retained."""
    if not (url or org or any(value for key, value in given.items() if key != "skip_test")):
        raise Failed("specify what to change, such as --key-file", ExitCode.USAGE)
    body = {"url": url, "org": org} | _connection(**given)
    value = _request(options, "PUT", f"/{quote_segment(name)}", body=body, timeout_s=TEST_TIMEOUT_S)
    without_key = "" if value["has_key"] else " It has no key."
    show(value, as_json, f"Changed {name}: {value['test']['message']}.{without_key}")
    _warn_about_key(value)


def _warn_about_key(value: dict[str, Any]) -> None:
    if warning := value["test"].get("warning"):
        print_warnings({"warnings": [f"{warning}. Create one on hex.pm's dashboard"]})


@upstream.command("list")
@as_json
@click.pass_obj
def list_upstreams(options: Options, as_json: bool) -> None:
    """List the vendor repositories and hex.pm organizations."""
    value = _request(options, "GET")
    rows = [
        (row["name"], row["org"], row["url"], "yes" if row["has_key"] else "no", row["fingerprint"])
        for row in value
    ]
    show(value, as_json, format_table(rows, ("NAME", "ORGANIZATION", "URL", "KEY", "FINGERPRINT")))
    if not (rows or as_json) and sys.stderr.isatty():
        hint = "No vendor repositories. For the public upstream, run `hexhub mirror stats`."
        click.echo(options.with_hub(hint), err=True)


@upstream.command("public-key")
@click.argument("name")
@as_json
@click.pass_obj
def public_key(options: Options, name: str, as_json: bool) -> None:
    """Print an upstream's public key, for adding it to an air-gapped hub."""
    value = find(options, name)
    shown = {key: value[key] for key in ("public_key", "fingerprint")}
    show(shown, as_json, value["public_key"].rstrip())


@upstream.command("remove", show_job=lambda job: show_removal(job.value, job.as_json))
@click.argument("name")
@confirmation_options
@as_json
@click.pass_obj
def remove(options: Options, name: str, consent: Consent, as_json: bool) -> None:
    """Remove an upstream, its key, its rules and its cached files."""
    find(options, name)
    if consent.confirm(f"the upstream {name}, its deny rules and its cached files", as_json):
        value = _request(options, "DELETE", f"/{quote_segment(name)}", timeout_s=REMOVE_TIMEOUT_S)
        show_removal(value, as_json)


def show_removal(value: dict[str, Any], as_json: bool) -> None:
    show(value, as_json, f"Removed {value['name']}")


COMMANDS = (upstream,)
