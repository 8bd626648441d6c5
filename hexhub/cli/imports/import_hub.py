"""`hexhub import hub`: a verified, resumable import from another Hex server."""

from __future__ import annotations

import asyncio
import sys
from pathlib import Path
from typing import TYPE_CHECKING

import click

from hexhub.cli.common.exit_codes import ExitCode
from hexhub.cli.framework import input_files
from hexhub.cli.framework.follow_ups import with_hub
from hexhub.cli.framework.groups import example
from hexhub.cli.framework.node import Failed, Options, as_json
from hexhub.cli.imports.importing import (
    dry_run,
    import_,
    rename_option,
    repository_option,
    user_option,
)
from hexhub.cli.imports.report import ImportReport
from hexhub.errors import Malformed

if TYPE_CHECKING:
    from hexhub.cli.imports.source_client import SourceLocation


@import_.command("hub")
@example("https://old.example.com/repo --public-key old.pem --user mara")
@click.argument("url")
@click.option(
    "--api", "api_url", metavar="URL", help="The source's API URL.", show_default="URL/api"
)
@click.option("--organization", metavar="ORG", help="The source organization.")
@click.option(
    "--key-file",
    type=click.Path(path_type=Path, exists=True, dir_okay=False, allow_dash=True),
    help="A file with an API key for the source, or - for standard input.",
)
@click.option(
    "--public-key",
    "pem_file",
    type=click.Path(path_type=Path, exists=True, dir_okay=False),
    help="The repository's public key (PEM).",
)
@click.option("--fingerprint", metavar="SHA256:…", help="The expected public key fingerprint.")
@click.option(
    "--ca-file",
    type=click.Path(path_type=Path, exists=True, dir_okay=False),
    help="CA certificates (PEM) for the source's TLS certificate.",
)
@click.option(
    "--package",
    "packages",
    multiple=True,
    metavar="NAME",
    help="Import only this package. Repeatable.",
)
@click.option("--docs/--no-docs", default=True, show_default=True, help="Import documentation too.")
@click.option("--owners/--no-owners", default=True, show_default=True, help="Import owners too.")
@repository_option
@rename_option
@user_option
@dry_run
@as_json
@click.pass_obj
def hub(
    options: Options,
    url: str,
    api_url: str | None,
    organization: str | None,
    key_file: Path | None,
    pem_file: Path | None,
    fingerprint: str | None,
    ca_file: Path | None,
    packages: tuple[str, ...],
    docs: bool,
    owners: bool,
    repository: str | None,
    rename: bool,
    user: str,
    dry_run: bool,
    as_json: bool,
) -> None:
    """Import a repository from another Hex server.

    Names, versions, checksums and retirements are verified with the key that --public-key or
    --fingerprint specifies. hex.pm's key selects its key chain instead. Owners are imported if a local account has the same username.

    Private packages of another HexHub require --organization and --key-file. A HexHub that mirrors
    an upstream serves its public packages, merged with the upstream's, at URL/repo.

    The import waits for a rate limit. Existing releases are skipped, so rerunning it resumes.
    Exit codes: 7 signature verification failed, 10 partial success.
    """
    if pem_file is None and fingerprint is None:
        raise click.UsageError("specify the key to trust with --public-key FILE or --fingerprint")
    from hexhub.cli.imports.hub import HubSource, ImportScope
    from hexhub.cli.imports.journal import Journal
    from hexhub.cli.imports.pipeline import INTERRUPTED, NO_TARGET, Pipeline
    from hexhub.cli.imports.source import SourceUnavailable
    from hexhub.cli.imports.source_client import connect_source
    from hexhub.cli.imports.target import Target
    from hexhub.cli.imports.target_check import TargetCheck
    from hexhub.config.upstream_keys import load_keys

    place = _source_location(url, api_url, organization, _key(key_file))
    pem = None if pem_file is None else input_files.read_text(pem_file).encode()
    report, target = ImportReport(), Target(options, "hexpm" if repository is None else repository)
    scope = ImportScope(packages, docs, owners, only_public=repository is None)
    journal = Journal(f"{place.tree} {place.api}")
    # Root keys in the local node's settings apply to the server that they are for.
    has_roots = not options.is_remote and options.config.upstream_root_keys_file
    keys = load_keys(options.config) if has_roots else None

    async def run() -> None:
        async with connect_source(place, ca_file, patient=True) as client:
            await client.trust(pem, fingerprint, keys)
            source = HubSource(client, scope, journal, report)
            pipeline = Pipeline(source, target, report, user=user, dry_run=dry_run)
            await pipeline.run(TargetCheck(repository is None, rename))
            await source.report_unseen(target.repository, is_renamed=rename)

    try:
        asyncio.run(run())
    except Malformed as error:
        raise Failed(f"{place.registry_url}: {error}", ExitCode.CORRUPT) from None
    except SourceUnavailable as error:
        raise Failed(str(error), ExitCode.FAILURE) from None
    if NO_TARGET in report.skipped:
        raise Failed(with_hub(report.skipped[NO_TARGET]), ExitCode.NOT_FOUND)
    if (owners and journal.owners) or (docs and journal.docs):
        report.tolerate(
            "resumed",
            "some owners and docs were read by the interrupted run: "
            "run this again if they have changed since",
        )
    if INTERRUPTED not in report.skipped:
        journal.delete()
    report.finish(as_json=as_json, dry_run=dry_run)


def _key(file: Path | None) -> str | None:
    if file is None:
        return None
    text = sys.stdin.readline() if str(file) == "-" else input_files.read_text(file)
    text = text.strip()
    if not text or not text.isascii() or not text.isprintable():
        raise Failed("the key must be one line of printable characters", ExitCode.USAGE)
    return text


def _source_location(
    url: str, api_url: str | None, organization: str | None, key: str | None
) -> SourceLocation:
    from hexhub.cli.imports.source_client import SourceLocation, validate_url

    try:
        registry_url = validate_url(url, key=key is not None)
        api = validate_url(api_url or f"{registry_url.removesuffix('/repo')}/api", key=bool(key))
    except ValueError as error:
        raise Failed(f"the URL {error}", ExitCode.USAGE) from None
    return SourceLocation(registry_url, api, organization, organization, key)
