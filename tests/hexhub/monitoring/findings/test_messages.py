"""A finding states only what its check established."""

import pytest

from hexhub.monitoring.findings import cluster, storage, tables


def test_an_incomplete_comparison_has_its_time_and_the_command_that_repeats_it():
    value = {"damage": None, "comparison": "incomplete", "checked_at": "2026-03-04T05:06:07Z"}
    (found,) = tables.check_comparison(value | {"not_compared": {"hub3": "unreachable"}})
    assert found.message.endswith("last check, at 2026-03-04 05:06 UTC: hub3 (unreachable)")
    assert "hexhub tables check" in found.fix


@pytest.mark.parametrize(("kind", "start"), [("local", "not needed"), ("s3", "verified")])
def test_only_a_bucket_is_reported_as_shared(kind, start):
    member = {"name": "hub2", "sharing": "verified", "storage": kind}
    status = {"problem": None, "sharing": "verified", "migration": "none", "members": [member]}
    (found,) = storage.check_sharing(status)
    assert (found.check, found.level) == ("shared storage", "ok")
    assert found.message.startswith(start)


def test_an_emptied_member_gets_no_remedy_for_a_healthy_one():
    refusal = "a and b belong to different clusters"
    member = {"name": "a", "address": "10.0.0.1:5000", "reachable": False}
    state = {"node": "b", "members": [member], "refused": {member["address"]: refusal}}
    (found,) = cluster.check_members(state)
    assert (found.members, found.fix) == (("a",), cluster.REPLACE)
    assert "b" not in found.message.split()


@pytest.mark.parametrize(
    ("offsets", "blamed"),
    [
        ({"a": 90.0, "b": 90.5}, ["own"]),
        ({"a": 90.0, "b": 0.0}, ["a"]),
        ({"a": 90.0, "b": None}, ["a"]),
        ({"a": 90.0, "b": -90.0}, ["a", "b"]),
        ({"a": 0.0, "b": 0.0}, []),
    ],
)
def test_the_clock_that_differs_from_the_others_is_blamed(offsets, blamed):
    found = [*cluster.check_clocks(offsets), *cluster.check_own_clock(offsets)]
    assert ["".join(f.members) or "own" for f in found if f.level == "bad"] == blamed
