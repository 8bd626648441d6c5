"""The frozen commit format, ref names and remote URLs."""

from __future__ import annotations

import gzip
import hashlib
import io
import subprocess
import sys
import tarfile

import pytest

from hexhub.errors import Malformed
from hexhub.formats.git import git_names
from tests.hexhub.formats.git.example_trees import FILES, RESERVED, ids
from tests.hexhub.packages import crafted, metadata, plain_tar
from tests.support.git import git
from tests.support.node import ROOT
from tests.support.packages import tarball

GOLDEN = (ROOT / "tests/golden/good/gleam_like-0.5.2.tar").read_bytes()


def test_git_object_ids_are_stable():
    """Lock files pin these IDs. If this test fails, fix the code and keep the values."""
    archive = tarball("core", "1.0.0", FILES, modes={"a0": 0o700, "a.b": 0o655}, links={"l": "a0"})
    assert [ids(GOLDEN)[1], ids(archive)[0]] == [
        "01dc4c5d69a642021ac2945b42aca60e7a35e5be",
        "8ce982068de62e840ede197575f9b9de8cd3ccc4",
    ]


def test_git_computes_the_same_commit_from_the_documented_format(tmp_path):
    with tarfile.open(fileobj=io.BytesIO(GOLDEN)) as outer:
        contents = outer.extractfile("contents.tar.gz").read()
    subprocess.run(["tar", "xz"], input=contents, cwd=tmp_path, check=True)
    git(tmp_path, "init")
    git(tmp_path, "add", "--force", ".")
    text = (
        (ROOT / "docs/contributing/protocol/git.md")
        .read_text()
        .split("```text\n")[1]
        .split("```")[0]
    )
    text = text.replace("TREE_SHA1", git(tmp_path, "write-tree"))
    (tmp_path / "c").write_text(text.replace("OUTER_CHECKSUM", hashlib.sha256(GOLDEN).hexdigest()))
    assert git(tmp_path, "hash-object", "-t", "commit", "c") == ids(GOLDEN)[1]


@pytest.mark.parametrize("path", RESERVED)
def test_reserved_paths_and_links_to_them_are_omitted(path):
    archive = tarball("core", "1.0.0", FILES | {path: b"x"}, links={"link": path})
    assert ids(archive)[0] == ids(tarball("core", "1.0.0", FILES))[0]


def test_a_file_that_is_also_a_directory_has_no_commit():
    contents = gzip.compress(plain_tar({"a": b"", "a/b": b""}))
    with pytest.raises(Malformed, match="is below"):
        ids(crafted(metadata("core"), contents=contents))


def test_tags_are_valid_and_distinct(tmp_path):
    long = "1.0.0-" + "x" * 250
    tags = [git_names.tag(each) for each in ("1.0.0-rc1", "1.0.0-RC1", "1.0.0-a.lock", long)]
    assert tags[:3] == ["v1.0.0-rc1", "v1.0.0-_r_c1", "v1.0.0-a.lock_"]
    assert tags[3] == f"v_{hashlib.sha256(long.encode()).hexdigest()}"
    for tag in tags:
        git(tmp_path, "check-ref-format", f"refs/tags/{tag}")


@pytest.mark.parametrize(
    ("url", "ours"),
    [
        ("https://user:key@HUB.example:443/git/acme/core/", True),
        ("http://hub.example//x/../git/hexpm:acme/c%6Fre.git", True),
        ("https://hub.example:8443/git/acme/core.git", False),
        ("https://hub.example@other.example/git/acme/core.git", False),
        ("https://hub.example.other.example/git/acme/core.git", False),
        ("ssh://hub.example/git/acme/core.git", False),
        ("https://hub.example/acme/core.git", False),
        ("https://[/git/acme/core.git", False),
    ],
)
def test_only_this_hubs_urls_are_recognized(url, ours):
    assert git_names.parse_remote("https://hub.example", url) == (
        ("acme", "core") if ours else None
    )


@pytest.mark.release
def test_a_node_starts_without_dulwich():
    code = "import sys, hexhub.node.app; sys.exit('dulwich' in sys.modules)"
    subprocess.run([sys.executable, "-c", code], cwd=ROOT, check=True)
