"""Detection of network file systems, which cannot hold the tables."""

from __future__ import annotations

from pathlib import Path

import pytest

from hexhub.runtime.local.mounts import network_file_system

MOUNTS = r"""
21 1 254:1 / / rw,relatime shared:1 - ext4 /dev/vda1 rw
30 21 0:31 / /srv rw shared:2 - nfs4 files:/srv rw,vers=4.2
31 30 254:2 / /srv/hub rw shared:3 - xfs /dev/vdb rw
32 21 0:32 / /srv/a\040b rw - cifs //files/b rw
33 21 0:33 / /srv/twice rw - ext4 /dev/vdc rw
34 33 0:34 / /srv/twice rw - nfs files:/twice rw
"""


@pytest.mark.parametrize(
    ("folder", "kind"),
    [
        ("/var/lib/hexhub", None),
        ("/srv/data", "nfs4"),
        ("/srv/hub/data", None),
        ("/srv/hub2", "nfs4"),
        ("/srv/a b/data", "cifs"),
        ("/srv/twice", "nfs"),
    ],
)
def test_network_file_systems_are_detected(tmp_path: Path, folder: str, kind: str | None) -> None:
    mounts = tmp_path / "mountinfo"
    mounts.write_text(MOUNTS.lstrip())
    assert network_file_system(Path(folder), mounts) == kind


def test_a_local_directory_or_missing_mount_table_is_not_a_network_mount(tmp_path: Path) -> None:
    assert network_file_system(tmp_path) is None
    assert network_file_system(tmp_path, tmp_path / "none") is None
