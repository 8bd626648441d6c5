"""A few seeds of the operator model. `python -m tests.operator_model 0 100` runs more."""

import pytest

from tests.operator_model import scenario


@pytest.mark.parametrize("seed", [0, 1, 2])
def test_no_sequence_of_commands_loses_a_write(seed, tmp_path):
    assert len(scenario.run(seed, tmp_path)) == scenario.STEPS
