"""Each common S3 mistake, made against MinIO, is reported with its cause and its setting."""

import inspect
import re
import socket
from contextlib import asynccontextmanager
from datetime import timedelta
from types import SimpleNamespace

import botocore.auth
import pytest
from botocore.exceptions import ClientError

from hexhub.backup.incremental.bucket_backend import BackupBucket
from hexhub.config import describe, load
from hexhub.errors import CannotStart, Unavailable
from hexhub.formats.configuration.s3_url import S3Url
from hexhub.node.wiring.components import backup_bucket_of, bucket_of
from hexhub.storage.s3 import diagnosis, retries
from hexhub.storage.s3.storage import S3Storage
from tests.end_to_end.support.minio import BUCKET, PASSWORD, USER, Minio
from tests.hexhub.storage.buckets import probe
from tests.ports import free_port
from tests.support.clock import ManualClock

pytestmark = pytest.mark.release

READ, WRITE, DELETE, LIST = "s3:GetObject", "s3:PutObject", "s3:DeleteObject", "s3:ListBucket"
NAMED_HOST = {"AWS_S3_HOST": "s3.test", "AWS_S3_PATH_STYLE": "false"}


@pytest.fixture(scope="module")
def servers(tmp_path_factory):
    folder = tmp_path_factory.mktemp("minio")
    plain, secure = Minio(folder / "plain"), Minio(folder / "tls", tls=True, region="eu-west-3")
    plain.start(console=True)
    try:
        secure.start()
        yield {"http": plain, "https": secure}
        secure.stop()
    finally:
        plain.stop()


@pytest.fixture(autouse=True)
def local_dns_without_retries(monkeypatch):
    """Replaces DNS, and disables retries."""
    resolve = socket.getaddrinfo

    def resolve_locally(host, *arguments, **options):
        if host not in ("127.0.0.1", "s3.test", "only-s3.test", f"{BUCKET}.s3.test"):
            raise socket.gaierror(socket.EAI_NONAME, "Name or service not known")
        return resolve("127.0.0.1", *arguments, **options)

    monkeypatch.setattr(socket, "getaddrinfo", resolve_locally)
    monkeypatch.setenv("NO_PROXY", "*")
    monkeypatch.setenv("no_proxy", "*")
    monkeypatch.setattr(retries, "TRIES", 1)


@pytest.fixture
def connect(servers, tmp_path):
    @asynccontextmanager
    async def connected(server, changes, kind=S3Storage):
        settings = {
            name: text for name, text in (servers[server].settings | changes).items() if text
        }
        storage = await kind.connect(bucket_of(load(settings, checkout=tmp_path)), ManualClock())
        try:
            yield storage
        finally:
            await storage.close()

    return connected


async def assert_reported(storage, error, cause, setting):
    """The check raises `error`. A node that keeps running reports the same in `/health`."""
    with pytest.raises(error) as raised:
        await storage.check()
    assert cause in str(raised.value)
    assert setting in str(raised.value)
    assert PASSWORD not in str(raised.value)
    if error is Unavailable:
        assert not await probe(storage)
        assert cause in storage.connection.diagnosis.cause
        assert setting in storage.connection.diagnosis.fix
    for private in (BUCKET, USER, "127.0.0.1", ".test"):
        assert private not in str(storage.connection.diagnosis)


@pytest.mark.parametrize("server", ["http", "https"])
async def test_correct_settings_have_no_diagnosis(connect, server):
    async with connect(server, {}) as storage:
        await storage.check()
        assert (await probe(storage), storage.connection.diagnosis) == (True, None)


@pytest.mark.parametrize(
    ("server", "changes", "cause", "setting"),
    [
        ("http", {"AWS_S3_SCHEME": ""}, "plain HTTP", "AWS_S3_SCHEME=http"),
        ("https", {"AWS_S3_SCHEME": "http"}, "", "AWS_S3_SCHEME=https"),
        ("http", {"AWS_S3_HOST": "typo.test"}, "cannot be resolved", "correct AWS_S3_HOST"),
        (
            "http",
            NAMED_HOST | {"AWS_S3_HOST": "only-s3.test"},
            "cannot be resolved",
            "AWS_S3_PATH_STYLE=true",
        ),
        ("http", NAMED_HOST | {"S3_BUCKET_PATH": ""}, "path-style", "AWS_S3_PATH_STYLE=true"),
        ("https", {"HEXHUB_UPSTREAM_CA_FILE": ""}, "not trusted", "HEXHUB_UPSTREAM_CA_FILE"),
        ("https", {"AWS_S3_HOST": "s3.test"}, "another host name", "AWS_S3_HOST"),
        ("https", NAMED_HOST, "another host name", "AWS_S3_PATH_STYLE=true"),
        ("http", {"S3_BUCKET": f"s3://{BUCKET}"}, "name is invalid", "S3_BUCKET"),
        ("http", {"S3_BUCKET": f"{BUCKET}/prefix"}, "name is invalid", "S3_BUCKET"),
        ("http", {"HEXHUB_S3_ENCRYPTION": "aws:kms"}, "encryption", "HEXHUB_S3_ENCRYPTION"),
    ],
)
async def test_a_nonfatal_s3_mistake_names_its_cause_and_setting(
    connect, server, changes, cause, setting
):
    async with connect(server, changes) as storage:
        await assert_reported(storage, Unavailable, cause, setting)


@pytest.mark.parametrize(
    ("server", "changes", "cause", "setting"),
    [
        ("http", NAMED_HOST, "path-style", "AWS_S3_PATH_STYLE=true"),
        ("http", {"S3_BUCKET": "typo"}, "no such bucket", "S3_BUCKET"),
        ("http", {"AWS_ACCESS_KEY_ID": "typo"}, "not known", "AWS_ACCESS_KEY_ID"),
        ("http", {"AWS_SECRET_ACCESS_KEY": "typo"}, "is wrong", "AWS_SECRET_ACCESS_KEY"),
    ],
)
async def test_a_fatal_s3_mistake_names_its_cause_and_setting(
    connect, server, changes, cause, setting
):
    async with connect(server, changes) as storage:
        await assert_reported(storage, CannotStart, cause, setting)


async def test_a_wrong_region_is_detected_and_disables_redirects(connect):
    for changes, invalid in (({}, False), ({"AWS_REGION": "us-west-2"}, True)):
        async with connect("https", changes) as storage:
            storage.redirects = True
            await storage.check()
            assert storage.connection.wrong_region == invalid
            assert (await storage.redirect(bytes(32)) is None) == invalid


async def test_a_wrong_port_is_diagnosed(connect, servers):
    async with connect("http", {"AWS_S3_PORT": str(free_port())}) as storage:
        await assert_reported(storage, Unavailable, "refused", "AWS_S3_PORT")
    async with connect("http", {"AWS_S3_PORT": str(servers["http"].console_port)}) as storage:
        await assert_reported(storage, Unavailable, "S3 API", "AWS_S3_PORT")


async def test_a_wrong_session_token_is_diagnosed(connect, servers):
    credentials = servers["http"].credentials_allowing("s3:*") | {"AWS_SESSION_TOKEN": "typo"}
    async with connect("http", credentials) as storage:
        await assert_reported(storage, Unavailable, "session token", "AWS_SESSION_TOKEN")


@pytest.mark.parametrize(
    ("lacking", "step"),
    [(WRITE, "cannot write to"), (READ, "cannot read"), (DELETE, "cannot delete"), (LIST, "lack")],
)
async def test_a_missing_permission_is_diagnosed(connect, servers, lacking, step):
    credentials = servers["http"].credentials_allowing(*{READ, WRITE, DELETE, LIST} - {lacking})
    async with connect("http", credentials) as storage:
        await assert_reported(storage, CannotStart, step, lacking)


async def test_clock_skew_is_diagnosed_until_it_is_corrected(connect, monkeypatch):
    now = botocore.auth.get_current_datetime
    async with connect("http", {}) as storage:
        monkeypatch.setattr(
            botocore.auth, "get_current_datetime", lambda: now() - timedelta(hours=1)
        )
        await assert_reported(storage, Unavailable, "clocks", "NTP")
        with pytest.raises(Unavailable):
            await storage.open(bytes(32))
        assert "clocks" in storage.connection.diagnosis.cause, "a HEAD response has no error code"
        monkeypatch.setattr(botocore.auth, "get_current_datetime", now)
        assert (await probe(storage), storage.connection.diagnosis) == (True, None)


async def test_a_probe_finds_the_cause_of_a_failed_download(connect):
    async with connect("http", {"AWS_SECRET_ACCESS_KEY": "revoked"}) as storage:
        storage._listing_due_at = float("inf")
        with pytest.raises(Unavailable):
            await storage.open(bytes(32))
        assert not await probe(storage)
        assert storage.connection.diagnosis.fix == "correct AWS_SECRET_ACCESS_KEY"


async def test_a_probe_that_times_out_between_retries_reports_the_attempt(connect, monkeypatch):
    monkeypatch.setattr(retries, "TRIES", 100)
    async with connect("http", {"AWS_S3_SCHEME": ""}) as storage:
        for seconds in (0.1, 1, 10, 60):  # until the first attempt ends before the probe does
            storage.clock.timings.s3_probe_s = seconds
            assert not await probe(storage)
            if "in time" not in storage.connection.diagnosis.cause:
                break
        assert storage.connection.last_error == "TimeoutError"
        assert storage.connection.diagnosis.fix == "set AWS_S3_SCHEME=http"


async def test_an_unresponsive_server_is_diagnosed_as_a_timeout(connect):
    with socket.create_server(("127.0.0.1", 0)) as silent:
        async with connect("http", {"AWS_S3_PORT": str(silent.getsockname()[1])}) as storage:
            storage.clock.timings.s3_probe_s = 0.1
            assert not await probe(storage)
            assert "in time" in storage.connection.diagnosis.cause


async def test_the_backup_bucket_names_its_own_settings(connect):
    async with connect("http", {"AWS_S3_SCHEME": ""}, BackupBucket) as bucket:
        with pytest.raises(Unavailable, match="use http:// in HEXHUB_BACKUP_S3_ENDPOINT"):
            await bucket.list_markers()


@pytest.mark.parametrize(
    ("changes", "fix"),
    [
        ({"AWS_S3_SCHEME": "https"}, "set AWS_S3_SCHEME=http"),
        ({"AWS_SECRET_ACCESS_KEY": "typo"}, "correct AWS_SECRET_ACCESS_KEY"),
        (
            {"HEXHUB_BACKUP_S3_ENDPOINT": "https://127.0.0.1:{port}"},
            "use http:// in HEXHUB_BACKUP_S3_ENDPOINT",
        ),
        (
            {"HEXHUB_BACKUP_S3_ACCESS_KEY_ID": USER, "HEXHUB_BACKUP_S3_SECRET_ACCESS_KEY": "typo"},
            "correct HEXHUB_BACKUP_S3_SECRET_ACCESS_KEY",
        ),
    ],
)
async def test_a_backup_names_the_setting_that_is_in_effect(servers, tmp_path, changes, fix):
    server = servers["http"]
    changes = {name: text.format(port=server.port) for name, text in changes.items()}
    config = load(server.settings | changes, checkout=tmp_path)
    bucket = await BackupBucket.connect(backup_bucket_of(config, S3Url(BUCKET, "backups")))
    try:
        with pytest.raises(Unavailable, match=fix):
            await bucket.list_markers()
    finally:
        await bucket.close()


def test_a_disabled_key_is_diagnosed_also_with_the_buckets_default_encryption(servers, tmp_path):
    bucket = bucket_of(load(servers["http"].settings, checkout=tmp_path))
    error = ClientError({"Error": {"Code": "KMS.DisabledException"}}, "GetObject")
    assert diagnosis.diagnose(error, bucket, diagnosis.STORAGE_SETTINGS).fix == "enable that key"


async def test_a_past_cause_does_not_explain_a_later_failure(connect, monkeypatch):
    now = botocore.auth.get_current_datetime
    async with connect("http", {}) as storage:
        with monkeypatch.context() as skewed:
            skewed.setattr(botocore.auth, "get_current_datetime", lambda: now() - timedelta(days=1))
            assert not await probe(storage)
        assert await probe(storage)

        async def refuse(checksum):
            raise Unavailable("the bucket belongs to another hub")

        monkeypatch.setattr(storage.guard, "before_write", refuse)
        with pytest.raises(Unavailable, match="another hub"):
            await storage.put(SimpleNamespace(checksum=bytes(32)))
        assert storage.connection.diagnosis is None


def test_every_named_setting_exists(tmp_path):
    known = {setting.name for setting in describe(load({}, checkout=tmp_path))}
    named = set(re.findall(r"\b(?:AWS|S3|HEXHUB)_[A-Z0-9_]+", inspect.getsource(diagnosis)))
    assert named - known == set()
    assert diagnosis.STORAGE_SETTINGS.keys() == diagnosis.BACKUP_SETTINGS.keys()
