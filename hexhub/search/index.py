"""The full-text index of documentation: one SQLite file with FTS5, used by one thread at a time."""

from __future__ import annotations

import re
import sqlite3
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from pathlib import Path

from hexhub.search.sources import Item

FORMAT = 1
BATCH = 500
MATCH_WORDS_MAX = 8
TIME_STEPS_MAX = 400
"""A query is aborted after this many progress callbacks (10,000 SQLite steps each)."""

STOP_WORD = re.compile(
    "a|an|and|are|can|do|does|for|from|how|i|in|is|it|my|of|on|should|the|to|we|what|when|where"
    "|which|why|with|you",
    re.IGNORECASE,
)
SENTENCE_WORDS_MIN = 3
"""Shorter queries keep their stop words: `from`, `where` and `with` are also function names."""
EXACT_NAME = "instr('.' || replace(title, ':', '.') || '/', ?) > 0 and instr(title, ' ') = 0"
"""Whether the query is the entry's name. The tokenizer drops `!` and `?`, so BM25 cannot rank this."""

TABLES = """
create table if not exists sources (
  id integer primary key, repository text not null, package text not null,
  version text not null, checksum text not null, unique (repository, package)
);
create virtual table if not exists items using fts5 (
  title, body, kind unindexed, ref unindexed, source unindexed,
  tokenize = "unicode61 remove_diacritics 2 tokenchars '_'", prefix = '2 3'
);
create table if not exists places (source integer primary key, first integer, last integer);
create table if not exists erased (at integer);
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


class Index:
    """The SQLite index. Every method blocks, so call it on a thread."""

    def __init__(self, path: Path) -> None:
        path.parent.mkdir(parents=True, exist_ok=True)
        self._path = path
        self._connection = self._open()

    def _open(self) -> sqlite3.Connection:
        connection = sqlite3.connect(self._path, check_same_thread=False)
        try:
            connection.execute("pragma journal_mode = wal")
            connection.execute("pragma synchronous = off")
            (format_,) = connection.execute("pragma user_version").fetchone()
            if format_ not in (0, FORMAT):
                raise sqlite3.DatabaseError("another format")
            connection.executescript(TABLES)
            connection.execute(f"pragma user_version = {FORMAT}")
        except sqlite3.DatabaseError:
            # Derived data: a file that cannot be read is created again.
            connection.close()
            for suffix in ("", "-wal", "-shm"):
                self._path.with_name(self._path.name + suffix).unlink(missing_ok=True)
            return self._open()
        return connection

    def sources(self) -> dict[tuple[str, str], str]:
        """The indexed packages: (repository, package) to the checksum of the archive in hex."""
        rows = self._connection.execute("select repository, package, checksum from sources")
        return {(repository, package): checksum for repository, package, checksum in rows}

    def sources_of(self, names: Iterable[tuple[str, str]]) -> dict[tuple[str, str], str]:
        """Like `sources`, but only for the given packages."""
        found = {}
        for name in names:
            row = self._connection.execute(
                "select checksum from sources where repository = ? and package = ?", name
            ).fetchone()
            if row is not None:
                found[name] = row[0]
        return found

    def size(self) -> int:
        """The number of entries."""
        (found,) = self._connection.execute(
            "select coalesce(sum(last - first + 1), 0) from places"
        ).fetchone()
        return int(found)

    def put(
        self, repository: str, package: str, version: str, checksum: str, items: Iterable[Item]
    ) -> None:
        """Index a package's documentation, which replaces the former one."""
        with self._connection:
            self._remove(repository, package)
            cursor = self._connection.execute(
                "insert into sources (repository, package, version, checksum) values (?, ?, ?, ?)",
                (repository, package, version, checksum),
            )
            source = cursor.lastrowid
            (before,) = self._connection.execute("select max(rowid) from items").fetchone()
            rows = [(each.title, each.text, each.kind, each.ref, source) for each in items]
            self._connection.executemany(
                "insert into items (title, body, kind, ref, source) values (?, ?, ?, ?, ?)", rows
            )
            first = (before or 0) + 1
            self._connection.execute(
                "insert into places values (?, ?, ?)", (source, first, first + len(rows) - 1)
            )

    def remove(self, repository: str, package: str) -> None:
        """Remove a package's documentation."""
        with self._connection:
            self._remove(repository, package)

    def erase_deleted(self, removals: int) -> None:
        """Rewrite the files without deleted text, once for each value of `removals`. Slow.

        FTS5 only marks deleted entries, and SQLite leaves them in free pages and in its log.
        """
        connection = self._connection
        if (removals,) == connection.execute("select coalesce(max(at), 0) from erased").fetchone():
            return
        with connection:
            connection.execute("insert into items (items) values ('optimize')")
        connection.execute("vacuum")
        connection.execute("pragma wal_checkpoint(truncate)")
        with connection:
            connection.execute("delete from erased")
            connection.execute("insert into erased values (?)", (removals,))

    def _remove(self, repository: str, package: str) -> None:
        row = self._connection.execute(
            "select id, first, last from sources join places on source = id "
            "where repository = ? and package = ?",
            (repository, package),
        ).fetchone()
        if row is not None:
            source, first, last = row
            self._connection.execute("delete from items where rowid between ? and ?", (first, last))
            self._connection.execute("delete from places where source = ?", (source,))
            self._connection.execute("delete from sources where id = ?", (source,))

    def find(
        self, text: str, repositories: Sequence[str], package: str | None, limit: int, offset: int
    ) -> list[Hit]:
        """The best matches in the documentation of these repositories."""
        name = f".{text.strip().replace(':', '.')}/".encode(errors="replace").decode()
        for match in _expressions(text) if repositories else ():
            hits = self._query(match, name, repositories, package, limit, offset)
            # A page past the last result must not fall back to a broader expression.
            if hits or (offset and self._query(match, name, repositories, package, 1, 0)):
                return hits
        return []

    def _query(
        self,
        match: str,
        name: str,
        repositories: Sequence[str],
        package: str | None,
        limit: int,
        offset: int,
    ) -> list[Hit]:
        marks = ", ".join("?" * len(repositories))
        only = "and package = ?" if package else ""
        steps = 0

        def tick() -> int:
            nonlocal steps
            steps += 1
            return int(steps > TIME_STEPS_MAX)

        self._connection.set_progress_handler(tick, 10_000)
        try:
            rows = self._connection.execute(
                "select repository, package, version, kind, ref, title, "
                "snippet(items, 1, char(1), char(2), '…', 24) from items "
                "join sources on sources.id = items.source "
                f"where items match ? and repository in ({marks}) {only} "
                f"order by ({EXACT_NAME}) desc, bm25(items, 12.0, 1.0) limit ? offset ?",
                (match, *repositories, *([package] if package else []), name, limit, offset),
            ).fetchall()
        except sqlite3.OperationalError:
            return []
        finally:
            self._connection.set_progress_handler(None, 0)
        return [
            Hit(repository, name, version, kind, ref, title, _pieces(snippet))
            for repository, name, version, kind, ref, title, snippet in rows
        ]

    def close(self) -> None:
        self._connection.close()


def _expressions(text: str) -> list[str]:
    """Return the FTS5 expressions to try in order.

    All words must match, the last one as a prefix. A sentence matches by all of its keywords, or
    failing that by any of them.
    """
    terms = text.split()
    keywords = [term for term in terms if not STOP_WORD.fullmatch(term)]
    is_sentence = len(terms) >= SENTENCE_WORDS_MIN and 0 < len(keywords) < len(terms)
    words = re.findall(r"\w+", " ".join(keywords) if is_sentence else text)[:MATCH_WORDS_MAX]
    quoted = [f'"{word}"' for word in words]
    operators = (" ", " OR ") if is_sentence else (" ",)
    return [operator.join(quoted) + "*" for operator in operators] if words else []


def _pieces(snippet: str) -> tuple[str, ...]:
    """Splits an excerpt into text and matches, alternating."""
    return tuple(snippet.replace("\2", "\1").split("\1"))
