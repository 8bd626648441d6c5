"""Duration histograms and durable renames."""

from __future__ import annotations

import pytest

from cluster import files
from cluster.files import Durations


def test_each_duration_is_counted_in_one_histogram_bucket() -> None:
    durations = Durations()
    for seconds in (0.0, 0.0005, 0.0006, 2.5, 2.6, 100.0):
        durations.add(seconds)
    assert durations.counts[:2] == [2, 1]
    assert durations.counts[-2:] == [1, 2]
    assert sum(durations.counts) == 6
    assert durations.seconds == sum((0.0, 0.0005, 0.0006, 2.5, 2.6, 100.0))


@pytest.mark.parametrize(("is_durable", "expected"), [(True, [b"old", b"new"]), (False, [])])
def test_a_replacement_is_synced_only_if_durable(tmp_path, monkeypatch, is_durable, expected):
    (target := tmp_path / "file").write_bytes(b"old")
    synced = []
    monkeypatch.setattr(files.os, "fsync", lambda _: synced.append(target.read_bytes()))
    files.replace_file(target, b"new", is_durable=is_durable)
    assert (synced, target.read_bytes(), list(tmp_path.iterdir())) == (expected, b"new", [target])


def test_a_rename_syncs_both_directories_afterwards(tmp_path, monkeypatch):
    source, target = tmp_path / "old/file", tmp_path / "file"
    source.parent.mkdir()
    source.touch()
    synced = []
    monkeypatch.setattr(
        files, "sync_directory", lambda path: synced.append((path, target.exists()))
    )
    files.rename_durably(source, target)
    assert synced == [(tmp_path, True), (source.parent, True)]
