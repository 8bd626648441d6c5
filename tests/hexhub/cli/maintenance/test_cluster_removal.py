"""The output of a member's removal."""

import pytest

from hexhub.cli.maintenance.cluster import show_removal


@pytest.mark.parametrize(("extra", "warns"), [({}, True), ({"lost": []}, False)])
def test_a_removal_by_an_older_node_warns_that_no_objects_were_copied(capsys, extra, warns):
    show_removal({"removed": "hub2", **extra}, False, "hub2")
    printed = capsys.readouterr()
    assert printed.out == "hub2 is no longer a member\n"
    assert ("copied no objects" in printed.err) == warns
