"""Backups fail while their volume is not mounted, and everything else continues."""

import os

import pytest

from hexhub.runtime.local.backup_volume import RECORD, BackupVolume
from tests.hexhub.cli.commands import operated
from tests.hexhub.cli.diagnostics.route_checks import check_backups
from tests.hexhub.storage.maintenance import publish


@pytest.fixture
def mount_points(monkeypatch):
    points = set()
    monkeypatch.setattr(os.path, "ismount", lambda path: path in points or str(path) == "/")
    return points


def test_a_volume_in_fstab_is_required(tmp_path, mount_points):
    volume = BackupVolume(tmp_path / "a disk/hub", tmp_path / "data", tmp_path / "fstab")
    point = f"{tmp_path}/a\\040disk"
    ignored = f"#x {point} ext4\n\n/srv {point} none rw,bind\nx {tmp_path} ext4\nx /other ext4\n"
    volume.fstab.write_text(ignored)
    volume.require_mounted()
    volume.fstab.write_text(f"{ignored}LABEL=backups {point} ext4 nofail 0 2\n")
    with pytest.raises(OSError, match="a disk is not mounted"):
        volume.require_mounted()
    mount_points.add(tmp_path / "a disk")
    volume.require_mounted()


async def test_a_volume_that_was_used_before_is_required(tmp_path, mount_points, monkeypatch):
    monkeypatch.setattr("hexhub.cli.doctor.run_checks", check_backups)
    folder = tmp_path / "backups"
    mount_points.add(folder)
    async with operated(tmp_path, HEXHUB_BACKUP_DIR=str(folder)) as node:
        await publish(node.hub, "acorn")
        assert (await node("backup", "run")).code == 0
    mount_points.clear()
    folder.rename(tmp_path / "unmounted")
    folder.mkdir()
    async with operated(tmp_path, HEXHUB_BACKUP_DIR=str(folder)) as node:
        await publish(node.hub, "birch")
        assert (await node("takeover", "--yes")).code == 0
        for result in (await node("backup", "run"), await node("doctor")):
            assert result.code != 0
            assert "is not mounted" in result.out + result.err
        assert not list(folder.glob("hexhub-*"))
        (tmp_path / "data" / RECORD).unlink()
        assert (await node("backup", "run")).code == 0
