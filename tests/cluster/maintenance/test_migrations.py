"""Schema and format migrations, and the refusal of newer data."""

from __future__ import annotations

from pathlib import Path

import msgspec
import pytest

from cluster import (
    DataInUse,
    Node,
    NotJoined,
    Record,
    Schema,
    SchemaTooNew,
    Transaction,
    plan,
    restore,
    store,
)
from cluster.consensus import journal
from cluster.consensus.journal import Journal
from cluster.maintenance import migrate
from cluster.storage import log_entries
from cluster.storage.log_entries import VERSION
from cluster.storage.log_file import Log
from cluster.transport.handshake import Hello
from tests.cluster.conftest import OpenNode
from tests.cluster.members import Members, get, written
from tests.cluster.tables import put
from tests.support.polling import eventually

first = Schema(number=1)


@first.table("people", key=("name",))
class PersonWas(Record, kw_only=True):
    name: str
    mail: str = ""


second = Schema(number=2)
"""Names are kept in lower case, addresses became several and are an index."""


@second.table("people", key=("name",), indexes={"mail": ("mails",)})
class Person(Record, kw_only=True):
    name: str
    mail: str = ""
    mails: tuple[str, ...] = ()


@second.table("domains", key=("name",))
class Domain(Record, kw_only=True):
    name: str
    people: int = 0


@second.migration(2)
def split_addresses(tx: Transaction) -> None:
    for was in tx.scan(Person):
        mails = tuple(was.mail.split(",")) if was.mail else ()
        tx.delete(was)
        tx.put(msgspec.structs.replace(was, name=was.name.lower(), mail="", mails=mails))
        for name in {mail.partition("@")[2] for mail in mails}:
            domain = tx.get(Domain, name) or Domain(name=name)
            tx.put(msgspec.structs.replace(domain, people=domain.people + 1))


third = Schema(number=3)


@third.table("people", key=("name",), indexes={"mail": ("mails",), "back": ("backwards",)})
class PersonNow(Person, kw_only=True):
    @property
    def backwards(self) -> str:
        return self.name[::-1]


async def old_rows(open_node: OpenNode, count: int = 2) -> None:
    node = await open_node(first)

    def fill(tx: Transaction) -> None:
        tx.put(PersonWas(name="Ann", mail="ann@a.org,ann@b.org"))
        tx.put(PersonWas(name="Bob"))
        for at in range(count - 2):
            tx.put(PersonWas(name=f"P{at:05}", mail="x" * 100))

    await node.store.transact(fill)
    await node.close()


def check(node: Node) -> None:
    with node.store.view() as view:
        assert view.get(Person, "ann") == Person(name="ann", mails=("ann@a.org", "ann@b.org"))
        assert view.get(Person, "Ann") is None
        assert [person.name for person in view.find(Person, "mail", "ann@b.org")] == ["ann"]
        domains = [(domain.name, domain.people) for domain in view.scan(Domain) if domain.name]
        assert domains == [("a.org", 1), ("b.org", 1)]


async def test_older_rows_are_migrated_at_start_after_a_snapshot(
    open_node: OpenNode, tmp_path: Path
) -> None:
    await old_rows(open_node)
    node = await open_node(second)
    check(node)
    await node.close()
    node = await open_node(second)
    check(node)
    await node.close()
    restore(tmp_path / "before", tmp_path / "data" / "snapshots", name="n")
    before = await open_node(first, directory=tmp_path / "before")
    with before.store.view() as view:
        assert [person.name for person in view.scan(PersonWas)] == ["Ann", "Bob"]


async def test_a_migration_runs_once(open_node: OpenNode) -> None:
    await old_rows(open_node)
    node = await open_node(second)
    applied = node.store.applied
    await node.close()
    node = await open_node(second)
    assert node.store.applied == applied + 1  # the entry of the new term, nothing else


async def test_a_migration_larger_than_an_entry_is_still_one_step(open_node: OpenNode) -> None:
    await old_rows(open_node, count=7000)
    watching = Schema(number=2)

    @watching.table("people", key=("name",), indexes={"mail": ("mail",)})
    class Watched(Record, kw_only=True):
        name: str
        mail: str = ""

    node = await open_node(watching)
    with node.store.view() as view:
        assert sum(1 for _ in view.find(Watched, "mail", "x" * 100)) == 6998
    await node.close()


@pytest.mark.release
async def test_an_interrupted_migration_restarts_from_the_beginning(
    open_node: OpenNode, monkeypatch: pytest.MonkeyPatch
) -> None:
    await old_rows(open_node, count=7000)
    real = store.Store.propose
    proposed: list[object] = []

    async def cut_off(self: store.Store, word: object, deadline: float) -> object:
        proposed.append(word)
        if type(word).__name__ == "Migrate":
            raise RuntimeError("pulled the plug")
        return await real(self, word, deadline)  # type: ignore[arg-type]

    with monkeypatch.context() as patch:
        patch.setattr(store.Store, "propose", cut_off)
        patch.setattr(migrate, "PART_BYTES_MAX", 100_000)
        with pytest.raises(RuntimeError, match="plug"):
            await open_node(second)
    assert len(proposed) > 5
    node = await open_node(second)
    check(node)
    with node.store.view() as view:
        assert view.count(Person) == 7000


async def test_a_new_index_lists_the_old_rows(open_node: OpenNode) -> None:
    await old_rows(open_node)
    await (await open_node(second)).close()
    node = await open_node(third)
    with node.store.view() as view:
        assert [person.name for person in view.find(PersonNow, "back")] == ["bob", "ann"]
        assert [person.name for person in view.find(PersonNow, "mail")] == ["ann", "ann"]


async def test_a_new_index_rewrites_only_the_rows_that_it_lists(open_node: OpenNode) -> None:
    sparse = Schema(number=2)

    @sparse.table("people", key=("name",), indexes={"ann": ("if_ann",)})
    class Sparse(PersonWas, kw_only=True):
        @property
        def if_ann(self) -> str | None:
            return self.name if self.name.lower() == "ann" else None

    await old_rows(open_node)
    node = await open_node(sparse)
    with node.store.view() as view:
        (listed,) = view.find(Sparse, "ann")
        (omitted,) = (row for row in view.scan(Sparse) if row != listed)
        assert view.revision(Sparse, omitted.name) < view.revision(Sparse, listed.name)


async def test_an_index_is_added_while_its_table_is_written(open_node, monkeypatch):
    indexed = Schema(number=2)

    @indexed.table("people", key=("name",), indexes={"mail": ("mail",)})
    class Indexed(PersonWas, kw_only=True):
        pass

    await old_rows(open_node, 3000)
    propose, writes = store.Store.propose, []

    async def write_first(self, word, deadline):
        """Change another row before each step, which conflicts with many of the batches."""
        writes.append(Indexed(name=f"P{len(writes) * 97 % 2998:05}", mail="changed"))
        await self.transact(put, writes[-1])
        return await propose(self, word, deadline)

    monkeypatch.setattr(store.Store, "propose", write_first)
    node = await open_node(indexed)
    with node.store.view() as view:
        assert view.schema_number == 2
        assert set(view.find(Indexed, "mail", "changed")) == set(writes)
        assert len(list(view.find(Indexed, "mail"))) == 3000


async def test_the_plan_lists_the_pending_migrations_and_indexes(
    open_node: OpenNode, tmp_path: Path
) -> None:
    data = tmp_path / "data"
    assert plan(data, second) is None
    await old_rows(open_node)
    found = plan(data, second)
    assert found is not None
    assert (found.schema, found.knows_schema, found.changes) == (1, 2, True)
    assert (found.migrations, found.indexed, found.members) == ((2,), ("people",), ("n1",))
    assert (unchanged := plan(data, first)) is not None
    assert not unchanged.changes
    node = await open_node(second)
    check(node)
    with pytest.raises(DataInUse):
        plan(data, second)
    await node.close()
    with pytest.raises(SchemaTooNew, match="schema 2, this program knows 1"):
        plan(data, first)
    assert (third_start := plan(data, third)) is not None
    assert (third_start.migrations, third_start.indexed) == ((), ("people",))


async def test_tables_with_a_newer_schema_are_refused_and_unchanged(open_node: OpenNode) -> None:
    await old_rows(open_node)
    await (await open_node(second)).close()
    with pytest.raises(SchemaTooNew, match="schema 2, this program knows 1"):
        await open_node(first)
    node = await open_node(second)
    check(node)


async def test_a_newer_log_entry_version_prevents_startup(
    open_node: OpenNode, tmp_path: Path
) -> None:
    await old_rows(open_node)
    journal = Journal(Log(tmp_path / "data" / "raft", map_size=1 << 20))
    journal.add(bytes([0, VERSION + 1]) + b"words of tomorrow", journal.last_index + 1, 1)
    journal.close()
    with pytest.raises(SchemaTooNew, match="newer version"):
        await open_node(first)


async def test_a_directory_of_a_newer_format_is_refused(
    open_node: OpenNode, tmp_path: Path
) -> None:
    await old_rows(open_node)
    log = Log(tmp_path / "data" / "raft", map_size=1 << 20)
    identity = msgspec.msgpack.decode(log.values()[b"identity"])
    log.write(None, None, (), {b"identity": msgspec.msgpack.encode(identity | {"format": 2})})
    log.close()
    with pytest.raises(SchemaTooNew, match="format 2, this program knows 1"):
        await open_node(first)


async def test_an_upgraded_journal_format_excludes_older_programs(
    open_node: OpenNode, monkeypatch: pytest.MonkeyPatch
) -> None:
    await old_rows(open_node)
    monkeypatch.setattr(journal, "FORMAT", 2)
    node = await open_node(first)
    assert get(node, PersonWas, "Ann") is not None
    await node.close()
    monkeypatch.setattr(journal, "FORMAT", 1)
    with pytest.raises(SchemaTooNew, match="format 2, this program knows 1"):
        await open_node(first)


async def test_a_single_node_upgrades_its_entry_version_and_reads_old_entries(
    open_node: OpenNode, monkeypatch: pytest.MonkeyPatch
) -> None:
    await old_rows(open_node)
    monkeypatch.setattr(log_entries, "VERSION", 3)
    node = await open_node(first)
    assert node.store.entry_version == 3
    await node.store.transact(put, PersonWas(name="Cid"))
    await node.snapshot()
    await node.close()
    node = await open_node(first)
    assert [get(node, PersonWas, name).name for name in ("Ann", "Cid")] == ["Ann", "Cid"]
    await node.close()
    monkeypatch.setattr(log_entries, "VERSION", 1)
    with pytest.raises(SchemaTooNew, match="version 3, this program knows 1"):
        await open_node(first)


async def test_the_entry_version_rises_after_every_member_supports_it(
    members: Members, monkeypatch: pytest.MonkeyPatch
) -> None:
    older = {"a", "b", "c", "d"}
    real = Node._hello

    def hello(node: Node) -> Hello:
        return msgspec.structs.replace(real(node), words=1 if node.settings.name in older else 3)

    monkeypatch.setattr(Node, "_hello", hello)
    nodes = list(await members.three(schema=first))
    monkeypatch.setattr(log_entries, "VERSION", 3)
    older -= {"a", "b"}
    for at, name in enumerate("ab"):
        nodes[at] = await members.reopen(name, schema=first, bind=nodes[at].address)
        await written(nodes[at], put, PersonWas(name=name))
    await nodes[0].transfer("a")
    await eventually(lambda: nodes[0].raft.ready and len(nodes[0]._versions.hellos) == 2)
    leader = nodes[0]
    await written(leader, put, PersonWas(name="d"))  # a rejected proposal would hide a wrong raise
    await leader._maintenance._raise_versions(leader.raft, leader._rows, leader.raft.members)
    assert [node.store.entry_version for node in nodes] == [1, 1, 1], "c does not read them"
    older.remove("c")
    nodes[2] = await members.reopen("c", schema=first, bind=nodes[2].address)
    await eventually(lambda: all(node.store.entry_version == 3 for node in nodes))
    await written(nodes[2], put, PersonWas(name="c"))
    for node in nodes:
        await eventually(lambda node=node: get(node, PersonWas, "c") is not None)  # type: ignore[misc]
        assert node.raft.journal[-1][0][:2] == bytes([0, 3])
    with pytest.raises(NotJoined, match=r"written in version 3, d .* reads up to 1"):
        await members.join("d", nodes[0], schema=first)


async def test_a_cluster_migrates_once_after_the_last_member_is_upgraded(
    members: Members,
) -> None:
    """One after the other runs the newer code; writes go on meanwhile, and who is late is refused."""
    nodes = list(await members.three(schema=first))

    def fill(tx: Transaction) -> None:
        tx.put(PersonWas(name="Ann", mail="ann@a.org,ann@b.org"))
        tx.put(PersonWas(name="Bob"))

    await nodes[0].store.transact(fill)
    for at, name in enumerate("abc"):
        nodes[at] = await members.reopen(name, schema=second, bind=nodes[at].address)
        if name != "c":
            await written(nodes[at], put, Person(name=f"During {name}"))
            await nodes[at].store.barrier()
            assert get(nodes[at], Person, "Ann") is not None, "it is too early"
    await eventually(lambda: all(get(node, Person, "ann") is not None for node in nodes))
    for node in nodes:
        check(node)
        assert [get(node, Person, f"during {name}").name for name in "ab"]
    await nodes[2].close()
    with pytest.raises(SchemaTooNew, match="schema 2, this program knows 1: start the newer"):
        await members.open("c", schema=first)
    with pytest.raises(NotJoined, match=r"schema 2, d .* at 1: upgrade d"):
        await members.join("d", nodes[0], schema=first)


async def test_a_write_committed_during_a_migration_is_not_overwritten(open_node, monkeypatch):
    await old_rows(open_node)
    propose, pending = store.Store.propose, [Person(name="Bob", mail="bob@c.org")]

    async def write_first(self, word, deadline):
        if isinstance(word, log_entries.Migrate) and pending:
            await self.transact(put, pending.pop())
        return await propose(self, word, deadline)

    monkeypatch.setattr(store.Store, "propose", write_first)
    node = await open_node(second)
    assert get(node, Person, "bob").mails == ("bob@c.org",)


async def test_an_old_member_that_missed_the_migration_is_refused(members):
    a, b, c = await members.three(schema=first)
    await c.close()
    shape = msgspec.msgpack.encode(first.shape)
    for node in (a, b):
        node.schema = second
    assert await migrate._propose(a.store, (), (), 2, shape)
    await b.store.barrier()
    c = await members.open("c", schema=first, bind=c.address)
    await eventually(lambda: any("upgrade c" in why for why in c.status().refused.values()))
    assert (c.store.schema_number, c.status().quorum) == (1, False)
