"""Documentation archives: every golden file, and the rules of their own."""

from __future__ import annotations

import hashlib
from typing import Any

import pytest

from hexhub.errors import Malformed
from hexhub.formats.packages.docs_archive import ARCHIVE_SIZE_MAX, check
from tests.hexhub.formats.archives import END, directory, docs, file, gzip, symlink
from tests.hexhub.formats.golden import load, read

CASES = load("docs.json")
# Refused here, though hexpm publishes them.
STRICTER = {"docs/no_index.tar.gz", "docs/plain_tar.tar.gz", "docs_bad/empty_tar.tar.gz"}


@pytest.mark.parametrize("case", CASES, ids=lambda case: case["file"])
def test_an_archive_gets_the_recommended_verdict(case: dict[str, Any]) -> None:
    data = read(case["file"])
    if case["hexdocs_verdict"] != "publish" or case["file"] in STRICTER:
        with pytest.raises(Malformed):
            check(data)
        return
    archive = check(data)
    assert archive.checksum.hex() == case["sha256"] == hashlib.sha256(data).hexdigest()
    assert archive.size == case["size"]
    assert sorted(entry.path for entry in archive.files if entry.type == "regular") == sorted(
        case["served_files"]
    )
    modes = {entry.path: entry.mode for entry in archive.files if entry.type == "regular"}
    assert modes.items() == {
        (each["path"], int(each["mode"], 8))
        for each in case["hexdocs_tree"]
        if each["type"] == "regular"
    }


def test_every_stricter_case_names_a_golden_archive() -> None:
    assert {case["file"] for case in CASES} >= STRICTER


@pytest.mark.parametrize(
    ("data", "text"),
    [
        (bytes(ARCHIVE_SIZE_MAX + 1), "too big"),
        (b"", "the gzip stream is truncated"),
        (file("index.html") + END, "not gzip, or damaged"),
        (docs(b"") + docs(b""), "bytes after the gzip member"),
        (gzip([END]), "index.html missing"),
        (
            gzip([file("doc/index.html"), END]),
            "index.html missing at the root; archive the directory's content, as in: tar -czf docs.tgz -C doc .",
        ),
        (gzip([directory("index.html"), END]), "index.html missing"),
        (gzip([file("a"), symlink("index.html", "a"), END]), "index.html missing"),
        (docs(file("../x")), 'unsafe path: "../x"'),
        (docs(symlink("index.html", "a")), 'the path "index.html" appears twice'),
        *(
            (docs(part), "root file or directory name not allowed to match a semver version")
            for part in (
                file("1.0.0"),
                file("1.0.0-rc.1/x"),
                directory("1.2.3+b"),
                symlink("2.0.0", "x"),
            )
        ),
    ],
)
def test_an_invalid_archive_has_the_specified_error_message(data: bytes, text: str) -> None:
    with pytest.raises(Malformed) as caught:
        check(data)
    assert str(caught.value) == text


def test_paths_that_only_resemble_versions_are_accepted() -> None:
    parts = file("1.0/x") + file("v1.0.0/x") + file("01.0.0") + file("sub/1.0.0/x")
    assert len(check(docs(parts)).files) == 5
