"""The manual's in-memory FTS5 tables. One thread at a time may use them."""

from __future__ import annotations

import re
import sqlite3
import weakref
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from hexhub.services.search.sources import Item

Phrase = tuple[str, ...]
"""Consecutive words, as `split_words` returns them."""

WORD = re.compile(r"[a-z0-9]+")
TITLE_SEPARATOR = re.compile(r"[,:(]|\band\b")

TABLES = """
create virtual table sections using fts5 (heading, body, tokenize = porter);
create virtual table topics using fts5 (body, tokenize = porter);
create virtual table scratch using fts5 (body, tokenize = porter);
create virtual table scratch_stems using fts5vocab (scratch, instance);
"""
HEADING_WEIGHT = 3.0


def split_words(text: str) -> Phrase:
    """Return the lowercase ASCII words of a text. They contain no FTS5 syntax."""
    return tuple(WORD.findall(text.lower()))


@dataclass(frozen=True, slots=True)
class Topic:
    """A part of a page's title, or one of its topics in the vocabulary."""

    page: str
    words: Phrase
    is_title: bool


class Index:
    """The row IDs of the tables `sections` and `topics` are positions in the lists of those names."""

    def __init__(
        self, pages: Mapping[str, Sequence[Item]], topics: Mapping[str, Sequence[str]]
    ) -> None:
        self.sections = [(name, section) for name in pages for section in pages[name]]
        self.topics = [
            Topic(name, split_words(text), is_title)
            for name, page in pages.items()
            for texts, is_title in (
                (TITLE_SEPARATOR.split(page[0].title), True),
                (topics.get(name, ()), False),
            )
            for text in texts
        ]
        self.words = {word for topic in self.topics for word in topic.words}
        for _, section in self.sections:
            self.words.update(split_words(f"{section.title} {section.text}"))
        self._connection = sqlite3.connect(":memory:", check_same_thread=False)
        weakref.finalize(self, self._connection.close)  # Python 3.13 warns about an open one
        self._connection.executescript(TABLES)
        with self._connection:
            self._connection.executemany(
                "insert into sections (rowid, heading, body) values (?, ?, ?)",
                [(row, each.title, each.text) for row, (_, each) in enumerate(self.sections)],
            )
            self._connection.executemany(
                "insert into topics (rowid, body) values (?, ?)",
                [(row, " ".join(topic.words)) for row, topic in enumerate(self.topics)],
            )

    def score_sections(self, phrase: Phrase) -> dict[int, float]:
        """Return the BM25 score of each section that contains the phrase in any word form."""
        rows = self._connection.execute(
            f"select rowid, -bm25(sections, {HEADING_WEIGHT}, 1.0) from sections(?)",
            (_expression([phrase]),),
        )
        return dict(rows)

    def find_headings(self, phrase: Phrase) -> list[int]:
        """Return the sections whose heading contains the phrase in any word form."""
        rows = self._connection.execute(
            "select rowid from sections(?)", (f"heading: {_expression([phrase])}",)
        )
        return [row for (row,) in rows]

    def find_topics(self, phrase: Phrase) -> list[int]:
        """Return the topics that contain the phrase in any word form."""
        rows = self._connection.execute("select rowid from topics(?)", (_expression([phrase]),))
        return [row for (row,) in rows]

    def excerpt(self, passages: Sequence[str], phrases: Sequence[Phrase]) -> tuple[str, ...]:
        """Return the first passage with the most matched words. Every second piece is a match."""
        try:
            self._connection.executemany("insert into scratch values (?)", zip(passages))
            rows = self._connection.execute(
                "select highlight(scratch, 0, char(1), char(1)) from scratch(?) order by rowid",
                (_expression(phrases),),
            )
            found = [tuple(text.split("\1")) for (text,) in rows] or [tuple(passages[:1])]
            return max(found, key=lambda pieces: len({each.lower()[:5] for each in pieces[1::2]}))
        finally:
            self._connection.rollback()

    def stem(self, words: Sequence[str]) -> Phrase:
        """Return the stem of each word. SQLite exposes its stemmer only through a table."""
        try:
            self._connection.execute("insert into scratch values (?)", (" ".join(words),))
            rows = self._connection.execute("select term from scratch_stems order by offset")
            return tuple(stem for (stem,) in rows)
        finally:
            self._connection.rollback()


def _expression(phrases: Sequence[Phrase]) -> str:
    return " OR ".join('"' + " ".join(phrase) + '"' for phrase in phrases)
