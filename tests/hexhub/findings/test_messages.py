"""A finding states only what its check established."""

import pytest

from hexhub.findings import storage, tables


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
