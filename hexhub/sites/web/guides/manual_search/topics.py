"""Score pages by their titles and their topics in the vocabulary."""

from __future__ import annotations

import math
from collections import defaultdict
from collections.abc import Sequence

from hexhub.sites.web.guides.manual_search.index import Index, Phrase
from hexhub.sites.web.guides.manual_search.matches import Matches

RARE_SECTIONS = 5
"""Terms in fewer sections than this are about equally selective."""
STOP_WORD_SIZE = 0.3
"""A topic's stop words count a little, or `how many nodes` would be the same topic as `nodes`."""


class TopicScorer:
    def __init__(self, index: Index, stop_words: frozenset[str]) -> None:
        self._topics = index.topics
        self._section_count = len(index.sections)
        self._page_count = len({page for page, _ in index.sections})
        self._stop_words = stop_words
        self._sizes = [self._size(topic.words) for topic in index.topics]

    def score(self, matches: Sequence[Matches]) -> dict[str, float]:
        """Score each term in proportion to how much of a topic the whole query names.

        The query `upload docs` thus gains little from the topic `upload lock file`.
        """
        named: dict[int, float] = defaultdict(float)
        for match in matches:
            if not match.term.is_sequence:
                for row, phrase in match.topics.items():
                    named[row] += self._size(phrase)
        totals: dict[str, float] = defaultdict(float)
        for match in matches:
            best: dict[str, float] = defaultdict(float)
            for row, phrase in match.topics.items():
                page = self._topics[row].page
                share = min(1.0, named[row] / self._sizes[row])
                best[page] = max(best[page], match.term.variants[phrase] * share)
            for page, weight in best.items():
                totals[page] += weight * self._rarity(len(best), len(match.sections))
        return totals

    def _size(self, phrase: Phrase) -> float:
        return sum(STOP_WORD_SIZE if word in self._stop_words else 1 for word in phrase)

    def _rarity(self, pages: int, sections: int) -> float:
        """Average two inverse document frequencies: `hub` is rare as a topic, but not in text."""
        in_topics = math.log(self._page_count / pages)
        in_text = math.log(self._section_count / (RARE_SECTIONS + sections))
        return (in_topics + in_text) / 2
