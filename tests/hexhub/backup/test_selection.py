"""Backup settings, times and retention."""

from datetime import UTC, datetime, timedelta

import pytest

from hexhub import config
from hexhub.backup import catalog
from hexhub.backup.incremental.prune import select_retained
from hexhub.clock import Clock
from hexhub.errors import CannotStart
from hexhub.node.wiring.components import backup_schedule

NOON = datetime(2026, 1, 31, 12, tzinfo=UTC)


@pytest.mark.parametrize(
    "text",
    [
        "2026-01-31T12:00:00Z",
        "2026-01-31 12:00",
        " 2026-01-31t12:00z ",
        "2026-01-31 12:00 UTC",
        "20260131T120000Z",
        "2026-01-31T17:30+05:30",
        "2026-01-31 04:00:00 -0800",
    ],
)
def test_equivalent_time_formats_parse_to_the_same_instant(text):
    assert catalog.parse_time(text) == NOON


@pytest.mark.parametrize(
    "text",
    [
        "",
        "2026-01-31",
        "2026-01-31+01:00",
        "yesterday",
        "2026-02-30T12:00",
        "2026-01-31 12:00 CET",
        "0001-01-01T00:00+01:00",
    ],
)
def test_ambiguous_and_invalid_times_are_refused(text):
    with pytest.raises(ValueError, match="date and time"):
        catalog.parse_time(text)


def entry(complete=True, **age):
    return catalog.Entry(NOON - timedelta(**age), complete, "")


def test_a_five_minute_schedule_retains_a_day_of_backups_and_a_week_of_daily_ones():
    entries = [entry(minutes=5 * number) for number in range(288 * 10)]
    daily = {entry(days=day, hours=12, minutes=5) for day in range(6)}
    assert select_retained(sorted(entries), NOON, 7) == {*entries[:288], *daily}


def test_incomplete_and_future_backups_displace_no_complete_one():
    old = {entry(days=100), entry(days=101)}
    others = [*(entry(False, days=day) for day in range(9)), entry(days=-50), entry(days=-51)]
    assert old < select_retained([*old, *others], NOON, 2)


def test_the_backup_bucket_defaults_to_the_storage_settings(tmp_path):
    settings = {
        "HEXHUB_BACKUP_DIR": "S3://copies/a//b/",
        "HEXHUB_BACKUP_EVERY": "5m",
        "AWS_S3_HOST": "127.0.0.1",
        "AWS_ACCESS_KEY_ID": "storage",
        "AWS_SECRET_ACCESS_KEY": "secret",
        "AWS_SESSION_TOKEN": "token",
        "HEXHUB_S3_ENCRYPTION": "aws:kms",
        "HEXHUB_S3_KMS_KEY": "key",
    }
    schedule = backup_schedule(config.load(settings, checkout=tmp_path), Clock())
    assert (schedule.location, schedule.every) == ("s3://copies/a/b", timedelta(minutes=5))
    bucket = schedule.bucket
    assert (bucket.endpoint, bucket.session_token, bucket.kms_key) == (
        "https://127.0.0.1",
        "token",
        "key",
    )
    settings |= {
        "HEXHUB_BACKUP_S3_REGION": "eu-west-1",
        "HEXHUB_BACKUP_S3_ACCESS_KEY_ID": "own",
        "HEXHUB_BACKUP_S3_SECRET_ACCESS_KEY": "other",
    }
    bucket = backup_schedule(config.load(settings, checkout=tmp_path), Clock()).bucket
    assert (bucket.region, bucket.access_key_id) == ("eu-west-1", "own")
    assert (bucket.session_token, bucket.kms_key) == (None, None)


@pytest.mark.parametrize(
    ("name", "value"),
    [
        ("DIR", "s3://"),
        ("DIR", "s3:/bucket"),
        ("DIR", "s3://host:9000/bucket"),
        ("DIR", "s3://bucket/../x"),
        ("EVERY", "0m"),
        ("EVERY", "30s"),
        ("EVERY", "8761"),
        ("S3_ACCESS_KEY_ID", "alone"),
    ],
)
def test_invalid_settings_are_refused(tmp_path, name, value):
    with pytest.raises(CannotStart, match=f"HEXHUB_BACKUP_{name}"):
        config.load({f"HEXHUB_BACKUP_{name}": value}, checkout=tmp_path)


@pytest.mark.parametrize("time", ["15.30", "15:30,5", "1530.5Z"])
def test_a_fraction_of_an_hour_or_minute_is_refused(time):
    with pytest.raises(ValueError, match="must be a date and time"):
        catalog.parse_time(f"2026-01-31 {time}")
