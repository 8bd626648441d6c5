"""Parameters of which the routine full run needs only some."""

import pytest


def cases(values, *, routine):
    """Return the values as parameters. Only the complete run has those that are not in `routine`."""
    assert set(routine) <= set(values), f"{routine} is not part of {values}"
    return [
        pytest.param(each, marks=() if each in routine else pytest.mark.matrix) for each in values
    ]
