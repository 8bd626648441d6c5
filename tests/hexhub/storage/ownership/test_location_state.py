"""Every ownership status is presented as one of three states."""

import pytest

from hexhub.storage.ownership.location_state import present
from hexhub.storage.ownership.owner_markers import Status


@pytest.mark.parametrize("kind", ["storage", "backups"])
@pytest.mark.parametrize(
    ("status", "state", "command"),
    [
        *((Status(each), "owned", None) for each in ("owned", "empty")),
        *(
            (Status(each), "needs_takeover", "hexhub takeover")
            for each in ("shared", "foreign", "unclaimed", "stale")
        ),
        (Status("unknown"), "unusable", "hexhub cluster status"),
        (Status("foreign", needs_restore=True), "unusable", "hexhub backup restore"),
        (Status("empty", detachment="it lacks the releases"), "unusable", "hexhub config show"),
    ],
)
def test_each_status_has_a_state_a_reason_and_one_command(kind, status, state, command):
    presented = present(status, kind)
    assert (presented.state, presented.command) == (state, command)
    assert presented.reason
