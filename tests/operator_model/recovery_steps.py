"""Steps that create a successor of the hub on one voter, while the other voters retain their data.

A step returns False if it does not apply to the current state.
"""

from tests.operator_model.data_steps import all_running, back_up, take_over
from tests.operator_model.ledger import tarball_path
from tests.operator_model.membership_steps import succeed
from tests.support.members import Members
from tests.support.polling import until


def restore_intact(site, random):
    """Undo a publish by following "Restore an intact cluster" in the manual."""
    if len(site.voters) < 2 or not all_running(site):
        return False
    if site.backed_up is None:
        back_up(site, random)
    backup, restored = site.history.newest(), random.choice(site.voters)
    mistake = until(lambda: site.publisher.publish(site.front), "a publish succeeds")
    with site.publisher.paused():
        assert set(Members(site.voters).stop()) == {0}
        restored.command("backup", "restore", str(backup), *site.passphrase_option, "--replace")
        site.ledger = site.backed_up.copy()
        old_voters = _start_successor(site, restored)
    _return_and_rejoin(site, restored, old_voters)
    assert {each.status(tarball_path(mistake), site.key) for each in site.members} == {404}
    return True


def restore_after_the_others(site, random):
    """Lose every disk. The other voters restart empty before one is restored, and then join it."""
    if site.shares_backups or len(site.voters) < 2:
        return False
    back_up(site, random)
    site.set_join_targets()
    restored = random.choice(site.voters)
    with site.publisher.paused():
        for member in site.members:
            member.erase()
        site.replicas, site.ledger = [], site.backed_up.copy()
        for voter in site.voters:
            if voter is not restored:
                voter.start()
                assert voter.status("/health/read") == 503
        restored.command("backup", "restore", str(site.backups), *site.passphrase_option)
        restored.start()
    site.wait_until_ready()
    return take_over(site, restored)


def recover(site, random):
    """Recover the quorum on one survivor. The voters that were presumed lost then return."""
    if len(site.voters) < 2 or not all_running(site):
        return False
    survivor = random.choice(site.voters)
    with site.publisher.paused():
        succeed(survivor, "cluster", "status", "--wait")  # unreplicated writes would be lost
        for voter in site.voters:
            voter.kill()
        others = [each.name for each in site.voters if each is not survivor]
        survivor.command("cluster", "recover", "--discard-others", *others)
        old_voters = _start_successor(site, survivor)
    return _return_and_rejoin(site, survivor, old_voters)


def _start_successor(site, node):
    """Start the only voter of the new cluster, and take over. Returns the other, stopped voters."""
    old_voters = [each for each in site.voters if each is not node]
    site.voters = [node]
    node.start()
    take_over(site, node)
    site.wait_until_ready()  # the replicas reset themselves
    return old_voters


def _return_and_rejoin(site, successor, old_voters):
    releases = site.publish_everywhere()
    for node in old_voters:  # together, so that they can have a quorum
        node.launch()
    for node in old_voters:
        node.wait_until_live()
    site.check_front(releases)
    assert {each.state()["state"] for each in old_voters} == {"superseded"}
    site.check()
    for node in old_voters:
        succeed(node, "cluster", "join", successor.address, "--force", "--discard", node.name)
        site.voters.append(node)
