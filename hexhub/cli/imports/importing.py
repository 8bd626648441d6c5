"""The `import` group, and its commands for a static registry and a Phoenix HexHub backup."""

from __future__ import annotations

import asyncio
from pathlib import Path

import click

from hexhub.cli.common.exit_codes import ExitCode
from hexhub.cli.common.tar_files import READ_ERRORS, open_tar
from hexhub.cli.framework.groups import CommandGroup, example
from hexhub.cli.framework.node import Failed, Options, as_json
from hexhub.cli.framework.targets import HUB_WIDE
from hexhub.cli.imports.report import ImportReport


@click.group("import", cls=CommandGroup, target=HUB_WIDE)
def import_() -> None:
    """Import packages from another registry or a backup.

    Tarballs are imported unchanged, and the result is compared with the source. Rerun an import to
    resume or repair it. Exit code 10: items were skipped, differ, or could not be verified.
    """


repository_option = click.option(
    "--repository",
    help="The repository to import into. Required for a private source.  [default: hexpm]",
)
user_option = click.option(
    "--user", required=True, help="The publisher for packages without a local owner."
)
rename_option = click.option(
    "--rename", is_flag=True, help="Confirm that --repository differs from the source's repository."
)
dry_run = click.option("--dry-run", is_flag=True, help="Validate without importing.")


@import_.command("static")
@example("./registry --repository acme --user mara")
@click.argument("folder", type=click.Path(path_type=Path, exists=True, file_okay=False))
@click.option(
    "--repository",
    help="The repository to import into. Required unless the registry is signed for hexpm.",
)
@rename_option
@user_option
@dry_run
@as_json
@click.pass_obj
def static(
    options: Options,
    folder: Path,
    repository: str | None,
    rename: bool,
    user: str,
    dry_run: bool,
    as_json: bool,
) -> None:
    """Import a static registry built by `mix hex.registry build`.

    FOLDER contains tarballs/, packages/ and public_key. For a package export, it is DIR/repos/NAME.
    """
    from hexhub.cli.imports.facts import FactsImport
    from hexhub.cli.imports.pipeline import Pipeline
    from hexhub.cli.imports.static import default_repository, open_static
    from hexhub.cli.imports.target import Target
    from hexhub.cli.imports.target_check import TargetCheck

    report = ImportReport()
    source = open_static(folder, report)
    check = TargetCheck(repository is None, rename)
    repository = default_repository(source) if repository is None else repository
    target = Target(options, repository)
    facts = FactsImport(folder, target, report, dry_run=dry_run)
    pipeline = Pipeline(source, target, report, user=user, dry_run=dry_run, facts=facts)
    asyncio.run(pipeline.run(check))
    report.finish(as_json=as_json, dry_run=dry_run)


@import_.command("phoenix")
@example("backup.tar --user mara --dry-run")
@click.argument("file", type=click.Path(path_type=Path, exists=True, dir_okay=False))
@repository_option
@user_option
@dry_run
@as_json
@click.pass_obj
def phoenix(
    options: Options, file: Path, repository: str | None, user: str, dry_run: bool, as_json: bool
) -> None:
    """Import users, owners, releases and docs from a Phoenix HexHub backup.

    Passwords are not imported. Create a reset link for each user with `hexhub user password NAME`.
    """
    from hexhub.cli.imports.phoenix import PhoenixBackup
    from hexhub.cli.imports.pipeline import Pipeline
    from hexhub.cli.imports.target import Target
    from hexhub.cli.imports.target_check import TargetCheck

    report, target = ImportReport(), Target(options, "hexpm" if repository is None else repository)
    try:
        with open_tar(file) as archive:
            source = PhoenixBackup(archive, report)
            if repository is None:
                source.require_public()
            elif repository == "hexpm":
                source.warn_about_private_packages(report)
            pipeline = Pipeline(source, target, report, user=user, dry_run=dry_run)
            asyncio.run(pipeline.run(TargetCheck(repository is None)))
    except READ_ERRORS as error:
        raise Failed(f"{file} cannot be read: {error}", ExitCode.CORRUPT) from None
    report.finish(as_json=as_json, dry_run=dry_run)


COMMANDS = (import_,)
