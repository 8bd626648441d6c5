"""Names that other releases and log filters depend on survive a move or rename in the code."""

import re
from pathlib import Path
from typing import get_args

import cluster
from cluster.membership.membership_messages import Reply, Request


def test_membership_messages_keep_their_wire_tags():
    assert {each.__struct_config__.tag for each in get_args(Request | Reply)} >= {
        *("Standing", "Promise", "Fetch", "More", "Knock", "Remove", "Transfer"),
        *("FetchAsReplica", "AddReplica", "SetRole", "Stands", "Entries", "Done", "No"),
    }


def test_logger_names_do_not_depend_on_the_subject_folder():
    names = {
        name
        for file in Path(cluster.__file__).parent.glob("*/*.py")
        if file.parent.name != "discovery"
        for name in re.findall(r"getLogger\((.*)\)", file.read_text())
    }
    assert {'"cluster.raft"', '"cluster.node"'} <= names
    assert [name for name in names if not re.fullmatch(r'"cluster\.\w+"', name)] == []
