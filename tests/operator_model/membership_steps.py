"""Steps that change the membership, or stop and start members.

A step returns False if it does not apply to the current state.
"""

import time

from tests.operator_model.site import PATIENCE_S
from tests.support.polling import until

TRANSIENT = 6
"""The exit code of a command that is to be repeated, for example during an election."""


def succeed(node, *command):
    """Run a command as a script would: repeat it while the hub reports a temporary failure."""
    deadline = time.monotonic() + PATIENCE_S
    while (output := node.try_command(*command)).code == TRANSIENT:
        if time.monotonic() > deadline:
            break
        time.sleep(0.5)
    assert output.code == 0, f"{' '.join(command)} on {node.name}: {output}"
    return output


def refuse(node, *command):
    """Run a command that must be refused. The next check shows that it has changed nothing."""
    output = node.try_command(*command)
    assert output.code != 0, f"{' '.join(command)} on {node.name} was not refused: {output}"
    assert "Internal server error" not in output.text
    assert "Traceback" not in output.text


def add_member(site, target, *, replica):
    if site.member_list and not replica:
        node = site.start_machine(CLUSTER_JOIN=site.member_list, CLUSTER_NODES=None)
        until(lambda: node.status("/health/ready") == 200, f"{node.name} joins", PATIENCE_S)
    else:
        node = site.start_machine()
        succeed(node, "cluster", "join", target.address, *(["--replica"] if replica else []))
    (site.replicas if replica else site.voters).append(node)
    return node


def join(site, random):
    if not site.unused_names() or len(site.voters) >= 4:
        return False
    return add_member(site, random.choice(site.live(site.voters)), replica=False)


def _accepts_replicas(site):
    """The first replica of a cluster requires every member to report its version."""
    return site.replicas or site.live() == site.members


def join_replica(site, random):
    if not site.unused_names() or len(site.replicas) >= 2 or not _accepts_replicas(site):
        return False
    return add_member(site, random.choice(site.live(site.voters)), replica=True)


def _change(site, member, node, *command):
    """Run a command that takes `member` out of the voters. Returns whether it had to succeed."""
    allowed = site.has_quorum([each for each in site.voters if each is not member])
    (succeed if allowed else refuse)(node, "cluster", *command)
    return allowed


def _depart(site, member):
    (site.voters if member in site.voters else site.replicas).remove(member)
    site.departed.append(member)


def leave(site, random, member=None):
    member = member or random.choice(site.live())
    if _change(site, member, member, "leave"):
        _depart(site, member)


def remove(site, random):
    """Remove any member, which may be the wrong one while another is down."""
    member = random.choice(site.members)
    others = [each for each in site.live(site.voters) if each is not member]
    if not others:
        return False
    if _change(site, member, random.choice(others), "remove", member.name):
        _depart(site, member)
        # As the manual states, a running node serves its last data until it notices the removal.
        until(lambda: member.status("/public_key") in (0, 503), "it stops serving", PATIENCE_S)
    return True


def replace(site, random):
    """Replace the oldest voter without waiting between the commands."""
    oldest = site.live(site.voters)[0]
    if not join(site, random):
        return False
    leave(site, random, oldest)
    if oldest in site.departed:
        delete_departed(site, random)
    return True


def demote(site, random):
    if not _accepts_replicas(site):
        return False
    member = random.choice(site.live(site.voters))
    if _change(site, member, random.choice(site.live(site.voters)), "demote", member.name):
        site.voters.remove(member)
        site.replicas.append(member)
    return True


def promote(site, random):
    if not site.replicas:
        return False
    member, node = random.choice(site.replicas), random.choice(site.live(site.voters))
    if not member.runs:
        return refuse(node, "cluster", "promote", member.name)
    succeed(node, "cluster", "promote", member.name)
    site.replicas.remove(member)
    return site.voters.append(member)


def delete_departed(site, random):
    if not site.departed:
        return False
    while site.departed:
        site.departed.pop().erase()
    return True


def kill(site, random):
    """Kill a member that the quorum can spare, once the status reports that this is safe."""
    spare = [
        member
        for member in site.live()
        if site.has_quorum(site.voters)
        and len([each for each in site.live(site.voters) if each is not member])
        > len(site.voters) // 2
    ]
    if not spare or len(site.live()) < len(site.members):
        return False
    member = random.choice(spare)
    succeed(member, "cluster", "status", "--wait")
    return member.kill()


def mistake_the_dead_member(site, random):
    """While a voter is down, try to take a healthy one away."""
    if len(site.voters) != 3 or len(site.live()) < len(site.members):
        return False
    dead, healthy, other = random.sample(site.voters, 3)
    succeed(dead, "cluster", "status", "--wait")
    dead.kill()
    if random.random() < 0.5:
        return refuse(healthy, "cluster", "leave")
    return refuse(other, "cluster", "remove", healthy.name)


def restart(site, random):
    stopped = [each for each in site.members if not each.runs]
    for member in stopped:
        member.start()
    return bool(stopped)
