"""`hexhub backup extract`: writes a backup's hosted releases as a package export.

Only the signing key and credentials are encrypted in a backup, so this needs no secret. A temporary
key signs the registries, from which `import static` reads dependencies, retirements and dates.
"""

from __future__ import annotations

import asyncio
import hashlib
import os
import shutil
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

import msgspec
from cryptography.hazmat.primitives.asymmetric.rsa import RSAPrivateKey

from cluster import View
from hexhub.backup import TABLES, Progress, scratch, table_check
from hexhub.backup.restored_objects import StoreObject
from hexhub.backup.restoring.restore import Backup
from hexhub.cli.common.exit_codes import ExitCode
from hexhub.cli.framework.export_report import ExportReport
from hexhub.cli.framework.node import Failed, Options
from hexhub.config import Config
from hexhub.domain.catalog import package_export
from hexhub.errors import NotFound
from hexhub.formats.crypto import signing_key
from hexhub.formats.repository import envelope
from hexhub.formats.repository.resource_path import ADVISORIES_FILE, FACTS_FILE, Resource
from hexhub.node.wiring.components import bucket_of
from hexhub.runtime.task_runner import for_each
from hexhub.schema import Release
from hexhub.storage import Spooled
from hexhub.storage.damage import Damaged
from hexhub.storage.disk.local import LocalStorage
from hexhub.storage.s3.storage import S3Storage
from hexhub.storage.spool import Spool


async def extract_packages(
    options: Options, backup: Backup, folder: Path, progress: Progress
) -> ExportReport:
    """Write `folder/repos/NAME` for each repository. Raises Failed, InvalidBackup, OSError."""
    await asyncio.to_thread(_create_empty, folder)
    with scratch.directory(folder) as staging:
        objects = staging / "objects"
        objects.mkdir()

        async def store(spooled: Spooled) -> None:
            await asyncio.to_thread(shutil.copyfile, spooled.path, objects / spooled.checksum.hex())

        await backup.unpack(staging, store, progress)
        with table_check.open_tables(staging / TABLES, backup.header) as view:
            if backup.header.tables_only:
                wanted = {checksum for row in view.scan(Release) for _, checksum in _files(row)}
                await _copy_from_storage(options.config, wanted, Spool(staging / "spool"), store)
            report, key = ExportReport(), signing_key.generate()
            for name, packages in package_export.package_names(view, None).items():
                if packages:
                    export = package_export.Export(name, True, backup.header.created_at)
                    target = staging / "repos" / name
                    listed = _place_files(view, name, objects, target, report)
                    _write_registry(view, export, listed, key, target)
        if report.repositories:  # last, so that an interrupted run leaves nothing to import
            (staging / "repos").rename(folder / "repos")
        return report


def _create_empty(folder: Path) -> None:
    folder.mkdir(mode=0o700, parents=True, exist_ok=True)
    scratch.delete_abandoned(folder)
    if any(folder.iterdir()):
        raise Failed(f"{folder} is not empty: choose a new directory", ExitCode.INVALID)


def _files(release: Release) -> Iterator[tuple[str, bytes]]:
    yield Resource("tarballs", release.package, release.version).path, release.outer_checksum
    if release.docs_checksum:
        yield Resource("docs", release.package, release.version).path, release.docs_checksum


async def _copy_from_storage(
    config: Config, checksums: set[bytes], spool: Spool, store: StoreObject
) -> None:
    """Only read the storage: a node's would replay journals, and test writes to the bucket."""
    storage: LocalStorage | S3Storage
    if config.storage_type != "local":
        storage = await S3Storage.connect(bucket_of(config))
    elif config.storage_path.is_dir():
        storage = LocalStorage(config.storage_path)
    else:
        raise Failed(
            f"this backup has only tables, and {config.storage_path} does not exist: set the "
            "storage settings of the original hub, or select a backup with objects",
            ExitCode.NOT_FOUND,
        )

    async def copy(checksum: bytes) -> None:
        with suppress(NotFound, Damaged):  # `_place_files` reports it
            await spool.copy_verified(await storage.open(checksum), checksum, store)

    try:
        await for_each(checksums, copy)
    finally:
        await storage.close()


def _place_files(
    view: View, repository: str, objects: Path, target: Path, report: ExportReport
) -> dict[str, list[str]]:
    """Return the versions whose tarballs were recovered, by package."""
    listed: dict[str, list[str]] = {}
    for kind in ("tarballs", "docs", "packages"):
        (target / kind).mkdir(parents=True)
    for release in view.scan(Release, repository):
        for path, checksum in _files(release):
            source = objects / checksum.hex()
            if not source.exists():
                report.omitted[f"repos/{repository}/{path}"] = "is missing or damaged"
                continue
            try:  # several releases can have the same file
                os.link(source, target / path)
            except OSError:
                shutil.copyfile(source, target / path)
            report.copied += 1
            if checksum == release.outer_checksum:
                listed.setdefault(release.package, []).append(release.version)
    releases = sum(map(len, listed.values()))
    report.repositories[repository] = {"packages": len(listed), "releases": releases}
    return listed


def _write_registry(
    view: View,
    export: package_export.Export,
    listed: dict[str, list[str]],
    key: RSAPrivateKey,
    target: Path,
) -> None:
    for name, versions in listed.items():
        entry = package_export.build_entry(view, export, name, versions)
        (target / "packages" / name).write_bytes(envelope.seal(entry, key))
    selection = {name: " ".join(versions) for name, versions in listed.items()}
    names, index, advisories = package_export.build_lists(view, export, selection)
    signed_index = envelope.seal(index, key)
    facts = msgspec.structs.replace(
        package_export.build_facts(view, export, listed, is_complete=True),
        versions_sha256=hashlib.sha256(signed_index).hexdigest(),
    )
    (target / "public_key").write_bytes(signing_key.public_key_pem(key))
    (target / "names").write_bytes(envelope.seal(names, key))
    (target / "versions").write_bytes(signed_index)
    (target / FACTS_FILE).write_bytes(msgspec.json.encode(facts))
    if advisories:
        (target / ADVISORIES_FILE).write_bytes(msgspec.json.encode(advisories))
