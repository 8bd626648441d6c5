"""Steps that stop downloads or publishing for a while, and then repair the hub.

A step returns False if it does not apply to the current state.
"""

from tests.operator_model.data_steps import all_running
from tests.operator_model.membership_steps import succeed
from tests.operator_model.slow_transfer import FULL_DISK


def drain_everything(site, random):
    """Patch every machine in turn, and forget to undrain it."""
    members = random.sample(site.live(), len(site.live()))
    for member in members:
        succeed(member, "cluster", "drain")
        is_last = member is members[-1]
        site.check_answers(download=not is_last, publish=not is_last)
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
