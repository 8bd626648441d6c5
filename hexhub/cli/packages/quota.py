"""Commands for repository quotas."""

from __future__ import annotations

import click

from hexhub.cli.framework.groups import CommandGroup, example
from hexhub.cli.framework.node import Options, as_json, format_table, quote_segment, show
from hexhub.cli.framework.targets import HUB_WIDE
from hexhub.cli.framework.units import Size


@click.group("quota", cls=CommandGroup, target=HUB_WIDE)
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
@example("acme --bytes 10G --packages 200")
@click.argument("repository")
@click.option("--bytes", "size", type=Size(), help="Maximum total tarball size, such as 10G.")
@click.option("--packages", type=int, metavar="N", help="Maximum number of packages.")
@as_json
@click.pass_obj
def quota_set(
    options: Options, repository: str, size: int | None, packages: int | None, as_json: bool
) -> None:
    """Set a repository's quota.

    An omitted limit is removed. Existing releases are kept, even above the quota. A publish that
    would exceed the quota is rejected with HTTP 422. For hexpm, `--packages 0` is the same as
    `hexhub package public refuse`.
    """
    if size is None and packages is None:
        raise click.UsageError("specify --bytes or --packages")
    body = {"bytes": size, "packages": packages}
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
