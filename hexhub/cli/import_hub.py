"""`hexhub import hub`: a verified, resumable import from another Hex server."""

from __future__ import annotations

import asyncio
import hashlib
import sys
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import click

from hexhub.cli import input_files
from hexhub.cli.importing import (
    Importer,
    dry_run,
    import_,
    repository_option,
    retirement_reason_name,
    signed_fields,
    user_option,
)
from hexhub.cli.node import Failed, Options, as_json
from hexhub.cli.progress import Progress
from hexhub.errors import Malformed
from hexhub.formats.registry_values import RegistryRelease
from hexhub.formats.version import Version
from hexhub.schema import PUBLIC

CONCURRENCY = 4
UNVERIFIED = 7


@dataclass(frozen=True, slots=True)
class ImportScope:
    """The scope of an import. An empty `packages` selects all packages."""

    packages: tuple[str, ...]
    docs: bool
    owners: bool


@import_.command("hub")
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
    repository: str,
    user: str,
    dry_run: bool,
    as_json: bool,
) -> None:
    """Import a repository from another Hex server.

    Names, versions, checksums and retirements are verified with the key that --public-key or
    --fingerprint specifies. Owners are imported if a local account has the same username. A HexHub
    that mirrors an upstream serves its own packages, merged with the upstream's, at URL/repo.

    Existing releases are skipped, so rerunning the command resumes the import.
    Exit codes: 7 signature verification failed, 10 partial success.
    """
    if pem_file is None and fingerprint is None:
        raise click.UsageError("specify the key to trust with --public-key FILE or --fingerprint")
    place = _source_location(url, api_url, organization, _key(key_file))
    importer = Importer(options, repository, user, dry_run)
    wanted = ImportScope(packages, docs, owners)
    broken = asyncio.run(_run(importer, place, wanted, pem_file, fingerprint, ca_file))
    if broken is not None:
        importer.report.skipped["what was left"] = f"{broken}; run this again to continue"
    importer.finish(as_json)


def _key(file: Path | None) -> str | None:
    if file is None:
        return None
    text = sys.stdin.readline() if str(file) == "-" else input_files.read_text(file)
    text = text.strip()
    if not text or not text.isascii() or not text.isprintable():
        raise Failed("the key must be one line of printable characters", 2)
    return text


def _source_location(
    url: str, api_url: str | None, organization: str | None, key: str | None
) -> Any:
    from hexhub.cli.source_client import SourceLocation, validate_url

    try:
        registry_url = validate_url(url, key=key is not None)
        api = validate_url(api_url or f"{registry_url.removesuffix('/repo')}/api", key=bool(key))
    except ValueError as error:
        raise Failed(f"the URL {error}", 2) from None
    return SourceLocation(registry_url, api, organization or PUBLIC, organization, key)


async def _run(
    importer: Importer,
    place: Any,
    wanted: ImportScope,
    pem_file: Path | None,
    fingerprint: str | None,
    ca_file: Path | None,
) -> str | None:
    """Run the import. Returns the error that interrupted it, or None if it completed."""
    from hexhub.cli.source_client import SourceUnavailable, connect_source

    async with connect_source(place, ca_file) as source:
        try:
            pem = None if pem_file is None else await asyncio.to_thread(pem_file.read_bytes)
            await source.trust(pem, fingerprint)
            names = list(wanted.packages) or await source.names()
        except Malformed as error:
            raise Failed(f"{place.registry_url}: {error}", UNVERIFIED) from None
        except SourceUnavailable as error:
            raise Failed(str(error), 1) from None
        users = {row["username"] for row in await _request_node(importer, "GET", "/users")}
        transfer = Transfer(importer, source, wanted, frozenset(users))
        try:
            await transfer.import_packages(names)
        except SourceUnavailable as error:
            return str(error)
    return None


async def _request_node(importer: Importer, method: str, path: str, **more: Any) -> Any:
    return await asyncio.to_thread(importer.options.request, method, path, **more)


class Transfer:
    """Imports packages concurrently. A rejected package does not stop the others."""

    def __init__(
        self, importer: Importer, source: Any, wanted: ImportScope, users: frozenset[str]
    ) -> None:
        self._importer = importer
        self._source = source
        self._wanted = wanted
        self._users = users
        self._done = 0
        self._bar = Progress("packages")

    async def import_packages(self, names: list[str]) -> None:
        """Import the packages. Raises SourceUnavailable, or Failed if the local node fails."""
        waiting = iter(names)

        async def work() -> None:
            for name in waiting:
                try:
                    await self._package(name)
                except Malformed as error:
                    self._importer.report.skipped[name] = str(error)
                self._done += 1
                self._bar.show(self._done, len(names))

        tasks = [asyncio.create_task(work()) for _ in range(CONCURRENCY)]
        try:
            await asyncio.gather(*tasks)
        finally:
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)
            self._bar.end()

    async def _package(self, name: str) -> None:
        found = await self._source.package(name)
        if found is None:
            self._importer.report.skipped[name] = "there is no such package"
            return
        here = await self._existing_releases(name)
        owners = await self._owners(name)
        first = next((who for who, level in owners if level == "full"), None)
        came = False
        for release in sorted(found.releases, key=lambda release: _order(release.version)):
            came |= await self._release(name, release, here.get(release.version), first)
        if came or here:
            await self._import_owners(name, owners)

    async def _existing_releases(self, name: str) -> dict[str, dict[str, Any]]:
        query = {"repository": self._importer.repository, "package": name}
        rows = await _request_node(self._importer, "GET", "/import/releases", query=query)
        return {row["version"]: row for row in rows}

    async def _owners(self, name: str) -> list[tuple[str, str]]:
        """Return the package's owners who have a local account."""
        if not self._wanted.owners:
            return []
        told = await self._source.owners(name)
        if told is None:
            self._importer.report.counts["packages whose owners are not visible (give a key)"] += 1
            return []
        known = [(who, level) for who, level in told if who in self._users]
        if len(known) < len(told):
            self._importer.report.counts["owners without an account here"] += len(told) - len(known)
        return known

    async def _import_owners(self, name: str, owners: list[tuple[str, str]]) -> None:
        for who, level in sorted(owners, key=lambda owner: owner[1] != "full"):
            body = {"package": name, "username": who, "level": level}
            await asyncio.to_thread(
                self._importer.import_record, "owner", f"owner {who} of {name}", body
            )

    async def _release(
        self,
        name: str,
        release: RegistryRelease,
        here: dict[str, Any] | None,
        owner: str | None,
    ) -> bool:
        """Import a release and its documentation. Returns whether the hub now has the release."""
        importer, version = self._importer, release.version
        outer = release.outer_checksum.hex() if release.outer_checksum else None
        if here is not None and here["outer"] == outer:
            importer.report.counts["release there"] += 1
        elif not await self._tarball(name, release, outer, owner):
            return False
        if release.retired is not None and not (here and here["retired"]):
            said = {
                "package": name,
                "version": version,
                "reason": retirement_reason_name(release.retired.reason),
                "message": release.retired.message,
            }
            await asyncio.to_thread(
                importer.import_record, "retirement", f"retirement of {name} {version}", said
            )
        if self._wanted.docs and not (here and here["docs"]):
            await self._documentation(name, version)
        return True

    async def _tarball(
        self, name: str, release: RegistryRelease, outer: str | None, owner: str | None
    ) -> bool:
        file = f"{name}-{release.version}.tar"
        body = await self._source.tarball(name, release.version)
        problem = _problem(body, outer)
        if body is None or problem:
            self._importer.report.skipped[file] = problem
            return False
        more = signed_fields(name, release)
        if (source := self._source.place.repository) != "hexpm":
            # A rebar3 tarball does not state which dependencies are private; the registry does.
            private = [
                each.package for each in release.dependencies if each.repository in (None, source)
            ]
            more["private_dependencies"] = " ".join(private)
        if owner is not None:
            more["user"] = owner
        return await asyncio.to_thread(self._importer.import_file, "release", file, body, **more)

    async def _documentation(self, name: str, version: str) -> None:
        body = await self._source.docs(name, version)
        if body is not None:
            await asyncio.to_thread(
                self._importer.import_file,
                "docs",
                f"{name}-{version}.tar.gz",
                body,
                package=name,
                version=version,
            )


def _problem(body: bytes | None, outer: str | None) -> str:
    if body is None:
        return "the registry lists it, but the server does not have it"
    if outer is not None and hashlib.sha256(body).hexdigest() != outer:
        return "the checksum does not match the source registry"
    return ""


def _order(version: str) -> tuple[bool, Any]:
    with suppress(Malformed):
        return False, Version.parse(version)
    return True, version
