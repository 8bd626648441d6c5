"""The findings about tables that were set aside."""

import pytest

from hexhub.monitoring.findings.identity import identity_findings


@pytest.mark.parametrize(("role", "advice"), [("joining", "keep"), ("follower", "delete")])
def test_deleting_old_tables_is_advised_only_after_the_copy(role, advice):
    (finding,) = identity_findings({"role": role, "set_aside": {"/data/old": "they are damaged"}})
    assert finding.fix.startswith(f"{advice} /data/old")
