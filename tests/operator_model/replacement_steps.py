"""Steps that replace a voter whose disk is lost with an empty node of the same name and address.

A step returns False if it does not apply to the current state.
"""

from tests.operator_model.membership_steps import succeed


def _lose_voter(site, random):
    """Erase the voter that is down, or else one that the quorum can spare. Returns it, or None."""
    stopped = [each for each in site.members if not each.runs]
    if len(site.voters) < 3 or any(each in site.replicas for each in stopped):
        return None
    dead = random.choice(stopped or site.voters)
    if dead.runs:
        succeed(dead, "cluster", "status", "--wait")
    dead.erase()
    return dead


def _remove(site, dead, member):
    succeed(member, "cluster", "remove", dead.name)
    site.voters.remove(dead)


def replace_dead(site, random):
    """Follow "Replace a dead node" in the manual."""
    if not (dead := _lose_voter(site, random)):
        return False
    member = random.choice(site.live(site.voters))
    _remove(site, dead, member)
    releases = site.publish_everywhere()
    target = site.member_list or member.address
    node = site.start_machine(dead.name, CLUSTER_JOIN=target, CLUSTER_NODES=None)
    site.check_front(releases)  # while it joins
    site.voters.append(node)
    site.wait_until_ready()
    return succeed(node, "cluster", "status", "--wait")


def replace_dead_by_command(site, random):
    """The service restarts on an empty volume with only CLUSTER_NODES, and is joined later."""
    if not (dead := _lose_voter(site, random)):
        return False
    member = random.choice(site.live(site.voters))
    releases = site.publish_everywhere()
    node = site.start_machine(dead.name)
    site.check_front(releases)
    assert node.state()["state"] == "unjoined"
    _remove(site, dead, member)
    site.check()
    succeed(node, "cluster", "join", member.address)
    return site.voters.append(node)
