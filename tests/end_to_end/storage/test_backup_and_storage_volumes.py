"""The manual's "Disk full" procedure, on volumes without a free block."""

import os
import shutil
import time
from contextlib import ExitStack

import pytest

from tests.end_to_end.support.disks import ext4, fill_completely, in_memory
from tests.hexhub.packages import package
from tests.hexhub.storage.maintenance import backdate, plant
from tests.support import hex_upstream
from tests.support.issuer import issuing_beside as on_thread
from tests.support.node import RunningNode
from tests.support.polling import until

pytestmark = pytest.mark.subject("storage")


@pytest.fixture
def stack():
    with ExitStack() as stack:
        yield stack


@pytest.fixture(params=[in_memory, ext4])
def volume(request, tmp_path, stack):
    return stack.enter_context(request.param(tmp_path / "volume", 16))


def large_package(name):
    return package(name, text=os.urandom(400_000).hex())


def start(stack, folder, **settings):
    node = RunningNode(folder, {"HEXHUB_README_PICTURES": "false"} | settings)
    stack.callback(node.kill)
    node.create_user("mara")
    key = node.create_key("mara", "api")
    node.must_publish(large_package("first"), key)
    return node, key


def is_paused(node):
    return node.operator("GET", "/storage/status")["caching_paused"]


def test_the_mirror_leaves_room_and_a_full_storage_volume_can_be_swept(tmp_path, stack, volume):
    upstream = stack.enter_context(on_thread(hex_upstream.serving))
    mirror = {name.upper(): value for name, value in upstream.settings(tmp_path).items()}
    node, key = start(stack, tmp_path, STORAGE_PATH=str(volume), **mirror)
    assert not is_paused(node)
    for number in range(40):
        upstream.publish(f"dep{number}", "1.0.0", body=large_package(f"dep{number}"))
    for number in range(40):
        node.request("GET", f"/tarballs/dep{number}-1.0.0.tar")
    assert is_paused(node)
    node.must_publish(large_package("second"), key)

    node.kill()
    fill_completely(volume)
    node.restart()
    assert node.publish(package("third"), key).status == 503
    for number in range(12):
        node.command("mirror", "evict", f"dep{number}")
    backdate(volume)
    assert shutil.disk_usage(volume).free == 0
    node.command("storage", "sweep", "--older-than", "1")

    until(lambda: not is_paused(node), "caching resumes")
    node.must_publish(package("third"), key)
    node.command("storage", "verify", "--deep")
    assert list(volume.glob(".hexhub/spare-*"))


def test_lowering_the_retention_frees_a_full_backup_volume(tmp_path, stack, volume):
    settings = {"HEXHUB_BACKUP_DIR": str(volume), "HEXHUB_BACKUP_PASSPHRASE": "a long passphrase"}
    node, _ = start(stack, tmp_path, **settings)
    for _ in range(3):
        node.operator("POST", "/backups")
        time.sleep(1)  # file names have a resolution of one second
    before = set(volume.glob("hexhub-*"))
    fill_completely(volume)
    failed = node.try_command("backup", "run")
    assert (failed.code, "lower HEXHUB_BACKUP_KEEP" in failed.stderr) == (6, True)
    assert set(volume.glob("hexhub-*")) == before

    node.kill()
    node.environment["HEXHUB_BACKUP_KEEP"] = "1"
    node.restart()
    node.command("backup", "run")

    [archive] = volume.glob("hexhub-*")
    assert archive not in before
    node.command("backup", "verify", str(archive))


def test_the_default_storage_can_be_swept_on_a_full_data_volume(tmp_path, stack):
    data = stack.enter_context(in_memory(tmp_path / "data", 100))
    node, key = start(stack, tmp_path)
    plant(data / "storage", bytes(80 << 20))
    backdate(data / "storage")
    fill_completely(data)
    assert node.command("storage", "sweep", "--older-than", "1") == "1 deleted"
    until(lambda: node.publish(package("second"), key).status == 201, "publishing resumes")
