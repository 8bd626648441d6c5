"""docs/operations: every line of the pages on installing and on storage is run."""

from __future__ import annotations

import os
import re
import shlex
from collections.abc import Mapping
from pathlib import Path

import pytest

from tests.end_to_end.support.operations_pages import DOCS
from tests.end_to_end.support.restores import bucket as bucket
from tests.hexhub.packages import package
from tests.support.node import RunningNode

pytestmark = pytest.mark.subject("operations")

ELSEWHERE = ("hexhub import", "hexhub gen-config sys", "hexhub storage migration", "hexhub job")
"""Lines that other tests run: they need another registry, an installation that a service can run,
a cluster or a running job."""


def lines(page: str) -> list[str]:
    """The `hexhub` lines of a page's shell blocks."""
    text = (DOCS / page).read_text("utf-8")
    blocks = re.findall(r"^ *```sh\n(.*?)^ *```", text, flags=re.M | re.S)
    found = (line.strip() for block in blocks for line in block.splitlines())
    return [line for line in found if line.startswith("hexhub ")]


def test_documented_installation_and_storage_commands_work(
    tmp_path: Path, bucket: Mapping[str, str]
) -> None:
    node = RunningNode(tmp_path, {**bucket, "STORAGE_TYPE": "local"})
    result = {}
    try:
        node.create_user("olaf")
        node.must_publish(package("one"), node.create_key("olaf", "api"))
        pages = ("install", "reverse-proxy", "storage", "storage-verification")
        for line in (line for page in pages for line in lines(f"operations/{page}.md")):
            if line.startswith(ELSEWHERE) or line == "hexhub serve":  # it runs already
                continue
            output = node.try_command(*shlex.split(line)[1:])
            assert output.code == 0 or line == "hexhub doctor", (line, output)
            result[line] = output.stdout
        assert result["hexhub health ready"] == "ok\n"
        assert "bad" not in result["hexhub doctor"].split(), result["hexhub doctor"]
        assert result["hexhub doctor client"].startswith("#!/bin/sh")
        assert ", 1 copied" in result["hexhub storage migrate --to s3"]
        assert "bytes on disk before" in result["hexhub compact"]
        # The end of moving to the bucket, as the page says it.
        assert node.stop() == 0
        assert "1 already present, 0 copied" in node.command("storage", "migrate", "--to", "s3")
        node.environment["STORAGE_TYPE"] = "s3"
        (Path(node.environment["DATA_DIR"]) / "storage").rename(tmp_path / "aside")
        node.restart()
        assert node.request("GET", "/tarballs/one-1.0.0.tar").body == package("one")
        assert node.command("user", "disable", "olaf")
    finally:
        assert node.stop() == 0
    assert os.listdir(tmp_path / "aside")
