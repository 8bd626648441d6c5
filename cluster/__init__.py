"""Typed tables with serializable transactions, replicated through Raft.

The names in `__all__` are the public API. Submodules are internal.
"""

from cluster.errors import (
    ClusterError,
    Conflict,
    Damaged,
    DataInUse,
    DiskFailed,
    DiskFull,
    DiskReadOnly,
    KeyInvalid,
    LinkRefused,
    NoLeader,
    NoQuorum,
    NotJoined,
    OutcomeUnknown,
    Overloaded,
    SchemaTooNew,
    TooLarge,
)
from cluster.node import Node
from cluster.offline import (
    addresses_on_disk,
    members_on_disk,
    plan,
    recover,
    replicas_on_disk,
    restore,
)
from cluster.other_clusters import OtherCluster
from cluster.plan import Plan
from cluster.settings import NodeSettings, using_disk_reserve
from cluster.status import Figures, Member, MemberReport, Status
from cluster.store import Change, Store
from cluster.table import Record, Schema
from cluster.view import Transaction, View

__all__ = [
    "Change",
    "ClusterError",
    "Conflict",
    "Damaged",
    "DataInUse",
    "DiskFailed",
    "DiskFull",
    "DiskReadOnly",
    "Figures",
    "KeyInvalid",
    "LinkRefused",
    "Member",
    "MemberReport",
    "NoLeader",
    "NoQuorum",
    "Node",
    "NodeSettings",
    "NotJoined",
    "OtherCluster",
    "OutcomeUnknown",
    "Overloaded",
    "Plan",
    "Record",
    "Schema",
    "SchemaTooNew",
    "Status",
    "Store",
    "TooLarge",
    "Transaction",
    "View",
    "addresses_on_disk",
    "members_on_disk",
    "plan",
    "recover",
    "replicas_on_disk",
    "restore",
    "using_disk_reserve",
]
