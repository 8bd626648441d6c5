"""Restores backups for real nodes."""

from __future__ import annotations

import asyncio
import os
import sys
from collections.abc import Iterator, Mapping
from pathlib import Path

import pytest

from tests.hexhub.storage import buckets
from tests.support.node import ROOT, Output, run


def offline(data: Path, *arguments: str, **settings: str) -> Output:
    """Run `hexhub ARGUMENTS` without a running node."""
    environment = {"PATH": os.environ["PATH"], "DATA_DIR": str(data), **settings}
    command = [sys.executable, "-m", "hexhub", *arguments]
    return run(command, cwd=ROOT, environment=environment)


def restore(backup: Path, phrase: Path, data: Path, **settings: str) -> None:
    done = offline(
        data, "backup", "restore", str(backup), "--passphrase-file", str(phrase), **settings
    )
    assert done.code == 0, done


@pytest.fixture
def bucket() -> Iterator[Mapping[str, str]]:
    """The settings of a node that stores its objects in a bucket."""
    with buckets.server() as server:
        created = asyncio.run(buckets.make_bucket(server))
        host, _, port = server.removeprefix("http://").partition(":")
        yield {
            "STORAGE_TYPE": "s3",
            "S3_BUCKET": created.name,
            "AWS_S3_HOST": host,
            "AWS_S3_PORT": port,
            "AWS_S3_SCHEME": "http",
            "AWS_S3_PATH_STYLE": "true",
            "AWS_REGION": "us-east-1",
            "AWS_ACCESS_KEY_ID": buckets.KEYS["access_key_id"],
            "AWS_SECRET_ACCESS_KEY": buckets.KEYS["secret_access_key"],
        }
