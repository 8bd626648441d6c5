"""Rank the manual's pages for a query, and select the best section of each."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from itertools import pairwise

from hexhub.services.search.sources import Item
from hexhub.sites.web.guides.manual_search.definitions import Definitions
from hexhub.sites.web.guides.manual_search.index import Index, split_words
from hexhub.sites.web.guides.manual_search.matches import Matches, find_matches
from hexhub.sites.web.guides.manual_search.messages import Messages
from hexhub.sites.web.guides.manual_search.query import VERSION, QueryParser, Term
from hexhub.sites.web.guides.manual_search.topics import TopicScorer
from hexhub.sites.web.guides.manual_search.vocabulary import Vocabulary

RESULTS_MAX = 10
SCORE_SHARE_MIN = 0.3
"""Pages below this share of the best score are omitted: they match only incidental words."""

TOPIC_WEIGHT = 2.5
"""How much more a term counts in a page's title or topics than in its text."""
RELEASE_NOTES_PAGE = "reference/upgrade-notes"
RELEASE_NOTES_HEADING = "Upgrade to "
RELEASE_NOTES_WEIGHT = 0.5
"""Release notes mention nearly every feature, but explain none."""
TITLE_TERM_WEIGHT = 0.2
"""A term in the page's title applies to all its sections, so it barely selects one."""
HEADING_BONUS = 4.0
"""Added to a section's score if the query names its whole heading, which BM25 does not detect."""
PROMOTED_POSITION = 1
"""A quoted message, or the entry of a named setting or command, follows at most one task page."""


@dataclass(frozen=True, slots=True)
class Hit:
    """A page's best section. `kind` is the page's title, and `ref` is the section's URL.

    `excerpt` is plain text in pieces; every second piece is a match.
    """

    kind: str
    ref: str
    title: str
    excerpt: tuple[str, ...]


class Searcher:
    """Searches a set of pages. Every method blocks, and one thread at a time may call them."""

    def __init__(
        self,
        pages: Mapping[str, Sequence[Item]],
        vocabulary: Vocabulary,
        code_spans: Mapping[str, Sequence[str]],
        passages: Mapping[str, Sequence[str]],
    ) -> None:
        self._passages = passages
        self._index = Index(pages, vocabulary.topics)
        self._parser = QueryParser(self._index, vocabulary)
        self._definitions = Definitions(self._index.sections)
        self._messages = Messages(self._index, code_spans, self._definitions, vocabulary.stop_words)
        self._topic_scorer = TopicScorer(self._index, vocabulary.stop_words)
        self._stop_words = vocabulary.stop_words
        self._page_weights = {page: vocabulary.weigh_page(page) for page in pages}
        self._sections_of: dict[str, list[int]] = defaultdict(list)
        for number, (page, _) in enumerate(self._index.sections):
            self._sections_of[page].append(number)
        self._section_weights = _weigh_sections(self._index.sections)
        self._background = _find_background(self._index.sections)
        self._titles: dict[str, set[int]] = defaultdict(set)
        for number, topic in enumerate(self._index.topics):
            if topic.is_title:
                self._titles[topic.page].add(number)

    def search(self, text: str) -> list[Hit]:
        """Return one hit for each of the best pages."""
        terms = self._parser.parse(text)
        matches = [find_matches(self._index, term) for term in terms]
        pages = self._rank_pages(matches)
        sections = [self._best_section(page, matches) for page in pages]
        versions = VERSION.findall(text)
        last = {each for each, release in self._background.items() if release not in versions}
        sections.sort(key=last.__contains__)
        hits = [self._hit(section, terms) for section in sections]
        if quoting := self._messages.find(text):
            best = min(quoting, key=lambda each: (each in last, [*sections, each].index(each)))
            _promote(hits, self._hit(best, terms))
        if definition := self._definitions.find(text):
            _promote(hits, self._hit(definition.section, terms, definition.excerpt))
        return hits[:RESULTS_MAX]

    def _rank_pages(self, matches: Sequence[Matches]) -> list[str]:
        """Order the pages by the scores of their topics and their best section."""
        topics = self._topic_scorer.score(matches)
        sections: dict[int, float] = defaultdict(float)
        for match in matches:
            for number, score in match.sections.items():
                sections[number] += self._section_weights[number] * score
        scores = {
            page: self._page_weights[page]
            * (TOPIC_WEIGHT * topics[page] + max(sections[number] for number in numbers))
            for page, numbers in self._sections_of.items()
        }
        threshold = SCORE_SHARE_MIN * max(scores.values())
        best_parts: dict[str, str] = {}
        for page in sorted(scores, key=scores.__getitem__, reverse=True):
            if scores[page] > threshold:
                best_parts.setdefault(page.partition("#")[0], page)
        return list(best_parts.values())[:RESULTS_MAX]

    def _best_section(self, page: str, matches: Sequence[Matches]) -> int:
        """Return the page's first section if the query only names the page."""
        numbers = self._sections_of[page]
        in_title = [match for match in matches if not self._titles[page].isdisjoint(match.topics)]
        others = [match for match in matches if self._titles[page].isdisjoint(match.topics)]

        def score(section: int) -> float:
            specific = sum(match.sections.get(section, 0.0) for match in others)
            general = sum(match.sections.get(section, 0.0) for match in in_title)
            total = specific + TITLE_TERM_WEIGHT * general if specific else 0.0
            # The page's title competes only if the query has no further keywords.
            competes = section != numbers[0] or all(match.term.is_sequence for match in others)
            is_named = competes and self._is_heading_named(section, matches)
            return self._section_weights[section] * total + HEADING_BONUS * is_named

        return max(numbers, key=score)

    def _is_heading_named(self, section: int, matches: Sequence[Matches]) -> bool:
        named = {word for match in matches for word in match.headings.get(section, ())}
        if not named:
            return False
        heading = split_words(self._index.sections[section][1].title)
        keywords = [word for word in heading if word not in self._stop_words]
        return set(self._index.stem(keywords)) <= set(self._index.stem(list(named)))

    def _hit(self, number: int, terms: Sequence[Term], excerpt: tuple[str, ...] = ()) -> Hit:
        section = self._index.sections[number][1]
        phrases = [phrase for term in terms for phrase in term.variants]
        excerpt = excerpt or self._index.excerpt(self._passages.get(section.ref, ()), phrases)
        return Hit(section.kind, section.ref, section.title, excerpt)


def _promote(hits: list[Hit], hit: Hit) -> None:
    """Put a hit near the top, in place of another hit on its page."""
    position = [*(each.kind for each in hits), hit.kind].index(hit.kind)
    del hits[position : position + 1]
    hits.insert(min(position, PROMOTED_POSITION), hit)


def _weigh_sections(sections: Sequence[tuple[str, Item]]) -> list[float]:
    """Release notes run from their first heading to the end of their page.

    Elsewhere, a heading with a version introduces a note on that release.
    """
    weights = []
    notes_page = None
    for page, section in sections:
        if section.title.startswith(RELEASE_NOTES_HEADING):
            notes_page = page
        is_note = page == notes_page or VERSION.search(section.title)
        weights.append(RELEASE_NOTES_WEIGHT if is_note else 1.0)
    return weights


def _find_background(sections: Sequence[tuple[str, Item]]) -> dict[int, str]:
    """Return the sections that rank last, each with the version that exempts it in a query.

    These are the upgrade steps of every release but the newest.
    """
    found: dict[int, str] = {}
    releases = {
        number: version[1]
        for number, (page, section) in enumerate(sections)
        if page == RELEASE_NOTES_PAGE and (version := VERSION.search(section.title))
    }
    # The newest release is first. The sections after the oldest one apply to every release.
    for start, end in pairwise([*releases, max(releases, default=0) + 1][1:]):
        found |= dict.fromkeys(range(start, end), releases[start])
    return found
