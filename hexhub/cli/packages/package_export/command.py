"""The `package export` command."""

from __future__ import annotations

from pathlib import Path

import click

from hexhub.cli.common.exit_codes import ExitCode
from hexhub.cli.framework.groups import example
from hexhub.cli.framework.node import Failed, Options, as_json
from hexhub.cli.packages.package import package


@package.command("export")
@example("/srv/hex")
@example("/srv/hex --repository acme")
@example("hosted --lock mix.lock")
@click.argument("folder", metavar="DIR", type=click.Path(file_okay=False))
@click.option("--repository", metavar="NAME", help="Export only this repository.")
@click.option(
    "--lock",
    "locks",
    multiple=True,
    type=click.Path(path_type=Path, exists=True, dir_okay=False),
    help="Add only the hosted releases of a mix.lock, rebar.lock or manifest.toml. Repeatable.",
)
@click.option("--include-blocked", is_flag=True, help="Also export releases that rules block.")
@as_json
@click.pass_obj
def package_export(
    options: Options,
    folder: str,
    repository: str | None,
    locks: tuple[Path, ...],
    include_blocked: bool,
    as_json: bool,
) -> None:
    """Export hosted packages as signed static registries.

    Each repository is written to DIR/repos/NAME. Repeat the command to copy the changes, and to
    delete removed and blocked releases. Exit code 10: a file or a locked release was omitted.
    """
    from hexhub.cli.packages.package_export.exporter import export_packages

    if not folder or repository == "":
        raise Failed("DIR or --repository is empty: check your shell variables", ExitCode.USAGE)
    if "://" in folder:
        raise Failed(
            "DIR is a URL: export to a local directory, and then upload it", ExitCode.USAGE
        )
    report = export_packages(options, Path(folder), repository, locks, include_blocked)
    report.finish(Path(folder), as_json=as_json)


COMMANDS: tuple[click.Command, ...] = ()
