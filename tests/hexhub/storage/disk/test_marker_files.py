"""Markers are replaced without a free block, and no crash leaves one missing or torn."""

import errno
import fcntl
import itertools
import json
import os
from contextlib import suppress

import pytest

from hexhub.backup.directory_listing import MARKERS, BackupFolder
from hexhub.storage.disk import marker_files
from hexhub.storage.ownership import owner_markers

CLAIM = b'{"cluster": "ours"}'


class Crash(BaseException):
    pass


@pytest.fixture(autouse=True)
def full_volume(monkeypatch):
    def write(path, content, mode, original=marker_files._write_new_file):
        if content:
            raise OSError(errno.ENOSPC, "No space left on device")
        original(path, content, mode)

    monkeypatch.setattr(marker_files, "_write_new_file", write)


def create_markers(parent):
    folder = parent / MARKERS
    folder.mkdir(parents=True)
    for name, content in {"owner": CLAIM, "writer-ours": CLAIM, "fence": b"old"}.items():
        (folder / name).write_bytes(content)
    return folder


def store_token(folder, token):
    marker_files.write_marker(folder / "fence", token, 0o600)
    assert (folder / "fence").read_bytes() == token


@pytest.mark.parametrize("step", ["link", "replace", "fsync"])
def test_a_crash_at_any_step_leaves_valid_markers_and_a_spare(tmp_path, monkeypatch, step):
    for count in itertools.count():
        folder, calls = create_markers(tmp_path / str(count)), iter(range(count))

        def crash_later(*arguments, calls=calls, original=getattr(os, step)):  # noqa: B008
            if next(calls, None) is None:
                raise Crash
            original(*arguments)

        with monkeypatch.context() as patch, suppress(Crash):
            patch.setattr(os, step, crash_later)
            store_token(folder, b"new")
            break
        assert (folder / "fence").read_bytes() in (b"old", b"new")
        for token in (b"a much longer token than before", b"short", b"third"):
            with (folder / "fence").open("rb") as reader:
                store_token(folder, token)
                assert reader.read() != token
        assert (folder / "owner").read_bytes() == (folder / "writer-ours").read_bytes() == CLAIM
    assert count > 1


def test_neither_a_query_nor_a_concurrent_member_takes_the_spare(tmp_path):
    folder = create_markers(tmp_path)
    store_token(folder, b"first")
    with pytest.raises(OSError, match="No space"):
        marker_files.write_marker(folder / "query-drill", b"{}", 0o600)
    [spare] = folder.glob("spare-*")
    with spare.open("r+b") as other_member:
        fcntl.flock(other_member, fcntl.LOCK_EX)
        with pytest.raises(OSError, match="No space"):
            store_token(folder, b"second")
    store_token(folder, b"third")


async def test_an_objection_and_a_takeover_work_without_space(tmp_path):
    folder, destination = create_markers(tmp_path), BackupFolder(tmp_path)
    await destination.write_marker("writer-ours-copy", CLAIM)
    assert (await owner_markers.evaluate(destination, "ours")).diverged

    store_token(folder, b"takeover")
    await owner_markers.take_over(destination, owner_markers.Marker("restored"))

    assert json.loads((folder / "owner").read_bytes())["cluster"] == "restored"
    assert (await owner_markers.evaluate(destination, "restored")).state == "owned"
    displaced = (await owner_markers.evaluate(destination, "ours")).displaced("ours")
    assert [each.cluster for each in displaced] == ["restored"]
    store_token(folder, b"sweep")
