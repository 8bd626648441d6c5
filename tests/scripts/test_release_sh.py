"""scripts/release.sh, run in a repository with a copy of the source."""

import hashlib
import os
import re
import shutil
import subprocess
import sys
import tarfile
import zipfile

import pytest

from hexhub import __version__
from tests.programs import require
from tests.scripts.checkout import SOURCE
from tests.support.git import git

TAG = f"v{__version__}"
INDEX = "https://index.invalid/simple"
VERSIONED = ["pyproject.toml", "hexhub/__init__.py", "k8s/chart/Chart.yaml"]
# Without tests/, whose size would double the build's duration.
PACKAGED = ["hexhub", "cluster", "docs", "k8s", "constraints.txt", "MANIFEST.in", "README.md"]


@pytest.fixture
def repository(tmp_path):
    root = tmp_path / "repository"
    copy(root, *VERSIONED, "scripts")
    git(root, "init")
    git(root, "config", "user.name", "Release")
    git(root, "config", "user.email", "release@example.org")
    return root


def copy(root, *names):
    for name in names:
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        if (SOURCE / name).is_dir():
            ignore = shutil.ignore_patterns("__pycache__")
            shutil.copytree(
                SOURCE / name, root / name, symlinks=True, ignore=ignore, dirs_exist_ok=True
            )
        else:
            shutil.copy(SOURCE / name, root / name)


def commit_and_tag(root, tag):
    git(root, "add", ".")
    git(root, "commit", "-m", "Release")
    git(root, "tag", "-a", tag, "-m", tag)


def release(root, *arguments):
    """Run the script offline, with this environment's build backend."""
    environment = os.environ | {
        "PATH": f"{os.environ['PATH']}:{os.path.dirname(sys.executable)}",
        "PIP_INDEX_URL": INDEX,
        "TMPDIR": str(root.parent),
        "UV_NO_BUILD_ISOLATION": "1",
        "UV_NO_CACHE": "1",
        "UV_OFFLINE": "1",
        "UV_PYTHON": sys.executable,
    }
    command = [root / "scripts/release.sh", *arguments]
    return subprocess.run(command, cwd=root.parent, env=environment, capture_output=True, text=True)


def read_archive(path):
    if path.suffix == ".whl":
        with zipfile.ZipFile(path) as wheel:
            return {name: wheel.read(name) for name in wheel.namelist()}
    with tarfile.open(path) as archive:
        return {each.name: archive.extractfile(each).read() for each in archive if each.isfile()}


def test_a_release_is_built_from_the_tag_alone(repository, tmp_path):
    require("helm")
    copy(repository, *PACKAGED, "LICENSE")
    commit_and_tag(repository, TAG)
    for name in ("hexhub/draft.py", "constraints.txt", "k8s/chart/values.yaml"):
        (repository / name).write_text("# not in the tag\n")
    git(repository, "commit", "-m", "Later", "constraints.txt")

    done = release(repository, TAG)
    assert done.returncode == 0, done.stderr

    output = repository / "dist" / __version__
    stem = f"hexhub-{__version__}"
    archives = [f"{stem}-py3-none-any.whl", f"{stem}.tar.gz", f"{stem}.tgz"]
    names = ["constraints.txt", *archives]
    assert sorted(os.listdir(output)) == ["SHA256SUMS", *names]
    assert sorted((output / "SHA256SUMS").read_text().splitlines()) == sorted(
        f"{hashlib.sha256((output / name).read_bytes()).hexdigest()}  {name}" for name in names
    )
    assert (output / "constraints.txt").read_text() == (SOURCE / "constraints.txt").read_text()
    wheel, source, chart = (read_archive(output / name) for name in archives)
    assert {"hexhub/manual_pages/README.md", "cluster/__init__.py"} <= wheel.keys()
    assert f"{stem}/constraints.txt" in source
    assert "hexhub/templates/statefulset.yaml" in chart
    for name, content in (wheel | source | chart).items():
        for unwanted in ("# not in the tag", INDEX, str(tmp_path), sys.executable):
            assert unwanted.encode() not in content, name

    again = release(repository, TAG)
    assert (again.returncode, "is not an empty directory" in again.stderr) == (1, True)


@pytest.mark.parametrize(
    ("name", "key"),
    [
        ("pyproject.toml", "version"),
        ("hexhub/__init__.py", "__version__"),
        ("k8s/chart/Chart.yaml", "version"),
        ("k8s/chart/Chart.yaml", "appVersion"),
    ],
)
def test_a_version_that_differs_from_the_tag_is_refused(repository, tmp_path, name, key):
    line = rf"(?m)^({key}\W+){re.escape(__version__)}"
    (repository / name).write_text(re.sub(line, r"\g<1>9.9.9", (SOURCE / name).read_text()))
    commit_and_tag(repository, TAG)
    for revision in (TAG, f"refs/tags/{TAG}", "HEAD"):
        done = release(repository, revision, "output")
        assert done.returncode == 1
        assert "9.9.9" in done.stderr
        assert name in done.stderr
    assert os.listdir(tmp_path) == ["repository"]


def test_a_wrong_revision_is_refused(repository):
    commit_and_tag(repository, "v9.9.9")
    git(repository, "branch", "v9.9.9")
    for revision in ("v9.9.9", "refs/tags/v9.9.9"):
        assert "the tag v9.9.9 does not match" in release(repository, revision).stderr
    assert f"{TAG} is not a tag or commit" in release(repository, TAG).stderr
    assert release(repository).returncode == 2
