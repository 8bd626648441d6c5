"""The full-text index of documentation: one SQLite file with FTS5, used by one thread at a time."""

from __future__ import annotations

import heapq
import sqlite3
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from pathlib import Path

import msgspec

from hexhub.derived.package_values import Name
from hexhub.services.search.fulltext import matching, ranking
from hexhub.services.search.fulltext.entries import AnalyzedDocs
from hexhub.services.search.fulltext.excerpts import Excerpts
from hexhub.services.search.fulltext.phrases import Phrase
from hexhub.services.search.sources import Item

FORMAT = 3
ROW_SIZE = 64
ENTRY_BITS = 15
"""An entry's ID is its package's ID, followed by this many bits. They hold `sources.ITEMS_MAX`."""
RANKED_MAX = 60
"""The best matches that `ranking` orders. The number is fixed, so that pages do not overlap."""
POSTINGS_MAX = 100_000
"""Bounds the time and memory of one lookup."""

TABLES = """
create table if not exists sources (
  id integer primary key, repository text not null, package text not null,
  version text not null, checksum text not null, size integer not null, is_partial integer not null,
  unique (repository, package)
);
create virtual table if not exists items using fts5 (
  kind unindexed, ref unindexed, title unindexed, body unindexed, tokens,
  tokenize = ascii, detail = none, columnsize = 0
);
create table if not exists spellings (
  source integer, initial text, length integer, words text, primary key (source, initial, length)
);
create table if not exists erased (at integer);
attach ':memory:' as search;
create table search.scope (source integer primary key);
"""


@dataclass(frozen=True, slots=True)
class Hit:
    """A search result. `excerpt` is plain text in pieces; every second piece is a match."""

    repository: str
    package: str
    version: str
    kind: str
    ref: str
    title: str
    excerpt: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class Results:
    """A page of hits. `corrected` is the text that was searched instead of a misspelled one."""

    hits: Sequence[Hit] = ()
    corrected: str | None = None
    is_complete: bool = True


@dataclass(frozen=True, slots=True)
class IndexedPackage:
    """The indexed version of a package, its archive's checksum in hex, and its number of entries."""

    id: int
    repository: str
    package: str
    version: str
    checksum: str
    size: int
    is_partial: bool


def _files(path: Path) -> list[Path]:
    return [path.with_name(path.name + suffix) for suffix in ("", "-wal", "-shm")]


def disk_size(path: Path) -> int:
    """Return the size of an index's files."""
    return sum(file.stat().st_size for file in _files(path) if file.exists())


def delete_files(path: Path) -> None:
    """Delete an index that is not open."""
    for file in _files(path):
        file.unlink(missing_ok=True)


def estimate_size(docs: AnalyzedDocs) -> int:
    """Return the space that `put` needs. It writes the rows and their postings, first to its log."""
    texts = (item.ref + item.title + item.text + tokens for item, tokens in docs.entries)
    return 3 * sum(len(text) + ROW_SIZE for text in texts)


class Index:
    """The SQLite index. Every method blocks, so call it on a thread."""

    def __init__(self, path: Path) -> None:
        path.parent.mkdir(parents=True, exist_ok=True)
        self._path = path
        try:
            self._open()
        except sqlite3.DatabaseError:
            # Derived data: a file that cannot be read is created again.
            delete_files(path)
            self._open()

    def _open(self) -> None:
        connection = sqlite3.connect(self._path, check_same_thread=False)
        try:
            connection.execute("pragma journal_mode = wal")
            connection.execute("pragma synchronous = off")
            (format_,) = connection.execute("pragma user_version").fetchone()
            if format_ not in (0, FORMAT):
                raise sqlite3.DatabaseError("another format")
            connection.executescript(TABLES)
            connection.execute(f"pragma user_version = {FORMAT}")
            rows = connection.execute("select * from sources").fetchall()
        except BaseException:
            connection.close()
            raise
        self._connection = connection
        self._packages = {(row[1], row[2]): IndexedPackage(*row) for row in rows}

    def packages(self) -> dict[Name, IndexedPackage]:
        """Return the indexed packages."""
        return dict(self._packages)

    def put(
        self,
        name: Name,
        version: str,
        checksum: str,
        docs: AnalyzedDocs,
        *,
        is_partial: bool = False,
    ) -> IndexedPackage:
        """Index a package's documentation, which replaces the former one."""
        values = (*name, version, checksum, len(docs.entries), is_partial)
        with self._connection as connection:
            self._delete_rows(name)
            cursor = connection.execute(
                "insert into sources values (null, ?, ?, ?, ?, ?, ?)", values
            )
            source = cursor.lastrowid
            assert source is not None
            connection.executemany(
                "insert into items (rowid, kind, ref, title, body, tokens) values (?, ?, ?, ?, ?, ?)",
                (
                    (entry, item.kind, item.ref, item.title, item.text, tokens)
                    for entry, (item, tokens) in enumerate(docs.entries, source << ENTRY_BITS)
                ),
            )
            connection.executemany(
                "insert into spellings values (?, ?, ?, ?)",
                ((source, *key, " ".join(words)) for key, words in sorted(docs.spellings.items())),
            )
        self._packages[name] = IndexedPackage(source, *values)
        return self._packages[name]

    def remove(self, name: Name) -> None:
        """Remove a package's documentation."""
        with self._connection:
            self._delete_rows(name)
        self._packages.pop(name, None)

    def is_erased(self, removals: int) -> bool:
        """Whether `erase_deleted` has run for this value."""
        query = "select coalesce(max(at), 0) from erased"
        return bool((removals,) == self._connection.execute(query).fetchone())

    def erase_deleted(self, removals: int) -> None:
        """Rewrite the files without deleted text, and record `removals`. Slow.

        FTS5 only marks deleted entries, and SQLite leaves them in free pages and in its log.
        """
        connection = self._connection
        with connection:
            connection.execute("insert into items (items) values ('optimize')")
        connection.execute("vacuum")
        connection.execute("pragma wal_checkpoint(truncate)")
        with connection:
            connection.execute("delete from erased")
            connection.execute("insert into erased values (?)", (removals,))

    def _delete_rows(self, name: Name) -> None:
        if (found := self._packages.get(name)) is not None:
            execute, first = self._connection.execute, found.id << ENTRY_BITS
            execute("delete from items where rowid >= ? and rowid < ?", (first, first + found.size))
            execute("delete from spellings where source = ?", (found.id,))
            execute("delete from sources where id = ?", (found.id,))

    def find(self, text: str, names: Iterable[Name], limit: int, offset: int = 0) -> Results:
        """Return the best matches in these packages. No other package affects the result."""
        packages = [self._packages[name] for name in sorted(self._packages.keys() & names)]
        phrase = Phrase.parse(text)
        if not packages or not phrase.words:
            return Results()
        with self._connection:
            matches = matching.match(_Postings(self._connection, packages), phrase)
        # IDs differ between nodes, so package names break ties.
        positions = {each.id: position for position, each in enumerate(packages)}
        best = _select_best(matches.scores, positions, max(RANKED_MAX, offset + limit))
        items = self._read(best[:RANKED_MAX])
        shown = [*ranking.rank(matches, items), *best[RANKED_MAX:]][offset : offset + limit]
        items |= self._read([entry for entry in shown if entry not in items])
        hits, excerpts = [], Excerpts(matches.phrase)
        for entry in shown:
            item, source = items[entry], packages[positions[entry >> ENTRY_BITS]]
            release = (source.repository, source.package, source.version)
            hits.append(Hit(*release, item.kind, item.ref, item.title, excerpts.build(item.text)))
        is_corrected = hits and matches.phrase != phrase
        return Results(hits, " ".join(matches.phrase.words) if is_corrected else None)

    def _read(self, entries: list[int]) -> dict[int, Item]:
        """Return the entries in the given order."""
        rows = self._connection.execute(
            "select rowid, kind, ref, title, body from items "
            "where rowid in (select value from json_each(?))",
            (str(entries),),
        )
        items = {entry: Item(*values) for entry, *values in rows}
        return {entry: items[entry] for entry in entries}

    def close(self) -> None:
        self._connection.close()


class _Postings:
    """Implements `matching.Postings` for some packages.

    Each query returns one row, because every row releases the GIL and must acquire it again.
    """

    def __init__(self, connection: sqlite3.Connection, packages: list[IndexedPackage]) -> None:
        self._connection = connection
        self.size = sum(each.size for each in packages)
        ids = [each.id for each in packages]
        connection.execute("delete from scope")
        connection.execute("insert into scope select value from json_each(?)", (str(ids),))

    def lookup(self, *groups: Iterable[str]) -> list[int]:
        # Tokens are lowercase letters and digits, so a final `*` is their only FTS5 syntax.
        expression = " AND ".join(f"({' OR '.join(tokens)})" for tokens in groups)
        (entries,) = self._connection.execute(
            "select json_group_array(rowid) from (select rowid from items where items match ? "
            f"and rowid >> {ENTRY_BITS} in scope limit ?)",
            (expression, POSTINGS_MAX),
        ).fetchone()
        return msgspec.json.decode(entries, type=list[int])

    def vocabulary(self, word: str) -> set[str]:
        (words,) = self._connection.execute(
            "select group_concat(words, ' ') from spellings "
            "where source in scope and initial = ? and length between ? and ?",
            (word[0], len(word) - 1, len(word) + 1),
        ).fetchone()
        return set((words or "").split())


def _select_best(scores: matching.Scores, positions: dict[int, int], count: int) -> list[int]:
    lowest = min(heapq.nlargest(count, scores.values()), default=0.0)
    best = sorted(
        (-score, positions[entry >> ENTRY_BITS], entry)
        for entry, score in scores.items()
        if score >= lowest
    )
    return [entry for _, _, entry in best[:count]]
