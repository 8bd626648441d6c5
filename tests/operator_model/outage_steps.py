"""Steps that stop downloads or publishing for a while, and then repair the hub.

A step returns False if it does not apply to the current state.
"""

import json
import tempfile
from contextlib import contextmanager

from tests.operator_model.data_steps import all_running
from tests.operator_model.ledger import tarball_path
from tests.operator_model.membership_steps import succeed
from tests.operator_model.site import PATIENCE_S
from tests.operator_model.slow_transfer import FULL_DISK, NEARLY_FULL_DISK
from tests.support.polling import until


def drain_everything(site, random):
    """Patch every voter in turn, and forget to undrain it. The read replicas stay in service."""
    members = random.sample(site.live(site.voters), len(site.live(site.voters)))
    for member in members:
        succeed(member, "cluster", "drain")
        is_last = member is members[-1]
        site.check_answers(download=not is_last, publish=not is_last, replicas=(True, True))
    assert members[0].try_command("status").code == 1
    for member in members:
        succeed(member, "cluster", "undrain")


def fill_data_disks(site, random):
    """Fill all voters' disks, as equal volumes with the same data do."""
    markers = [each.data / FULL_DISK for each in site.live(site.voters)]
    for marker in markers:
        marker.touch()
    site.check_answers(download=True, publish=False)
    for marker in markers:
        marker.unlink()


def lose_quorum(site, random):
    """Kill all voters but one."""
    if len(site.voters) < 2 or not all_running(site):
        return False
    with site.publisher.paused():
        succeed(site.voters[0], "cluster", "status", "--wait")
        victims = random.sample(site.voters, len(site.voters) - 1)
        for each in victims:
            each.kill()
    site.check_answers(download=True, publish=False)
    for each in victims:
        each.start()
    return True


def stop_bucket(site, random):
    """A replica still serves the tarballs in its cache, but reports that downloads fail."""
    if site.settings["STORAGE_TYPE"] != "s3" or not all_running(site):
        return False
    with site.publisher.paused():
        cached, name = tarball_path(site.publish_unread()), site.publish_unread()
        assert all(each.status(cached, site.key) == 200 for each in site.replicas)
        site.bucket.stop()
    site.check_answers(download=False, publish=False, release=name)
    assert all(each.status(cached, site.key) == 200 for each in site.replicas)
    site.bucket.start()
    return True


def unmount_storage(site, random):
    """Start every voter with STORAGE_PATH at an empty mount point."""
    if site.settings["STORAGE_TYPE"] != "local" or not all_running(site) or site.replicas:
        return False
    with site.publisher.paused():
        name = site.publish_unread()
        with _stopped(site.voters):
            for each in site.voters:
                each.environment["STORAGE_PATH"] = tempfile.mkdtemp(dir=each.data.parent)
    site.check_answers(download=False, publish=False, release=name)
    with site.publisher.paused(), _stopped(site.voters):
        for each in site.voters:
            del each.environment["STORAGE_PATH"]
    return True


@contextmanager
def _stopped(voters):
    for each in voters:
        assert each.stop() == 0
    yield
    for each in voters:
        each.start()


def restart_nearly_full(site, random):
    """A restart frees no space, so the problem must remain."""
    if not all_running(site):
        return False
    node = random.choice(site.voters)

    def is_reported():
        node.try_command("doctor")  # renews the checks
        found = json.loads(node.try_command("status", "--json").stdout)["conditions"]
        return any(each["id"] == "disk" and node.name in each["members"] for each in found)

    assert not is_reported()
    (node.data / NEARLY_FULL_DISK).touch()
    until(is_reported, "the nearly full volume is a problem", PATIENCE_S)
    assert node.stop() == 0
    node.start()
    site.check_answers(download=True, publish=True)
    assert is_reported(), "the restart resolved the problem"
    (node.data / NEARLY_FULL_DISK).unlink()
    assert not is_reported()
    return True
