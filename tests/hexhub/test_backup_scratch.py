"""Large temporary files go to DATA_DIR, because `/tmp` has a hidden limit in a pod."""

import pytest

from hexhub.backup import scratch


@pytest.mark.parametrize(
    ("variables", "temporary_free", "uses_data_dir"),
    [
        ({"DATA_DIR": "data"}, 100, True),
        ({"DATA_DIR": "data", "TMPDIR": "tmp"}, 1, True),
        ({"DATA_DIR": "data", "TMPDIR": "tmp"}, 100, False),
        ({"DATA_DIR": "data", "TMPDIR": "absent"}, 100, True),
        ({"DATA_DIR": "absent"}, 1, False),
        ({}, 1, False),
    ],
)
def test_the_scratch_directory(tmp_path, monkeypatch, variables, temporary_free, uses_data_dir):
    data_dir = tmp_path / "data"
    for folder in (data_dir, tmp_path / "tmp"):
        folder.mkdir()
    for name in ("DATA_DIR", "TMPDIR"):
        monkeypatch.delenv(name, raising=False)
    for name, folder in variables.items():
        monkeypatch.setenv(name, str(tmp_path / folder))
    monkeypatch.setattr(scratch, "free_bytes", lambda at: 1 if at == data_dir else temporary_free)
    assert scratch.parent() == (data_dir if uses_data_dir else None)
