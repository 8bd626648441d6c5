"""Steps in which a disk corrupts an object or fills up.

A step returns False if it does not apply to the current state.
"""

import time
from contextlib import contextmanager
from pathlib import Path

from tests.end_to_end.disks import fill_completely
from tests.hexhub.storage.decay import decay
from tests.operator_model.backup_history import KEEP
from tests.operator_model.data_steps import back_up
from tests.operator_model.ledger import tarball_path
from tests.operator_model.membership_steps import succeed
from tests.support.polling import until


def try_backup(node):
    time.sleep(1)  # file names have a resolution of one second
    return node.try_command("backup", "run")


@contextmanager
def filled(volume):
    fill_completely(volume)
    yield
    for path in volume.glob("filler*"):
        path.unlink()


def corrupt_object(site, random):
    """Corrupt a verified tarball on one voter or on all, and back up until older archives expire."""
    if site.settings["STORAGE_TYPE"] != "local":
        return False
    voters, digest = site.live(site.voters), site.ledger.releases["pkg2"]
    node = random.choice(voters)
    for each in voters:
        until(lambda each=each: each.status(tarball_path("pkg2"), site.key) == 200, "a download")
        until(lambda each=each: each.stores(digest), "the voter stores the object")
    back_up(site, random, node)
    intact = node.object_path(digest).read_bytes()
    victims = random.choice([[node], voters])
    for each in victims:
        decay(each.object_path(digest))
    for _ in range(KEEP):
        output = try_backup(node)
        if output.code == 0:  # a replica, or a slow transfer from before, may also supply a copy
            assert node.object_path(digest).read_bytes() == intact
        else:
            assert (output.code, victims) == (10, voters), output
        site.history.check()
    for each in victims:  # as if extracted from a backup
        each.object_path(digest).write_bytes(intact)
    time.sleep(1)
    return back_up(site, random, node)


def fill_backup_volume(site, random):
    """Publish and take over while another program has filled the backup volume."""
    node = random.choice(site.live(site.voters))
    volume = Path(node.environment["HEXHUB_BACKUP_DIR"])
    if not volume.is_mount():
        return False
    back_up(site, random, node)
    with filled(volume):
        output = try_backup(node)
        assert (output.code, "No space left" in output.stderr) == (6, True), output
        site.check()
        succeed(node, "takeover", "--yes")
    return back_up(site, random, node)
