"""Reads the commands of the backup page."""

from __future__ import annotations

import re

from tests.support.node import ROOT

PAGE = ROOT / "docs/operations/backup.md"


def archive_blocks() -> list[str]:
    """The page's shell blocks, except those for S3, which test_disaster_recovery.py runs."""
    blocks = re.findall(r"^```sh\n(.*?)^```", PAGE.read_text("utf-8"), flags=re.M | re.S)
    return [block for block in blocks if "s3://" not in block]
