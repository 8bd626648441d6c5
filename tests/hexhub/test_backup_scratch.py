"""Large temporary files go to DATA_DIR, because `/tmp` has a hidden limit in a pod."""

import pytest

from hexhub.backup import scratch
from tests.hexhub import hubs


@pytest.mark.parametrize(
    ("variables", "temporary_free", "uses_data_dir"),
    [
        ({"DATA_DIR": "data"}, 100, True),
        ({"DATA_DIR": "data", "TMPDIR": "tmp"}, 1, True),
        ({"DATA_DIR": "data", "TMPDIR": "tmp"}, 100, False),
        ({"DATA_DIR": "data", "TMPDIR": "absent"}, 100, True),
        ({"HEXHUB_DATA_DIR": "data", "DATA_DIR": "tmp"}, 100, True),
        ({"DATA_DIR": "absent"}, 1, False),
        ({}, 1, False),
    ],
)
def test_the_scratch_directory_depends_on_settings_and_free_space(
    tmp_path, monkeypatch, variables, temporary_free, uses_data_dir
):
    data_dir = tmp_path / "data"
    for folder in (data_dir, tmp_path / "tmp"):
        folder.mkdir()
    for name in ("HEXHUB_DATA_DIR", "DATA_DIR", "TMPDIR"):
        monkeypatch.delenv(name, raising=False)
    for name, folder in variables.items():
        monkeypatch.setenv(name, str(tmp_path / folder))
    monkeypatch.setattr(scratch, "free_bytes", lambda at: 1 if at == data_dir else temporary_free)
    assert scratch.parent() == (data_dir if uses_data_dir else None)


def abandon(data_dir):
    folder = data_dir / f"{scratch.PREFIX}killed"
    folder.mkdir(parents=True)
    (folder / "tables").write_text("rows")
    return folder


def test_only_abandoned_directories_are_deleted(tmp_path):
    (tmp_path / "objects").mkdir()
    (tmp_path / "objects/tarball").write_text("content")
    (tmp_path / f"{scratch.PREFIX}link").symlink_to("objects")
    with scratch.directory(tmp_path) as used:
        (used / "tables").write_text("rows")
        abandoned = abandon(tmp_path)
        with scratch.directory(tmp_path):
            assert not abandoned.exists()
        assert (used / "tables").exists()
    assert not used.exists()
    assert (tmp_path / "objects/tarball").exists()


async def test_a_starting_node_deletes_abandoned_directories(tmp_path):
    abandoned = abandon(tmp_path / "data")
    async with hubs.running(tmp_path):
        assert not abandoned.exists()
