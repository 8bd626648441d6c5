"""Whether clients can download and publish, for each combination of the members' checks."""

import pytest

from hexhub.health.service_state import Readiness, ServiceState, decide
from hexhub.monitoring.findings import conditions
from hexhub.monitoring.findings.finding import Finding
from hexhub.monitoring.findings.service import check_service

READY, FULL = Readiness(), Readiness(publish="disk full")
DRAINED = Readiness(download="drained", publish="drained")


@pytest.mark.parametrize(
    ("members", "has_quorum", "writers", "expected"),
    [
        ((READY, READY, READY), True, 3, (True, True)),
        ((DRAINED, DRAINED, READY), True, 3, (True, True)),
        ((DRAINED, DRAINED, DRAINED), True, 3, (False, False)),
        ((FULL, READY, READY), True, 2, (True, True)),
        ((FULL, FULL, READY), True, 1, (True, False)),
        ((FULL, FULL, FULL), True, 0, (True, False)),
        ((READY,), False, 3, (True, False)),
        ((None, None, READY), True, 3, (True, True)),
        ((None, DRAINED, DRAINED), True, 3, (None, None)),
        ((None,), False, 1, (None, False)),
    ],
)
def test_the_answers_follow_the_members_checks(members, has_quorum, writers, expected):
    named = dict(zip("abc", members, strict=False))
    state = decide(named, has_quorum=has_quorum, writers=writers, writers_min=2)
    assert (state.can_download, state.can_publish) == expected
    assert all(bool(reason) != bool(can) for can, reason in state.answers().values())
    assert len(list(check_service(state))) == (False in expected)


def test_the_reason_names_each_member_once():
    state = decide({"c": DRAINED, "b": FULL, "a": DRAINED}, has_quorum=True)
    expected = "Clients can download. Clients cannot publish (a, c: drained; b: disk full)."
    assert state.describe() == expected


def test_the_status_of_an_older_node_is_unknown():
    state = ServiceState.from_status({"node": "a", "quorum": True})
    assert (state.can_download, state.can_publish, state.failing()) == (None, None, [])


@pytest.mark.parametrize("level", ["bad", "note"])
def test_no_other_cause_lowers_an_outage_below_a_problem(level):
    outage = list(check_service(decide({"a": DRAINED}, has_quorum=True)))
    for cause in conditions.CAUSES.keys() - {"outage"}:
        found = conditions.group([*outage, Finding("x", level, "", cause=cause)])
        (entry,) = (each for each in found if outage[0] in (*each.findings, *each.related))
        assert entry.impact == "problem", cause
