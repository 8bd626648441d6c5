"""Runs one seed: a random sequence of steps, with the invariants checked after each."""

import shutil
import tempfile
import time
import traceback
from pathlib import Path
from random import Random

from tests import ports
from tests.operator_model import (
    data_steps,
    disk_steps,
    drill_steps,
    membership_steps,
    mirror_steps,
    outage_steps,
    recovery_steps,
    replacement_steps,
)
from tests.operator_model.manual_site import ListedSite, ManualSite
from tests.operator_model.site import Site
from tests.programs import require

STEPS = 10
TOPOLOGIES = (Site, Site, Site, ManualSite, Site, ListedSite, ListedSite, ManualSite)
WEIGHTS = {
    membership_steps.join: 4,
    membership_steps.join_replica: 2,
    membership_steps.replace: 3,
    membership_steps.leave: 2,
    membership_steps.remove: 3,
    membership_steps.promote: 3,
    membership_steps.demote: 2,
    membership_steps.kill: 3,
    membership_steps.mistake_the_dead_member: 4,
    membership_steps.restart: 4,
    membership_steps.delete_departed: 3,
    data_steps.revoke: 2,
    data_steps.sweep: 2,
    data_steps.back_up: 2,
    data_steps.clone: 2,
    data_steps.clone_cluster: 2,
    data_steps.roll_back_follower: 2,
    data_steps.roll_back: 2,
    data_steps.restore: 2,
    data_steps.migrate: 8,
    disk_steps.corrupt_object: 3,
    disk_steps.fill_backup_volume: 2,
    mirror_steps.operate_mirror: 2,
    outage_steps.drain_everything: 1,
    outage_steps.fill_data_disks: 1,
    outage_steps.lose_quorum: 1,
    outage_steps.stop_bucket: 2,
    outage_steps.unmount_storage: 1,
    outage_steps.restart_nearly_full: 1,
    replacement_steps.replace_dead: 3,
    replacement_steps.replace_dead_by_command: 3,
    recovery_steps.restore_intact: 3,
    recovery_steps.recover: 3,
    recovery_steps.restore_after_the_others: 4,
}
INCREMENTAL = {
    disk_steps.corrupt_backup: 5,
    disk_steps.kill_during_backup: 6,
    disk_steps.fill_backup_volume: 4,
}
DRILLS = {
    drill_steps.drill_untouched: 1,
    drill_steps.drill_carelessly: 1,
    drill_steps.drill_with_takeover: 1,
}
"""These use production's backup directory from another machine."""


def run(seed, folder, opening=(), backup_type="archive", length=STEPS):
    """Run a seed, and return the names of its steps. The seed determines the steps, not the timing.

    The steps in `opening` run first, on three voters.
    """
    require("nginx")
    require("haproxy")
    random, steps = Random(seed), []
    topology = TOPOLOGIES[seed % len(TOPOLOGIES)]
    weights = WEIGHTS | DRILLS if topology.shares_backups else WEIGHTS
    if backup_type == "incremental":
        weights = weights | INCREMENTAL
    # S3 doubles the cost of a seed.
    site = topology(folder, with_bucket=seed % 4 == 0, backup_type=backup_type)
    try:
        site.open()
        for _ in range(2 if opening else random.choice([0, 2, 2])):
            membership_steps.join(site, random)
        for step in opening:
            steps.append(step.__name__)
            assert step(site, random) is not False, "the step does not apply"
            site.check()
        while len(steps) < length:
            (step,) = random.choices(list(weights), list(weights.values()))
            steps.append(step.__name__)
            if step(site, random) is False:
                steps.pop()
            else:
                site.check()
        site.check(everywhere=True)
        for machine in site.machines:
            assert "Traceback" not in machine.log_text(), machine.log
    except Exception as error:
        error.add_note(f"seed {seed}, steps: {', '.join(steps)}; logs are in {folder}")
        raise
    finally:
        site.close()
    return steps


def take_ports(parts, count):
    """A stopped node's fixed ports look free, so each process needs its own range."""
    ports.use_part(parts.get(), count)


def run_and_report(seed, backup_type):
    """Return the seed's steps, or None if it failed. A failed seed's directory is retained."""
    folder, started = Path(tempfile.mkdtemp(prefix=f"seed{seed}-")), time.monotonic()
    try:
        steps = run(seed, folder, backup_type=backup_type)
    except Exception:
        print(f"seed {seed} FAILED\n{traceback.format_exc()}", flush=True)
        return None
    shutil.rmtree(folder)
    print(
        f"seed {seed} passed in {time.monotonic() - started:.0f} s: {' '.join(steps)}", flush=True
    )
    return steps
