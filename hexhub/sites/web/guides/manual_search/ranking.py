"""Rank the manual's pages for a query, and select the best section of each."""

from __future__ import annotations

import math
from collections import defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import TypeVar

from hexhub.search.sources import Item
from hexhub.sites.web.guides.manual_search.definitions import Definitions
from hexhub.sites.web.guides.manual_search.index import Index, Phrase
from hexhub.sites.web.guides.manual_search.query import QueryParser, Term
from hexhub.sites.web.guides.manual_search.vocabulary import Vocabulary

K = TypeVar("K")

RESULTS_MAX = 10
SCORE_SHARE_MIN = 0.3
"""Pages below this share of the best score are omitted: they match only incidental words."""

TOPIC_WEIGHT = 2.5
"""How much more a term counts in a page's title or topics than in its text."""
RARE_SECTIONS = 5
"""Terms in fewer sections than this are about equally selective."""
RELEASE_NOTES_HEADING = "Upgrade to "
RELEASE_NOTES_WEIGHT = 0.5
"""Release notes mention nearly every feature, but explain none."""
TITLE_TERM_WEIGHT = 0.2
"""A term in the page's title applies to all its sections, so it barely selects one."""
DEFINITION_POSITION = 1
"""The entry of a named setting or command follows at most one task page."""


@dataclass(frozen=True, slots=True)
class Hit:
    """A page's best section. `kind` is the page's title, and `ref` is the section's URL.

    `excerpt` is plain text in pieces; every second piece is a match.
    """

    kind: str
    ref: str
    title: str
    excerpt: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class _Matches:
    """A term's BM25 score in each section, and the variant that each topic contains."""

    term: Term
    sections: dict[int, float]
    topics: dict[int, Phrase]


class Searcher:
    """Searches a set of pages. Every method blocks, and one thread at a time may call them."""

    def __init__(self, pages: Mapping[str, Sequence[Item]], vocabulary: Vocabulary) -> None:
        self._index = Index(pages, vocabulary.topics)
        self._parser = QueryParser(self._index, vocabulary)
        self._definitions = Definitions(self._index.sections)
        self._stop_words = vocabulary.stop_words
        self._page_weights = vocabulary.page_weights
        self._sections_of: dict[str, list[int]] = defaultdict(list)
        for number, (page, _) in enumerate(self._index.sections):
            self._sections_of[page].append(number)
        self._section_weights = _weigh_sections(self._index.sections)
        self._titles: dict[str, set[int]] = defaultdict(set)
        for number, topic in enumerate(self._index.topics):
            if topic.is_title:
                self._titles[topic.page].add(number)

    def search(self, text: str) -> list[Hit]:
        """Return one hit for each of the best pages."""
        terms = self._parser.parse(text)
        matches = [self._match(term) for term in terms]
        pages = self._rank_pages(matches)
        hits = [self._hit(self._best_section(page, matches), terms) for page in pages]
        if definition := self._definitions.find(text):
            page = self._index.sections[definition.section][0]
            position = DEFINITION_POSITION
            if page in pages:
                position = min(position, pages.index(page))
                del hits[pages.index(page)]
            hits.insert(position, self._hit(definition.section, terms, definition.excerpt))
        return hits[:RESULTS_MAX]

    def _match(self, term: Term) -> _Matches:
        matches = _Matches(term, {}, {})
        for phrase, weight in sorted(term.variants.items(), key=lambda variant: variant[1]):
            for row, score in self._index.score_sections(phrase).items():
                weighted = weight * self._section_weights[row] * score
                matches.sections[row] = max(matches.sections.get(row, 0.0), weighted)
            matches.topics.update(dict.fromkeys(self._index.find_topics(phrase), phrase))
        return matches

    def _rank_pages(self, matches: Sequence[_Matches]) -> list[str]:
        """Order the pages by the scores of their topics and their best section."""
        topics = self._score_topics(matches)
        sections: dict[int, float] = defaultdict(float)
        for match in matches:
            _add(sections, match.sections, 1.0)
        scores = {
            page: self._page_weights.get(page, 1.0)
            * (TOPIC_WEIGHT * topics[page] + max(sections[number] for number in numbers))
            for page, numbers in self._sections_of.items()
        }
        threshold = SCORE_SHARE_MIN * max(scores.values())
        ranked = sorted(scores, key=scores.__getitem__, reverse=True)[:RESULTS_MAX]
        return [page for page in ranked if scores[page] > threshold]

    def _score_topics(self, matches: Sequence[_Matches]) -> dict[str, float]:
        """Score each page by its topics, in proportion to how much of a topic the query names.

        The query `upload docs` thus gains little from the topic `upload lock file`.
        """
        topics = self._index.topics
        named: dict[int, int] = defaultdict(int)
        for match in matches:
            if not match.term.is_sequence:
                for row, phrase in match.topics.items():
                    named[row] += len(phrase)
        totals: dict[str, float] = defaultdict(float)
        for match in matches:
            best: dict[str, float] = defaultdict(float)
            for row, phrase in match.topics.items():
                topic = topics[row]
                keywords = sum(word not in self._stop_words for word in topic.words)
                share = min(1.0, named[row] / max(1, keywords))
                weight = match.term.variants[phrase]
                best[topic.page] = max(best[topic.page], weight * share)
            in_topics = math.log(len(self._sections_of) / max(1, len(best)))
            in_text = math.log(len(self._index.sections) / (RARE_SECTIONS + len(match.sections)))
            _add(totals, best, (in_topics + in_text) / 2)
        return totals

    def _best_section(self, page: str, matches: Sequence[_Matches]) -> int:
        """Return the page's first section if the query only names the page."""
        numbers = self._sections_of[page]
        in_title = [match for match in matches if not self._titles[page].isdisjoint(match.topics)]
        others = [match for match in matches if self._titles[page].isdisjoint(match.topics)]

        def score(section: int) -> float:
            specific = sum(match.sections.get(section, 0.0) for match in others)
            general = sum(match.sections.get(section, 0.0) for match in in_title)
            return specific and specific + TITLE_TERM_WEIGHT * general

        return max(numbers, key=score)

    def _hit(self, number: int, terms: Sequence[Term], excerpt: tuple[str, ...] = ()) -> Hit:
        section = self._index.sections[number][1]
        phrases = [phrase for term in terms for phrase in term.variants]
        excerpt = excerpt or self._index.excerpt(number, phrases)
        return Hit(section.kind, section.ref, section.title, excerpt)


def _weigh_sections(sections: Sequence[tuple[str, Item]]) -> list[float]:
    """Release notes run from their first heading to the end of their page."""
    weights = []
    notes_page = None
    for page, section in sections:
        if section.title.startswith(RELEASE_NOTES_HEADING):
            notes_page = page
        weights.append(RELEASE_NOTES_WEIGHT if page == notes_page else 1.0)
    return weights


def _add(totals: dict[K, float], scores: Mapping[K, float], weight: float) -> None:
    for row, score in scores.items():
        totals[row] += weight * score
