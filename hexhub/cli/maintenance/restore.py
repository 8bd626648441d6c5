"""The steps of `hexhub backup restore`: check the backup and the node, then write the data."""

from __future__ import annotations

import asyncio
import shutil
from collections.abc import Callable
from contextlib import AbstractContextManager, suppress
from dataclasses import dataclass, field, replace
from pathlib import Path

import click

from cluster import DataInUse
from hexhub.backup import Header, InvalidBackup, Progress
from hexhub.backup.archive import read
from hexhub.backup.restoring import access, references, replacement, restore
from hexhub.cli.common import node_files
from hexhub.cli.common.exit_codes import ExitCode
from hexhub.cli.common.failures import Failed
from hexhub.cli.common.local_node import LocalNode, warn
from hexhub.cli.diagnostics.checks_local import DISK_BAD
from hexhub.config import DEFAULT, SETTINGS_FILE, Config, declared, service_paths
from hexhub.errors import HubError, Unavailable
from hexhub.formats.configuration.strictness import ANONYMOUS_READ, BACKUP_KEEP
from hexhub.formats.text import byte_counts
from hexhub.runtime.local.mounts import mount_point
from hexhub.storage.backends import Layers, adapt, backend_of, layers_of
from hexhub.storage.disk.local import find_missing

WITHOUT_SECRET = "If it is lost, `hexhub backup extract` recovers the packages for a new hub"


@dataclass
class Restore:
    """One run of the command. `inputs` are the local files that its arguments name."""

    node: LocalNode
    passphrase: str | None
    inputs: list[Path]
    dry_run: bool
    replace: bool
    progress: Callable[[str], AbstractContextManager[Progress]]
    replaced: Path | None = None
    """The directory to which the node's previous data was moved."""
    shortfall: references.Shortfall = field(default_factory=references.Shortfall)
    """The objects of a tables-only backup that the storage lacks."""

    async def run(self, backup: restore.Backup) -> read.Summary:
        """Restore the backup. Raises InvalidBackup, Failed and the errors of `restore.restore`."""
        summary = await self._run(backup)
        if backup.header.tables_only and not self.shortfall.error:
            summary = replace(summary, missing=())  # the storage may have them again
        return replace(summary, missing=tuple(sorted({*summary.missing, *self.shortfall.hosted})))

    async def _run(self, backup: restore.Backup) -> read.Summary:
        from hexhub.node.wiring import keyring

        # Scripts for earlier releases export DATA_DIR, and may configure the service afterwards.
        # They do not use --replace. Without a unit, the shell's settings may be a container's.
        strict = not self.node.explicit or (self.replace and service_paths.UNIT.exists())
        self.node.confirm_offline_change(strict=strict)
        config = self.node.config
        carried = self._decrypt_root_secret(backup)
        replaces_secret = self.replace and carried is not None and _has_own_secret_file(config)
        given = None if replaces_secret else keyring.existing_root_secret(config)
        old = carried or given
        if old is None:
            raise InvalidBackup(
                "this backup has no secrets: set the SECRET_KEY_BASE of the original hub. "
                + WITHOUT_SECRET
            )
        read.verify_root_secret(backup.header, old)
        if not self.replace:
            restore.check_empty(config.data_dir)
        # A file's checksums come last. Blobs are verified as they arrive, which saves a download.
        if self.dry_run or self.replace or isinstance(backup, restore.FileBackup):
            if self.replace and not self.dry_run:
                _require_stopped(self.node)
            checked = await self._verify(backup)
            if self.replace:
                _warn_about_second_mirror(config, checked)
            if self.dry_run:
                return checked
            if self.replace:
                await _check_destination(config, checked)
        folders = [config.data_dir]
        inside = config.storage_path.resolve().is_relative_to(config.data_dir.resolve())
        if config.storage_type != "s3" and not inside:
            folders.append(config.storage_path)
        with node_files.writing(self.node, *folders):
            config.data_dir.mkdir(parents=True, exist_ok=True, mode=0o700)
            if self.replace:
                self._set_aside(backup.header, keeps_secret=not replaces_secret)
            restore.begin(config.data_dir)
            if given is None:
                keyring.save_root_secret(config, old)
            return await self._write(backup, old, given or old)

    async def has_objects(self, archive: Path) -> bool:
        """Whether a tables-only archive is intact, and the storage has all of its objects."""
        with suppress(InvalidBackup), references.temporary() as referenced:
            await restore.FileBackup(archive).verify(lambda size: None, referenced.collect)
            found = await _check_storage(self.node.config, referenced, report=lambda each: None)
            return not (found.hosted or found.mirrored or found.error)
        return False

    async def _verify(self, backup: restore.Backup) -> read.Summary:
        """Verify the backup, and list the objects that the restore cannot provide."""
        if isinstance(backup, restore.FileBackup) and backup.header.tables_only:
            with references.temporary() as referenced:
                with self.progress("verified") as step:
                    checked = await backup.verify(step, referenced.collect)
                self.shortfall = await _check_storage(self.node.config, referenced)
            _warn_about_shortfall(self.node.config, self.shortfall)
            return checked
        with self.progress("verified") as step:
            checked = await backup.verify(step)
        if self.replace and not self.dry_run:  # otherwise, the final summary is early enough
            for checksum in checked.missing:
                warn(f"missing from the backup: {checked.labels.get(checksum, checksum)}")
        return checked

    def _decrypt_root_secret(self, backup: restore.Backup) -> bytes | None:
        """None if the node's own secret applies. Another voter may have had another passphrase."""
        from hexhub.node.wiring import keyring

        try:
            return read.decrypt_root_secret(backup.header, backup.secret, self.passphrase)
        except InvalidBackup as error:
            own = keyring.existing_root_secret(self.node.config)
            if own is None or not _opens(backup.header, own):
                advice = "Alternatively, set the SECRET_KEY_BASE of the original hub"
                raise InvalidBackup(f"{error}. {advice}. {WITHOUT_SECRET}") from None
            if self.passphrase is not None:
                warn(f"{error}; using this node's root secret, which matches the backup")
            return None

    def _set_aside(self, header: Header, *, keeps_secret: bool) -> None:
        config = self.node.config
        storage, secret = config.storage_path, config.secret_file
        retained = [*self.inputs, *config.files, config.data_dir / SETTINGS_FILE]
        for name in declared():
            value = getattr(config, name)
            if isinstance(value, Path) and config.sources[name] != DEFAULT:
                retained.append(value)
        if header.tables_only or mount_point(storage) != mount_point(config.data_dir):
            retained.append(storage)
        retained += [secret] if keeps_secret else []
        self.replaced = replacement.set_aside(config.data_dir, retained)
        if self.replaced is None:
            return
        if keeps_secret and _has_own_secret_file(config) and secret.exists():
            shutil.copy(secret, self.replaced)  # the previous tables are useless without it
        click.echo(f"hexhub: moved the previous data to {self.replaced}", err=True)

    async def _write(self, backup: restore.Backup, old: bytes, root: bytes) -> read.Summary:
        from hexhub.node.wiring import components, storage_ownership

        config = self.node.config
        storage = adapt(await components.open_storage(config))
        try:
            if layers_of(storage) == Layers():  # the settings do not locate a custom backend
                with suppress(HubError, OSError):
                    absent = await backend_of(storage).missing(
                        map(bytes.fromhex, self.shortfall.hosted)
                    )
                    self.shortfall.hosted = {each.hex() for each in absent}
            target = restore.Target(
                data_dir=config.data_dir,
                node=config.node_name,
                storage=storage,
                root=root,
                shared_storage=not storage_ownership.is_private(config),
                has_replaced_data=replacement.has_replaced_data(config.data_dir),
            )
            with self.progress("restored") as step:
                return await restore.restore(backup, old, target, step)
        finally:
            await storage.close()


def _opens(header: Header, root: bytes) -> bool:
    try:
        read.verify_root_secret(header, root)
    except InvalidBackup:
        return False
    return True


def _warn_about_missing(reference: references.Reference) -> None:
    warn(f"missing from the storage: {reference.label} ({reference.checksum.hex()})")


async def _check_storage(
    config: Config,
    referenced: references.References,
    report: Callable[[references.Reference], None] = _warn_about_missing,
) -> references.Shortfall:
    """Only read the storage: opening it would modify the files of the previous hub."""
    from hexhub.node.wiring import components
    from hexhub.storage.s3.storage import S3Storage

    if config.storage_type == "local":
        return await referenced.check(
            lambda batch: asyncio.to_thread(find_missing, config.storage_path, batch), report
        )
    try:
        bucket = await S3Storage.connect(components.bucket_of(config))
    except HubError as error:
        return references.Shortfall(error=str(error))
    try:
        return await referenced.check(bucket.missing, report)
    finally:
        await bucket.close()


def _warn_about_shortfall(config: Config, shortfall: references.Shortfall) -> None:
    from hexhub.node.wiring.storage_attachment import describe_location

    location = describe_location(config)
    if shortfall.hosted:
        warn(
            "this backup contains only tables, and the objects above are missing from the "
            f"configured storage, {location}. Their downloads will fail. Start the node with the "
            "storage settings from the time of the backup, or restore a backup that contains them"
        )
    if shortfall.mirrored:
        warn(
            f"cached mirror files that {location} lacks: {shortfall.mirrored}. To download them "
            "again, start the node and run `hexhub storage verify --repair`"
        )
    if shortfall.error:
        warn(
            f"this backup contains only tables, and its objects in {location} could not be checked "
            f"({shortfall.error}): run `hexhub storage verify` before the takeover"
        )


def _warn_about_second_mirror(config: Config, backup: read.Summary) -> None:
    """`_set_aside` moves a storage directory inside DATA_DIR, unless the backup relies on it."""
    is_moved = _has_default_storage(config) and not backup.header.tables_only
    if backup.fill_bytes and is_moved and config.storage_path.exists():
        warn(
            f"the complete mirror ({byte_counts.size(backup.fill_bytes)}) will need its space twice: "
            "the previous files are retained, and the node downloads them again. Delete "
            f"{config.data_dir / replacement.PREFIX}* once you have checked the restored hub"
        )


def _has_default_storage(config: Config) -> bool:
    return (
        config.storage_type == "local"
        and config.sources["storage_path"] == DEFAULT
        and mount_point(config.storage_path) == mount_point(config.data_dir)
    )


async def _check_destination(config: Config, backup: read.Summary) -> None:
    """Fail while the previous data is still in place, if the backup could not be written."""
    from hexhub.node.wiring import components
    from hexhub.storage.s3.storage import ReadOnlyBucket, S3Storage

    if config.storage_type != "local":
        bucket = await S3Storage.connect(components.bucket_of(config))
        try:
            await bucket.check()
        except (Unavailable, ReadOnlyBucket):
            if not backup.header.tables_only:
                raise
        finally:
            await bucket.close()
    # Any other storage stays in place, and may already have the objects.
    writes_everything = backup.header.tables_only or _has_default_storage(config)
    needed = backup.size if writes_everything else min(backup.size, DISK_BAD)
    if config.data_dir.exists():
        free = shutil.disk_usage(config.data_dir).free
        if free < needed:
            raise Failed(
                f"nothing was changed: the backup needs at least {needed} bytes beside the existing "
                f"data, but {config.data_dir} has {free} free. Free up space, or move the "
                "existing data to another disk"
            )


def _has_own_secret_file(config: Config) -> bool:
    """Whether the root secret is a generated file that no other node shares."""
    return config.secret_key_base is None and config.secret_file.parent == config.data_dir


def _require_stopped(node: LocalNode) -> None:
    advice = "run `systemctl stop hexhub`" if node.service else "stop it"
    if node.running is not None:
        raise Failed(f"{node} is running: {advice}, then repeat this command", ExitCode.INVALID)
    try:
        replacement.check_stopped(node.data_dir)
    except DataInUse as error:
        raise Failed(f"{error}: {advice}, then repeat this command", ExitCode.INVALID) from None


def warn_about_access(node: LocalNode, header: Header) -> list[str]:
    """Warn about each access setting that is more open than at backup time, and list them."""
    from hexhub.node.reloading import access_settings_of

    config = node.own_config if node.service else node.config
    if header.access is None:
        warn(
            f"a backup from {header.version} does not record access settings: review ANONYMOUS_READ "
            "and REGISTRATION with `hexhub config show` before you start the node"
        )
        return []
    now = access.describe(access_settings_of(config), config.oidc_required_group)
    if config.backup_dir is not None:
        now[BACKUP_KEEP] = str(config.backup_keep)
    names = access.find_more_open(header.access, now)
    if ANONYMOUS_READ in names and config.sources["anonymous_read"] == DEFAULT:
        names.remove(ANONYMOUS_READ)
        retained = f"{ANONYMOUS_READ} remains {header.access[ANONYMOUS_READ]}, as at backup time"
        click.echo(f"note: {retained}, until you set it", err=True)
    for name in names:
        effect = "retains fewer backups" if name == BACKUP_KEEP else "allows more"
        warn(
            f"{name} is {now[name] or 'unset'}, which {effect} than {header.access[name]} at "
            "backup time: correct it before you start the node, unless this is intended"
        )
    return names
