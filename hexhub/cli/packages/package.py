"""Commands for hosted packages, upstream name conflicts and name reservations."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

import click

from hexhub.cli.common.exit_codes import ExitCode
from hexhub.cli.framework.follow_ups import with_hub
from hexhub.cli.framework.groups import CommandGroup, example
from hexhub.cli.framework.node import Failed, Options, as_json, format_table, quote_segment, show
from hexhub.cli.framework.targets import HUB_WIDE
from hexhub.formats.text.times import format_time
from hexhub.monitoring.findings.packages import SERVE_AGAIN

STATES = {
    "hosted": "hosted",
    "withheld": "deleted; the upstream package is withheld",
    "served": "deleted; the upstream package is served",
}
SERVED = {"own": "this hub's", "upstream": "the upstream"}


@click.group("package", cls=CommandGroup, target=HUB_WIDE)
def package() -> None:
    """Manage packages, approvals and reserved names."""


def _split(name: str) -> tuple[str, str]:
    repository, _, package_name = name.partition("/")
    if not (repository and package_name):
        raise Failed("include the repository: hexpm/NAME or ORGANIZATION/NAME", ExitCode.USAGE)
    return repository, package_name


@package.command("public")
@example("allow oak")
@example("allow")
@click.argument("choice", type=click.Choice(("allow", "refuse")), required=False)
@click.argument("name", required=False)
@as_json
@click.pass_obj
def package_public(options: Options, choice: str | None, name: str | None, as_json: bool) -> None:
    """Allow or refuse new public packages, or show the choice.

    A package that is published without an organization is public. New ones are refused by default.
    With NAME, allow only that package, or remove its exception. Existing public packages receive
    releases either way, and the mirror is unaffected.
    """
    body = {"allowed": choice == "allow"}
    if name is not None:
        name = name.removeprefix("hexpm/")
        value = options.request("PUT", f"/public-packages/{quote_segment(name)}", body=body)
        state = "allowed" if value["allowed"] else "refused"
        show(value, as_json, f"a new public package named {name} is {state}")
        return
    changed = options.request("PUT", "/public-packages", body=body) if choice else {}
    value = options.request("GET", "/public-packages") | changed
    text = f"new public packages are {'allowed' if value['allowed'] else 'refused'}"
    if not value["allowed"] and value.get("names"):  # a 0.12.0 node has no names
        text += f", except: {', '.join(value['names'])}"
    show(value, as_json, text)


@package.command("allow")
@example("acme/jason")
@example("hexpm/plug --wins own")
@click.argument("name", metavar="REPOSITORY/NAME")
@click.option(
    "--wins",
    type=click.Choice(("own", "upstream")),
    help="Which package the public repository serves. Default: `own` for hexpm; for an "
    "organization, whichever leaves public URLs unchanged.",
)
@as_json
@click.pass_obj
def package_allow(options: Options, name: str, wins: str | None, as_json: bool) -> None:
    """Allow publishing a name that also exists upstream."""
    repository, package_name = _split(name)
    body = {"repository": repository, "name": package_name} | ({"wins": wins} if wins else {})
    value = options.request("POST", "/names/allowed", body=body)
    text = f"{name} may be published; {SERVED[value['wins']]} package takes precedence"
    if value["wins"] == "upstream" and repository != "hexpm":
        text += f" at public URLs, and {repository} serves its own"
    for other in value.get("overridden_by", ()):
        text += (
            f"\nwarning: the exception for {other}/{package_name} keeps the upstream package served"
        )
    show(value, as_json, text + withheld_warning(value))


def withheld_warning(value: Mapping[str, Any]) -> str:
    """Name the cached packages that a change withholds."""
    names = ", ".join(value.get("withholds", ()))
    return names and (
        f"\nwarning: this withholds cached upstream packages, and builds that use them fail: {names}"
        f"\nto serve one again: {with_hub(SERVE_AGAIN)}"
    )


@package.command("disallow")
@click.argument("name", metavar="REPOSITORY/NAME")
@as_json
@click.pass_obj
def package_disallow(options: Options, name: str, as_json: bool) -> None:
    """Revoke an exception created by `package allow`."""
    repository, package_name = _split(name)
    value = options.request(
        "DELETE", f"/names/allowed/{quote_segment(repository)}/{quote_segment(package_name)}"
    )
    show(value, as_json, f"{name} is no longer allowed" + withheld_warning(value))


@package.command("allowed")
@as_json
@click.pass_obj
def package_allowed(options: Options, as_json: bool) -> None:
    """List names that are allowed despite an upstream conflict."""
    value = options.request("GET", "/names/allowed")
    rows = [(f"{row['repository']}/{row['name']}", row["wins"]) for row in value]
    show(value, as_json, format_table(rows, ("NAME", "PRECEDENCE")))


@package.command("clashes")
@as_json
@click.pass_obj
def package_clashes(options: Options, as_json: bool) -> None:
    """List hosted packages whose names exist upstream or are not checked yet."""
    value = options.request("GET", "/names/clashes")
    rows = [(f"{row['repository']}/{row['name']}", row["clash"], _state(row)) for row in value]
    show(value, as_json, format_table(rows, ("NAME", "UPSTREAM", "STATE")))


def _state(conflict: Mapping[str, str]) -> str:
    state = conflict.get("state", "hosted")
    yields = state == "hosted" and conflict.get("source") == "upstream"
    return "hosted; the upstream package is served" if yields else STATES[state]


@package.command("reserve")
@example("'acme_*'")
@click.argument("pattern")
@as_json
@click.pass_obj
def package_reserve(options: Options, pattern: str, as_json: bool) -> None:
    """Reserve a name pattern, so that it is never fetched from the upstream."""
    value = options.request("POST", "/names/reserved", body={"pattern": pattern})
    show(value, as_json, f"{pattern} is reserved" + withheld_warning(value))


@package.command("release")
@example("'acme_*'")
@click.argument("pattern")
@as_json
@click.pass_obj
def package_release(options: Options, pattern: str, as_json: bool) -> None:
    """Remove a name reservation."""
    value = options.request("DELETE", f"/names/reserved/{quote_segment(pattern)}")
    show(value, as_json, f"{pattern} is no longer reserved")


@package.command("reserved")
@as_json
@click.pass_obj
def package_reserved(options: Options, as_json: bool) -> None:
    """List the reserved patterns."""
    value = options.request("GET", "/names/reserved")
    show(value, as_json, "\n".join(row["pattern"] for row in value) or "no names are reserved")


SHOWN_VERSIONS = 3


@package.command("list")
@click.argument("repository", required=False)
@as_json
@click.pass_obj
def list_packages(options: Options, repository: str | None, as_json: bool) -> None:
    """List hosted packages.

    REPOSITORY is hexpm or an organization. For cached upstream packages, use `hexhub mirror list`.
    """
    query = {"repository": repository} if repository else {}
    value = options.request("GET", "/packages", query=query, timeout_s=600.0)
    rows = [
        (
            f"{row['repository']}/{row['name']}",
            _versions(row["versions"]),
            " ".join(row["owners"]) or row["repository"],
            _downloads(row),
        )
        for row in value
    ]
    text = (
        format_table(rows, ("PACKAGE", "VERSIONS", "OWNERS", "DOWNLOADS"))
        if rows
        else "no packages"
    )
    show(value, as_json, text)


@package.command("show")
@click.argument("name", metavar="REPOSITORY/NAME")
@as_json
@click.pass_obj
def show_package(options: Options, name: str, as_json: bool) -> None:
    """Show a hosted package's visibility, versions, owners and downloads.

    For a cached upstream package, use `hexhub mirror show`.
    """
    repository, package_name = map(quote_segment, _split(name))
    value = options.request("GET", f"/repos/{repository}/packages/{package_name}")
    rows = [
        ("Visibility:", "public" if value["repository"] == "hexpm" else "private"),
        ("Versions:", " ".join(value["versions"])),
        ("Owners:", " ".join(value["owners"]) or value["repository"]),
        ("Downloads:", _downloads(value)),
        ("Updated:", format_time(value["updated_at"])),
    ]
    show(value, as_json, format_table(rows, ("Package:", f"{value['repository']}/{value['name']}")))


def _downloads(row: Mapping[str, int]) -> str:
    return str(row["downloads"] + row["downloads_today"])


def _versions(versions: list[str]) -> str:
    more = len(versions) - SHOWN_VERSIONS
    return " ".join(versions[:SHOWN_VERSIONS]) + (f" and {more} more" if more > 0 else "")


COMMANDS = (package,)
