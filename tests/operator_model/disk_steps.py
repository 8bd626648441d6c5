"""Steps in which a disk corrupts an object or fills up, or a backup is interrupted.

A step returns False if it does not apply to the current state.
"""

import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

from tests.end_to_end.support.disks import fill_completely
from tests.hexhub.storage.decay import decay
from tests.operator_model.backup_history import KEEP
from tests.operator_model.data_steps import all_running, back_up
from tests.operator_model.ledger import tarball_path
from tests.operator_model.membership_steps import succeed
from tests.operator_model.site import PATIENCE_S
from tests.support.polling import until


def try_backup(node, *options):
    def run():
        time.sleep(1)  # file names have a resolution of one second
        output = node.try_command("backup", "run", *options)
        return None if "a backup is running" in output.stderr else output

    return until(run, "no other member holds the lease", PATIENCE_S)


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
        if site.is_incremental:  # the directory has the intact copy
            assert output.code == 0, output
        elif output.code == 0:  # a replica, or a slow transfer from before, may also supply a copy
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


def corrupt_backup(site, random):
    """Corrupt an object that all incremental backups share. The next check must replace it."""
    node, digest = random.choice(site.live(site.voters)), site.ledger.releases["pkg2"]
    back_up(site, random, node)
    blob = Path(node.environment["HEXHUB_BACKUP_DIR"], "blobs", digest[:3], digest)
    intact = blob.read_bytes()
    random.choice([decay, Path.unlink, lambda path: path.write_bytes(intact[:100])])(blob)
    output = try_backup(node, "--rescan")
    assert (output.code, blob.read_bytes()) == (0, intact), output


def kill_during_backup(site, random):
    """Kill a voter after its backup has stored some blobs, and back up on any voter."""
    if not all_running(site):
        return False
    node = random.choice(site.voters)
    succeed(node, "cluster", "status", "--wait")
    folder = Path(node.environment["HEXHUB_BACKUP_DIR"])
    count = len(list(folder.glob("blobs/*/*"))) + random.randint(1, 4)
    with ThreadPoolExecutor(1) as pool:
        backup = pool.submit(try_backup, node)
        while not backup.done() and len(list(folder.glob("blobs/*/*"))) < count:
            time.sleep(0.002)
        node.kill()
    site.history.check()
    node.start()
    site.wait_until_ready()
    return back_up(site, random)
