"""Parses the text of a documentation search."""

from __future__ import annotations

from dataclasses import dataclass

from hexhub.services.search import query
from hexhub.services.search.fulltext.entries import ARITY, WORD_LENGTH_MAX, symbolic_words
from hexhub.services.search.text import split_words, stem

KEYWORDS_MAX = 8
SENTENCE_TERMS_MIN = 3
_QUESTION_WORDS = (
    "about am been can could did do does how i if inside into its me my need our s should so some "
    "t their them there this using want was way we what when where whether which why will would "
    "you your"
)
STOP_WORDS = query.STOP_WORDS | frozenset(_QUESTION_WORDS.split())
SYNONYM_GROUPS = (
    "set put add store",
    "get fetch read retrieve",
    "delete remove drop",
    "create new make build",
    "insert save",
    "update change modify",
    "check validate verify assert",
    "stop halt cancel",
    "sort order",
    "error failure fail exception",
    "configuration config",
    "authentication auth",
    "parameter param",
    "argument arg",
    "response resp",
    "request req",
    "connection conn",
    "association assoc",
    "database db",
    "directory dir folder",
    "temporary tmp",
    "environment env",
    "maximum max",
    "minimum min",
)
"""Interchangeable words and usual abbreviations in function names."""
SYNONYMS = {
    stem(word): tuple(stem(other) for other in group.split() if other != word)
    for group in SYNONYM_GROUPS
    for word in group.split()
}


@dataclass(frozen=True, slots=True)
class Phrase:
    """A search text, its words, and those of them that an entry should contain."""

    text: str
    words: tuple[str, ...]
    keywords: tuple[str, ...]

    @classmethod
    def parse(cls, text: str) -> Phrase:
        """Parse any text. There is no query syntax."""
        name = ARITY.sub("", text.strip())
        words = symbolic_words(name) or [each[:WORD_LENGTH_MAX] for each in split_words(name)]
        keywords = [each for each in words if each not in STOP_WORDS] or words
        return cls(text.strip(), tuple(words), tuple(dict.fromkeys(keywords))[:KEYWORDS_MAX])

    @property
    def joined(self) -> str:
        """The words as one name, without separators."""
        return "".join(self.words)

    @property
    def is_name(self) -> bool:
        """Whether the text is a single word or identifier."""
        return len(self.text.split()) == 1

    @property
    def is_sentence(self) -> bool:
        """Whether the text is long enough that a good match may lack some of its words."""
        return len(self.text.split()) >= SENTENCE_TERMS_MIN

    def synonyms(self, word: str) -> tuple[str, ...]:
        """Return the stems that may replace a keyword. A name is searched as it was typed."""
        return () if self.is_name else SYNONYMS.get(stem(word), ())
