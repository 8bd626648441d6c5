"""Builds a node's components from its configuration: storage, OIDC, images, backups."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from datetime import datetime, timedelta
from functools import partial
from pathlib import Path

import structlog

from cluster import Node, Store
from hexhub import __version__
from hexhub.backup.restoring.replacement import has_replaced_data
from hexhub.backup.schedules.base import Schedule
from hexhub.backup.schedules.bucket import BucketSchedule
from hexhub.backup.schedules.directory_archives import ArchiveSchedule
from hexhub.backup.schedules.directory_incremental import IncrementalDirectorySchedule
from hexhub.clock import SYSTEM_CLOCK, Clock
from hexhub.config import Config
from hexhub.derived import table_scans
from hexhub.derived.hosted_objects import HostedObjects
from hexhub.domain.core import objects
from hexhub.domain.operations import storage_locations, storage_migration
from hexhub.errors import CannotStart, Unavailable
from hexhub.formats.configuration.s3_url import S3Url
from hexhub.runtime.burst import Burst
from hexhub.runtime.local.backup_volume import BackupVolume
from hexhub.runtime.outbound.http_client import Client
from hexhub.services.oidc.openid import Issuers
from hexhub.services.oidc.sso_client import Provider, ProviderSettings
from hexhub.services.repositories.image_proxy import ImageProxy
from hexhub.storage import Storage
from hexhub.storage.backends import adapt, layers_of
from hexhub.storage.caches import replica_cache
from hexhub.storage.caches.hybrid import HybridStorage
from hexhub.storage.caches.memory import SmallBlobs
from hexhub.storage.caches.replica_bucket import ReplicaBucketStorage
from hexhub.storage.caches.replica_cache import ReplicaCache
from hexhub.storage.copying.backfill import Backfill, Deferral
from hexhub.storage.disk.disk_reserve import DiskReserve
from hexhub.storage.disk.local import MARKERS, LocalStorage
from hexhub.storage.member_backends import MemberBucket, MemberDisk
from hexhub.storage.peers.storage import PeerStorage
from hexhub.storage.s3.client import Bucket
from hexhub.storage.s3.diagnosis import CREDENTIAL_KEYS, ENDPOINT_KEYS
from hexhub.storage.s3.storage import ReadOnlyBucket, S3Storage
from hexhub.storage.spool import Spool
from hexhub.storage.unpacked import PackCache

JOURNALS = "arriving"
ISSUER_S = 10.0
"""Timeout for requests to an OIDC issuer."""
REGION = "set AWS_REGION; until then, S3_REDIRECT has no effect"
VERSIONS = (
    "versioning is enabled: allow s3:ListBucketVersions and s3:DeleteObjectVersion, or add a "
    "lifecycle rule that expires noncurrent versions; Object Lock retains them until it expires"
)


async def open_storage(config: Config) -> LocalStorage | S3Storage | HybridStorage:
    """Open the backend selected by STORAGE_TYPE. Raises CannotStart for a misconfigured bucket."""
    if config.storage_type == "local":
        return await _open_local(config)
    bucket = await open_bucket(config)
    if config.storage_type == "s3":
        return bucket
    local = await _open_local(config)
    hybrid = HybridStorage(bucket, local, _cache_spool(config), config.s3_cache_size)
    hybrid.has_replaced_data = partial(has_replaced_data, config.data_dir)
    await hybrid.load_cache()
    return hybrid


def _cache_spool(config: Config) -> Spool:
    return Spool(config.data_dir / "spool-cache")


async def open_bucket(config: Config, clock: Clock = SYSTEM_CLOCK) -> MemberBucket:
    """Open the bucket and test its permissions. Raises CannotStart if it is misconfigured."""
    bucket = await MemberBucket.connect(bucket_of(config), clock)
    bucket.redirects = config.s3_redirect
    bucket.probe_name += f"-{config.node_name}"
    try:
        await bucket.check()
        if not bucket.removes_for_good:
            structlog.get_logger().warning("deleted objects remain in the bucket", fix=VERSIONS)
        if bucket.connection.wrong_region:
            structlog.get_logger().warning("the bucket is in another region", fix=REGION)
    except Unavailable as error:  # start anyway, and serve local data until it recovers
        structlog.get_logger().warning("the bucket is unavailable", reason=str(error))
    except ReadOnlyBucket as error:  # a restore drill, or a write freeze
        structlog.get_logger().warning("the bucket is read-only", reason=str(error))
    except BaseException:
        await bucket.close()
        raise
    return bucket


async def _open_local(config: Config) -> LocalStorage:
    journals = config.data_dir / JOURNALS  # only one process at a time uses DATA_DIR
    folder = config.storage_path
    if config.storage_type == "hybrid" and (folder / MARKERS).exists():
        folder /= "cache"  # a cluster stores its objects here, and cache eviction would delete them
    try:
        await asyncio.to_thread(folder.mkdir, parents=True, exist_ok=True)
    except OSError as error:
        raise CannotStart(
            f"{folder} cannot be created: {error.strerror}. Set STORAGE_PATH to a writable directory"
        ) from None
    return await asyncio.to_thread(LocalStorage, folder, journals=journals)


def bucket_of(config: Config) -> Bucket:
    """Build the S3 bucket settings. Raises CannotStart if S3_BUCKET is not set."""
    if config.s3_bucket is None:
        raise CannotStart("S3_BUCKET is not set")
    return _bucket(config, config.s3_bucket, config.s3_bucket_path)


def backup_bucket_of(config: Config, url: S3Url) -> Bucket:
    """Build the settings of a backup bucket, which default to the storage's. Raises CannotStart."""
    default = _bucket(config, url.bucket, url.prefix)
    bucket = replace(
        default,
        endpoint=config.backup_s3_endpoint or default.endpoint,
        region=config.backup_s3_region or default.region,
    )
    if secret := config.backup_s3_secret_access_key:
        bucket = replace(
            bucket,
            access_key_id=config.backup_s3_access_key_id,
            secret_access_key=secret.reveal(),
            session_token=None,
        )
    if (bucket.access_key_id is None) != (bucket.secret_access_key is None):
        raise CannotStart("AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY must be set together")
    if bucket != default:  # a KMS key belongs to one server, region and account
        bucket = replace(bucket, encryption="none", kms_key=None)
    inherited: frozenset[str] = frozenset()
    if default.endpoint and not config.backup_s3_endpoint:
        inherited |= ENDPOINT_KEYS
    if default.access_key_id and not secret:
        inherited |= CREDENTIAL_KEYS
    return replace(bucket, path_style=config.backup_s3_path_style, inherited=inherited)


def _bucket(config: Config, name: str, prefix: str) -> Bucket:
    secret, token = config.aws_secret_access_key, config.aws_session_token
    sources = config.sources
    if sources["aws_session_token"] == "environment AWS_SESSION_TOKEN" and (
        sources["aws_access_key_id"] != "environment AWS_ACCESS_KEY_ID"
    ):
        token = None  # it belongs to the ambient AWS credentials, not the hub's
    endpoint = None
    if config.aws_s3_host is not None:
        port = f":{config.aws_s3_port}" if config.aws_s3_port else ""
        host = f"[{config.aws_s3_host}]" if ":" in config.aws_s3_host else config.aws_s3_host
        endpoint = f"{config.aws_s3_scheme}://{host}{port}"
    return Bucket(
        name=name,
        ca_file=config.upstream_ca_file,
        prefix=prefix,
        region=config.aws_region,
        endpoint=endpoint,
        path_style=config.aws_s3_path_style,
        access_key_id=config.aws_access_key_id,
        secret_access_key=secret.reveal() if secret else None,
        session_token=token.reveal() if token else None,
        encryption=config.s3_encryption,
        kms_key=config.s3_kms_key,
    )


async def open_member_storage(config: Config, node: Node, spool: Spool, clock: Clock) -> Storage:
    """Open the storage of a running node, with peer replication and the replica cache."""
    cache_folder = config.data_dir / replica_cache.DIRECTORY
    reserve = spool.reserve = DiskReserve(config.data_dir, node.settings.disk_reserve, clock)
    storage: Storage
    if config.storage_type != "local" and node.replica:
        bucket = await open_bucket(config, clock)
        cache = await _open_replica_cache(cache_folder, clock)
        storage = ReplicaBucketStorage(bucket, cache, _cache_spool(config), lambda: node.replica)
    else:
        if config.storage_type == "hybrid" and _cluster_uses_disks(node):
            # Moves the cache to a subdirectory; see `_open_local`.
            (config.storage_path / MARKERS).mkdir(parents=True, exist_ok=True)
        storage = adapt(await open_storage(config))
    if bucket_cache := layers_of(storage).bucket_cache:
        bucket_cache.share_reserve(reserve)
    if shared := layers_of(storage).bucket:
        shared.clock = clock  # a custom backend replaces `open_storage`, whose arguments are fixed
        shared.may_sweep = partial(_may_sweep_bucket, node)
        return storage
    directory = layers_of(storage).directory
    if directory is not None:
        directory.share_reserve(reserve)
    if not node.clustered or directory is None:
        return storage
    cache = await _open_replica_cache(cache_folder, clock)
    return member_disk(config, node, spool, directory, cache, clock)


def open_pack_cache(
    config: Config, storage: Storage, small: SmallBlobs, spool: Spool, threads: ThreadPoolExecutor
) -> PackCache:
    """Open the cache of unpacked archives, which shares the spool's volume."""
    return PackCache(storage, small, config.data_dir / "unpacked", threads, spool.reserve)


def _cluster_uses_disks(node: Node) -> bool:
    """Whether a migration or other members may depend on the objects in STORAGE_PATH."""
    cluster = node.status().cluster
    with node.store.view() as view:
        if storage_migration.current(view, cluster) is not None:
            return True
        locations = storage_locations.recorded(view, cluster)
    return len(node.voters()) > 1 and storage_locations.LOCAL in locations.values()


def member_disk(
    config: Config, node: Node, spool: Spool, local: LocalStorage, cache: ReplicaCache, clock: Clock
) -> MemberDisk:
    """Replicate a local storage between the members."""
    cache.share_reserve(local.reserve)
    return MemberDisk(
        local,
        spool,
        node.streams,
        config.node_name,
        node.members,
        cache=cache,
        hold_all=config.replica_objects == "all",
        is_cut_off=lambda: node.cut_off,
        hosted=HostedObjects(node.store).read,
        clock=clock,
    )


async def _open_replica_cache(folder: Path, clock: Clock) -> ReplicaCache:
    cache = ReplicaCache(folder, clock)
    await cache.load()
    return cache


def _may_sweep_bucket(node: Node, applied: int) -> bool:
    """Only the leader collects garbage in the shared bucket, once every voter has caught up."""
    return node.leading and all(
        member.reachable and member.applied >= applied for member in node.voters()
    )


def create_backfill(
    storage: PeerStorage | ReplicaBucketStorage, store: Store, clock: Clock, burst: Burst
) -> Backfill:
    """Create the backfill that fetches missing objects from peers or the bucket."""
    return Backfill(
        storage,
        store,
        objects.REFERENCING_TABLES,
        objects.required_checksums,
        partial(table_scans.referenced_objects, settle_s=0, of=objects.required_checksums),
        clock,
        Deferral(burst, objects.needs_prompt_copies),
    )


def open_issuers(config: Config, now: Callable[[], datetime]) -> Issuers:
    """Create the OIDC issuer client. Operators configure issuers, so private hosts are allowed."""
    client = Client(
        user_agent=f"HexHub/{__version__} (sign-in and trusted publishing)",
        time_s=ISSUER_S,
        ca_file=config.upstream_ca_file,
    )
    return Issuers(client, now)


def open_provider(config: Config, issuers: Issuers) -> Provider:
    """Create the SSO provider client. Operators configure it, so private hosts are allowed."""
    client = Client(
        user_agent=f"HexHub/{__version__} (sign-in)",
        time_s=ISSUER_S,
        ca_file=config.upstream_ca_file,
    )
    return Provider(issuers, client, provider_settings(config))


def provider_settings(config: Config) -> ProviderSettings | None:
    """Build the SSO client settings; None if SSO is not configured."""
    if config.oidc_issuer is None or config.oidc_client_id is None:
        return None
    secret = config.oidc_client_secret
    return ProviderSettings(
        issuer=config.oidc_issuer,
        client_id=config.oidc_client_id,
        client_secret=secret.reveal() if secret else None,
        name=config.oidc_name,
        scopes=tuple(dict.fromkeys(("openid", *config.oidc_scopes.split()))),
        recheck=timedelta(seconds=config.oidc_recheck),
        grace=timedelta(seconds=config.oidc_grace),
        offline_access=config.oidc_offline_access,
        prompt_consent=config.oidc_prompt_consent,
        groups_claim=config.oidc_groups_claim,
        scim_claim=config.oidc_scim_claim,
        required_group=config.oidc_required_group,
        missing_groups=config.oidc_missing_groups,
    )


def create_image_proxy(config: Config, now: Callable[[], datetime]) -> ImageProxy:
    """Build the proxy for external images in READMEs."""
    return ImageProxy(
        now,
        enabled=config.readme_pictures and not config.offline,
        user_agent=f"HexHub/{__version__} (pictures of READMEs)",
        ca_file=config.upstream_ca_file,
    )


def backup_schedule(config: Config, clock: Clock) -> Schedule | None:
    """Build the settings of scheduled backups, or None without a backup directory."""
    if config.backup_dir is None:
        return None
    passphrase = config.backup_passphrase.reveal() if config.backup_passphrase else None
    scratch = config.data_dir / "spool-backup"
    if isinstance(config.backup_dir, S3Url):
        return BucketSchedule(
            bucket=backup_bucket_of(config, config.backup_dir),
            scratch=scratch,
            clock=clock,
            every=config.backup_every,
            keep=config.backup_keep,
            passphrase=passphrase,
            is_secret_generated=config.secret_is_generated,
        )
    build: Callable[..., Schedule] = partial(IncrementalDirectorySchedule, scratch=scratch)
    if config.backup_type != "incremental":
        build = partial(ArchiveSchedule, tables_only=config.backup_type == "tables-only")
    return build(
        folder=config.backup_dir,
        check_volume=BackupVolume(config.backup_dir, config.data_dir).require_mounted,
        every=config.backup_every,
        keep=config.backup_keep,
        passphrase=passphrase,
        is_secret_generated=config.secret_is_generated,
    )
