"""A few seeds of the operator model. `python -m tests.operator_model 0 100` runs more."""

import os

import pytest

from tests.operator_model import scenario
from tests.operator_model.data_steps import clone_cluster, migrate
from tests.operator_model.disk_steps import (
    corrupt_backup,
    corrupt_object,
    fill_backup_volume,
    kill_during_backup,
)
from tests.operator_model.drill_steps import drill_carelessly, drill_untouched, drill_with_takeover
from tests.operator_model.membership_steps import join_replica
from tests.operator_model.mirror_steps import operate_mirror
from tests.operator_model.outage_steps import (
    drain_everything,
    fill_data_disks,
    lose_quorum,
    restart_nearly_full,
    stop_bucket,
    unmount_storage,
)
from tests.operator_model.recovery_steps import recover, restore_after_the_others, restore_intact
from tests.operator_model.replacement_steps import replace_dead, replace_dead_by_command
from tests.programs import skip_or_fail

OPENINGS = {
    0: (migrate, drill_untouched, drill_carelessly),  # this seed has a bucket
    1: (replace_dead, restore_intact, clone_cluster),
    2: (replace_dead_by_command, recover, drill_with_takeover),
    3: (restore_after_the_others, clone_cluster),  # this seed has a ring of join targets
    5: (replace_dead, restore_after_the_others, restore_intact),  # and this one the member list
}
"""The steps that can put two hubs behind one URL, which a few random sequences would miss."""


@pytest.mark.parametrize("seed", OPENINGS)
def test_no_sequence_of_commands_loses_a_write(seed, tmp_path):
    assert len(scenario.run(seed, tmp_path, OPENINGS[seed])) == scenario.STEPS


@pytest.mark.parametrize("preparation", [(), (join_replica,)], ids=["voters", "replica"])
def test_the_reported_answers_equal_what_a_client_observes(tmp_path, preparation):
    opening = (*preparation, drain_everything, fill_data_disks, lose_quorum)
    assert len(scenario.run(6, tmp_path, opening, length=0)) == len(opening)


@pytest.mark.parametrize(
    ("seed", "opening"),
    [
        (0, (migrate, join_replica, stop_bucket)),
        (1, (unmount_storage,)),
        (1, (restart_nearly_full,)),
    ],
    ids=["bucket", "unmounted", "nearly-full"],
)
def test_the_status_is_true_during_a_storage_fault(tmp_path, seed, opening):
    assert len(scenario.run(seed, tmp_path, opening, length=0)) == len(opening)


@pytest.mark.parametrize(
    ("backup_type", "faults"),
    [("archive", ()), ("incremental", (corrupt_backup, kill_during_backup))],
)
def test_every_complete_backup_restores_after_disk_faults(tmp_path, backup_type, faults):
    if os.geteuid() != 0:
        skip_or_fail("only root can mount a volume to fill")
    opening = (operate_mirror, corrupt_object, fill_backup_volume, *faults)
    assert len(scenario.run(9, tmp_path, opening, backup_type)) == scenario.STEPS
