"""Every table declares how its size is bounded, and the declarations agree with the rest."""

import re

from hexhub.domain.cascade.table_bounds import Accumulates, AtMost, Bound, Expires
from hexhub.domain.cascade.table_lifecycles import LIFECYCLES, ChildOf, OfPackage
from hexhub.schema import schema
from tests.support.node import ROOT


def declared(kind):
    return [
        (table, each)
        for table, all_ in LIFECYCLES.items()
        for each in all_
        if isinstance(each, kind)
    ]


def first_column(page, heading=None):
    text = (ROOT / page).read_text()
    if heading:
        text = text.partition(f"# {heading}\n")[2].partition("\n#")[0]
    return set(re.findall(r"^\| `(\w+)` \|", text, re.MULTILINE))


def test_every_table_declares_exactly_one_bound():
    bounded = sorted(schema.of(table).name for table, _ in declared(Bound))
    assert bounded == sorted(table.name for table in schema), "see table_lifecycles.py"


def test_expiring_tables_name_a_background_task():
    tasks = first_column("docs/reference/background-tasks.md")
    assert {bound.task for _, bound in declared(Expires)} <= tasks


def test_the_manual_lists_the_tables_that_nothing_prunes():
    growing = {schema.of(table).name for table, _ in declared(Accumulates)}
    assert growing == first_column("docs/reference/storage.md", "Tables that grow")


def test_rows_that_are_bounded_by_a_parent_are_deleted_with_it():
    for table, bound in declared(AtMost):
        if bound.per is None:
            continue
        assert any(
            isinstance(link, OfPackage) or (isinstance(link, ChildOf) and link.parent is bound.per)
            for link in LIFECYCLES[table]
        ), table
        if bound.rows == 1:
            assert len(schema.of(table).key) == len(schema.of(bound.per).key), table
