"""Files that root creates in another user's directory are transferred to that user."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from hexhub.runtime.local.ownership import restore_ownership

NOBODY = 65534


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can give files away")
def test_only_root_owned_files_change_owner_and_links_are_not_followed(tmp_path: Path) -> None:
    folder, outside = tmp_path / "data", tmp_path / "outside"
    (folder / "cluster").mkdir(parents=True)
    outside.touch()
    for name in ("cluster/tables", "other"):
        (folder / name).touch()
    (folder / "link").symlink_to(outside)
    os.chown(folder / "other", 1234, 1234)
    assert restore_ownership(folder) == 0  # it is root's own
    os.chown(folder, NOBODY, NOBODY)
    assert restore_ownership(folder) == 3
    assert (folder / "cluster/tables").stat().st_uid == NOBODY
    assert (folder / "other").stat().st_uid == 1234
    assert outside.stat().st_uid == 0
    assert restore_ownership(folder / "none") == 0
