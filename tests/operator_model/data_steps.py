"""Steps that copy, restore, move or delete data.

A step returns False if it does not apply to the current state.
"""

import itertools
import shutil
import signal
import time
from contextlib import suppress

from cluster.configuration import name_of
from cluster.membership.connection_manager import ADDRESSES, AddressBook
from hexhub.backup.schedules.base import Schedule
from hexhub.runtime.local import control_socket
from tests.operator_model.ledger import ORGANIZATION, tarball_path
from tests.operator_model.membership_steps import add_member, delete_departed, succeed
from tests.operator_model.site import PATIENCE_S, USER
from tests.ports import free_port
from tests.support.polling import until

UPLOAD_S_MAX = 20
"""No publish takes this long, so a sweep with this age limit spares uploads in progress."""
RESUME_S = Schedule.check_interval_s + PATIENCE_S
"""The voter that creates backups may notice another voter's takeover only at its next check."""
TAKE_OVER = ("takeover", "--yes")
TIMEOUT = ("--timeout", "50")
_numbers = itertools.count()


def _copy(source, target):
    shutil.copytree(source, target, ignore=shutil.ignore_patterns("*.sock"))


def all_running(site):
    return len(site.live()) == len(site.members)


def revoke(site, random):
    name, node = f"key{next(_numbers)}", random.choice(site.live())
    key = node.create_key(USER, "repositories", name=name)
    for each in site.live():  # fills every node's permission cache
        until(lambda each=each: each.status(tarball_path("pkg0"), key) == 200, "the key works")
    succeed(node, "key", "revoke", name, "--user", USER)
    site.ledger.revoked_keys.append(key)


def sweep(site, random):
    for node in site.live(site.voters):
        _sweep(node, UPLOAD_S_MAX)


def _sweep(node, older_than_s):
    body = {"older_than_s": older_than_s}
    status, result = control_socket.request(
        node.data, "POST", "/storage/sweep", body, timeout_s=PATIENCE_S
    )
    assert status != 500, result


def back_up(site, random, node=None):
    before = site.ledger.copy()
    node = node or random.choice(site.live(site.voters))
    # A scheduled backup may be running, which is refused with another exit code.
    outputs = []
    until(
        lambda: outputs.append(node.try_command("backup", "run")) or outputs[-1].code == 0,
        "a backup succeeds",
        PATIENCE_S,
    )
    site.backed_up = before


def take_over(site, node):
    """Take over a backup directory that is not this hub's. Backups must resume automatically."""
    before, cluster = site.ledger.copy(), node.cluster_id()
    earlier = site.history.created_by(cluster)
    site.history.owners.add(cluster)
    succeed(node, *TAKE_OVER)
    if not site.shares_backups:
        for voter in site.live(site.voters):  # each may have to claim its own directory
            succeed(voter, *TAKE_OVER)
        # The leader's directory may be current, and then no backup is due.
        time.sleep(1)  # file names have a resolution of one second
        if site.is_incremental:  # the leader may hold the lease
            back_up(site, None, node)
        else:
            succeed(node, "backup", "run")
    until(lambda: site.history.created_by(cluster) - earlier, "backups resume", RESUME_S)
    site.backed_up = before


def use_carelessly(copy):
    """Run the commands that would delete production's objects and backups."""
    copy.try_command("package", "remove", f"{ORGANIZATION}/pkg1", "--reason=test", "--yes")
    with suppress(OSError):
        _sweep(copy, 0)
    _back_up_twice(copy)


def _back_up_twice(node):
    """Try to create enough backups to displace all the retained ones."""
    if node.try_command("backup", "run").code == 0:
        time.sleep(1)  # file names have a resolution of one second
        node.try_command("backup", "run")


def clone(site, random):
    """Start a copy of a running voter's volume with production's settings, and use it carelessly."""
    source = random.choice(site.live(site.voters))
    copy = _copy_voter(site, source)
    site.check()  # production moves on
    copy.environment["NODE_NAME"] = random.choice(["staging", source.name])
    with suppress(AssertionError):  # it may refuse to start
        copy.start()
    if copy.runs:
        use_carelessly(copy)
    copy.erase()
    succeed(source, *TAKE_OVER)  # the copy may have registered as a second writer


def clone_cluster(site, random):
    """Start copies of all voters, which reach only each other, and restart a production voter."""
    if len(site.voters) < 2 or not all_running(site):
        return False
    succeed(site.voters[0], "cluster", "status", "--wait")
    copies = {each.name: _copy_voter(site, each) for each in site.voters}
    for name, copy in copies.items():
        copy.environment |= {"NODE_NAME": name, "CLUSTER_DISCOVERY_TYPE": "nodes"}
        _isolate(copy, copies)
    site.check()  # production moves on
    back_up(site, random)
    for copy in copies.values():
        copy.launch()
    for copy in copies.values():
        until(lambda copy=copy: copy.healthy_among(len(copies)), "the clones have a quorum")
        if site.shares_backups:
            until(lambda copy=copy: _started_stale(copy), "the clone is stale", PATIENCE_S)
    use_carelessly(random.choice(list(copies.values())))
    restarted = random.choice(site.voters)
    assert restarted.stop() == 0
    restarted.start()
    site.check()
    assert not any(map(_started_stale, site.voters))
    for copy in copies.values():
        copy.erase()
    return succeed(restarted, *TAKE_OVER)  # a copy may have registered as a second writer


def _copy_voter(site, source):
    copy = site.add_machine("staging")
    source.process.send_signal(signal.SIGSTOP)
    try:
        _copy(source.data, copy.data)
    finally:
        source.process.send_signal(signal.SIGCONT)
    return copy


def _isolate(copy, copies):
    """Replace production's addresses, as a separate network with the same addresses would."""
    del copy.environment["CLUSTER_NODES"]
    ports = {name: int(each.environment["CLUSTER_PORT"]) for name, each in copies.items()}
    book = AddressBook(copy.data / "cluster" / ADDRESSES)
    book.update(
        {each: ("127.0.0.1", ports.get(name_of(each)) or free_port()) for each in book.addresses}
    )


def _started_stale(node):
    return node.operator("GET", "/cluster")["started_stale"]


def roll_back_follower(site, random):
    """Return one of three voters to an earlier volume snapshot. No write may be lost."""
    if len(site.voters) < 3 or not all_running(site):
        return False
    member = random.choice(site.voters)
    succeed(member, "cluster", "status", "--wait")
    while_stopped([member], take_snapshot)
    site.check()
    revoke(site, random)
    succeed(member, "cluster", "status", "--wait")
    return while_stopped([member], return_to_snapshot)


def roll_back(site, random):
    """Return all voters to an earlier volume snapshot, while the replicas keep running."""
    if not all_running(site):
        return False
    with site.publisher.paused():
        while_stopped(site.voters, take_snapshot)
        at_snapshot = site.ledger.copy()
    for _ in range(3):
        site.check()
    with site.publisher.paused():
        while_stopped(site.voters, return_to_snapshot)
        site.ledger = at_snapshot
    site.wait_until_ready()
    revoke(site, random)
    return take_over(site, site.voters[0])


def while_stopped(nodes, action):
    for node in nodes:
        node.kill()
    for node in nodes:
        action(node.data)
    for node in nodes:
        node.launch()
    for node in nodes:
        node.wait_until_live()


def take_snapshot(data):
    _copy(data, data.with_name("snapshot"))


def return_to_snapshot(data):
    shutil.rmtree(data)
    data.with_name("snapshot").rename(data)


def restore(site, random):
    """Lose every member, and recover from the backup directory."""
    if site.backed_up is None:
        back_up(site, random)
        site.check()
    delete_departed(site, random)
    count, first = len(site.voters), site.voters[0]
    with site.publisher.paused():
        for member in site.members:
            member.erase()
        site.voters, site.replicas, site.ledger = [], [], site.backed_up.copy()
    if random.random() < 0.5:  # the service restarts on the empty volume before anyone notices
        first.start()
        _back_up_twice(first)
        first.erase()
    first.command("backup", "restore", str(site.backups), *site.passphrase_option)
    first.start()
    site.voters.append(first)
    for _ in range(count - 1):
        add_member(site, first, replica=False)
    take_over(site, first)


def migrate(site, random):
    """Move the objects between the disks and the bucket, by the manual's procedure."""
    if not site.bucket or not all_running(site):
        return False
    target = "s3" if site.settings["STORAGE_TYPE"] == "local" else "local"
    succeed(random.choice(site.voters), "storage", "migration", "start", "--to", target, *TIMEOUT)
    for member in site.members:
        assert member.stop() == 0
        member.environment["STORAGE_TYPE"] = target
        member.start()
        site.check()
    succeed(random.choice(site.voters), "storage", "migration", "finish", *TIMEOUT)
    # Only `finish` copies an upload that was in progress when the migration started.
    site.settings["STORAGE_TYPE"] = target
    return back_up(site, random)  # an older backup expects its objects in the former storage
