"""Finds and scores the entries that match a phrase, from posting lists alone."""

from __future__ import annotations

import math
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from itertools import pairwise
from typing import Protocol, Self

from hexhub.services.search import spelling
from hexhub.services.search.fulltext.entries import NAME_LEVEL, WHOLE_NAME
from hexhub.services.search.fulltext.phrases import KEYWORDS_MAX, Phrase
from hexhub.services.search.text import stem

LEVEL_WEIGHTS = (0.35, 0.55, 0.85, 1.0, 1.15, 1.3)
PREFIX_WEIGHT = 0.6
SYNONYM_WEIGHT = 0.8
IDENTIFIER_BONUS = 0.4
WHOLE_NAME_BONUS = 0.5
LEVELS = range(len(LEVEL_WEIGHTS))
NAME_LEVELS = LEVELS[NAME_LEVEL:]
ENOUGH_ENTRIES = 1_000
"""A word's lower levels are not read once it has this many entries, which fill all result pages."""
CORRECTIONS_MAX = 2
NAME_WORDS_MAX = 6

Scores = dict[int, float]


class Postings(Protocol):
    """The part of the index that one search may read."""

    size: int

    def lookup(self, *groups: Iterable[str]) -> list[int]:
        """Return the entries that have a token of every group. A final `*` marks a prefix."""

    def vocabulary(self, word: str) -> set[str]:
        """Return the words with the same first letter and nearly the same length."""


@dataclass(frozen=True, slots=True)
class Matches:
    """The scores by entry, for a phrase whose spelling may have been corrected."""

    phrase: Phrase
    scores: Scores


@dataclass(slots=True)
class _Term:
    """The tokens that match one word, and the scores of the entries that were read for them."""

    tokens: list[str] = field(default_factory=list)
    scores: Scores = field(default_factory=dict)
    unread_levels: int = 0

    @property
    def frequency(self) -> int:
        """The estimated number of entries. Each level roughly doubles it."""
        return len(self.scores) << self.unread_levels

    def add(
        self, postings: Postings, words: Sequence[str], weight: float, levels: range = LEVELS
    ) -> Self:
        """Score each entry by the highest level at which it has one of the words."""
        self.tokens += [f"{level}{word}" for level in levels for word in words]
        for level in reversed(levels) if words else ():
            if level < NAME_LEVEL and len(self.scores) >= ENOUGH_ENTRIES:
                self.unread_levels = level + 1
                break
            entries = postings.lookup(f"{level}{word}" for word in words)
            score = weight * LEVEL_WEIGHTS[level]
            better = {
                each: old
                for each in self.scores.keys() & entries
                if (old := self.scores[each]) > score
            }
            self.scores |= dict.fromkeys(entries, score)
            self.scores |= better
        return self


def match(postings: Postings, phrase: Phrase) -> Matches:
    """Score the entries with all keywords. A sentence, or a phrase without those, needs fewer."""
    terms = {word: _match_word(postings, phrase, word) for word in phrase.keywords}
    unknown = [word for word, term in terms.items() if not term.scores]
    if unknown and not _match_names(postings, phrase):
        phrase = _correct_spelling(postings, phrase, unknown)
        terms = {
            word: terms.get(word) or _match_word(postings, phrase, word) for word in phrase.keywords
        }
    scores = _combine(postings, phrase, sorted(terms.values(), key=lambda each: each.frequency))
    for entry, bonus in _match_names(postings, phrase).items():
        scores[entry] = scores.get(entry, LEVEL_WEIGHTS[1]) + bonus
    if len(phrase.words) > 2:  # a part of the phrase may be an identifier, such as `on_conflict`
        pairs = [
            stem(a + b)
            for a, b in pairwise(phrase.words[-2 * KEYWORDS_MAX :])
            if b in terms or a in terms
        ]
        bonuses = _Term().add(postings, pairs, IDENTIFIER_BONUS / len(terms)).scores
        for entry in bonuses.keys() & scores.keys():
            scores[entry] += bonuses[entry]
    return Matches(phrase, scores)


def _match_word(postings: Postings, phrase: Phrase, word: str) -> _Term:
    """Match a word's forms, its synonyms in names and, for the last word, its completions."""
    term = _Term().add(postings, [stem(word)], 1.0)
    if word == phrase.words[-1]:
        # A common word is probably complete, and one letter begins a word in nearly every text.
        only_names = len(term.scores) >= ENOUGH_ENTRIES or len(word) == 1
        term.add(postings, [f"{word}*"], PREFIX_WEIGHT, NAME_LEVELS if only_names else LEVELS)
    return term.add(postings, phrase.synonyms(word), SYNONYM_WEIGHT, NAME_LEVELS)


def _match_names(postings: Postings, phrase: Phrase) -> Scores:
    """Return a bonus for the entries that are named like the phrase, or mention that name."""
    identifiers = [f"{phrase.joined}*"] if 1 < len(phrase.words) <= NAME_WORDS_MAX else []
    bonuses = _Term().add(postings, identifiers, IDENTIFIER_BONUS).scores
    for entry in postings.lookup([WHOLE_NAME + phrase.joined]):
        bonuses[entry] = bonuses.get(entry, 0.0) + WHOLE_NAME_BONUS
    return bonuses


def _combine(postings: Postings, phrase: Phrase, terms: list[_Term]) -> Scores:
    """Average the scores of the terms, which are sorted and weighted by rarity."""
    if len(terms) == 1:
        return terms[0].scores
    if any(term.unread_levels for term in terms):
        complete = set(postings.lookup(*(term.tokens for term in terms)))
    else:
        complete = set(terms[0].scores).intersection(*(term.scores for term in terms[1:]))
    scores = dict.fromkeys(complete, 0.0)
    terms = [term for term in terms if term.scores]
    if not phrase.is_name and (not complete or (phrase.is_sentence and len(terms) > 2)):
        # An entry that has only the most common words cannot score well.
        for term in terms[: max(2, len(terms) - 2)]:
            scores |= dict.fromkeys(term.scores, 0.0)
    rarities = [math.log(2 + postings.size / term.frequency) for term in terms]
    for term, rarity in zip(terms, rarities, strict=True):
        share = rarity / sum(rarities)
        for entry in term.scores.keys() & scores.keys():
            scores[entry] += share * term.scores[entry]
        estimate = share * LEVEL_WEIGHTS[term.unread_levels // 2]
        for entry in complete.difference(term.scores):
            scores[entry] += estimate
    return scores


def _correct_spelling(postings: Postings, phrase: Phrase, unknown: list[str]) -> Phrase:
    corrections = {
        word: correction
        for word in unknown[:CORRECTIONS_MAX]
        if (correction := spelling.correct_word(word, postings.vocabulary(word)))
    }
    if not corrections:
        return phrase
    separator = "_" if phrase.is_name else " "
    return Phrase.parse(separator.join(corrections.get(word, word) for word in phrase.words))
