"""Commands for repository quotas."""

from __future__ import annotations

import re

import click

from hexhub.cli.framework.groups import CommandGroup
from hexhub.cli.framework.node import Options, as_json, format_table, quote_segment, show

UNITS = {"": 1, "K": 1 << 10, "M": 1 << 20, "G": 1 << 30, "T": 1 << 40}


def _size(text: str | None) -> int | None:
    if text is None:
        return None
    match = re.fullmatch(r"(\d{1,15})([KMGT]?)", text.upper().removesuffix("B").removesuffix("I"))
    if match is None:
        raise click.BadParameter(f"{text!r} is not a size such as 10G", param_hint="--bytes")
    return int(match[1]) * UNITS[match[2]]


@click.group("quota", cls=CommandGroup)
def quota() -> None:
    """Manage repository quotas.

    REPOSITORY is hexpm or an organization. Repositories are unlimited by default.
    """


@quota.command("list")
@as_json
@click.pass_obj
def quota_list(options: Options, as_json: bool) -> None:
    """List quotas and current usage."""
    value = options.request("GET", "/quotas")
    rows = [
        (
            row["repository"],
            f"{row['used_bytes']} of {_bound(row['bytes'])}",
            f"{row['used_packages']} of {_bound(row['packages'])}",
        )
        for row in value
    ]
    text = format_table(rows, ("REPOSITORY", "BYTES", "PACKAGES")) if rows else "no quotas"
    show(value, as_json, text)


def _bound(value: int | None) -> str:
    return "unlimited" if value is None else str(value)


@quota.command("set")
@click.argument("repository")
@click.option(
    "--bytes",
    "size",
    metavar="SIZE",
    help="Maximum total tarball size, such as 10G. Units: K, M, G, T.",
)
@click.option("--packages", type=int, metavar="N", help="Maximum number of packages.")
@as_json
@click.pass_obj
def quota_set(
    options: Options, repository: str, size: str | None, packages: int | None, as_json: bool
) -> None:
    """Set a repository's quota.

    An omitted limit is removed. Existing releases are kept, even above the quota. A publish that
    would exceed the quota is rejected with HTTP 422.
    """
    if size is None and packages is None:
        raise click.UsageError("specify --bytes or --packages")
    body = {"bytes": _size(size), "packages": packages}
    value = options.request("PUT", f"/quotas/{quote_segment(repository)}", body=body)
    text = (
        f"{repository}: {value['used_bytes']} of {_bound(value['bytes'])} bytes, "
        f"{value['used_packages']} of {_bound(value['packages'])} packages"
    )
    show(value, as_json, text)


@quota.command("remove")
@click.argument("repository")
@as_json
@click.pass_obj
def quota_remove(options: Options, repository: str, as_json: bool) -> None:
    """Remove a repository's quota."""
    value = options.request("DELETE", f"/quotas/{quote_segment(repository)}")
    show(value, as_json, f"{repository} has no quota")


COMMANDS = (quota,)
