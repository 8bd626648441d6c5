"""Look up a query's term in the index."""

from __future__ import annotations

from dataclasses import dataclass

from hexhub.sites.web.guides.manual_search.index import Index, Phrase
from hexhub.sites.web.guides.manual_search.query import Term


@dataclass(frozen=True, slots=True)
class Matches:
    """A term's BM25 score in each section, and its best variant in each topic.

    `headings` has only matches of the query's own words, without synonyms.
    """

    term: Term
    sections: dict[int, float]
    headings: dict[int, Phrase]
    topics: dict[int, Phrase]


def find_matches(index: Index, term: Term) -> Matches:
    sections: dict[int, float] = {}
    topics: dict[int, Phrase] = {}
    for phrase, weight in sorted(term.variants.items(), key=lambda variant: variant[1]):
        for row, score in index.score_sections(phrase).items():
            sections[row] = max(sections.get(row, 0.0), weight * score)
        topics.update(dict.fromkeys(index.find_topics(phrase), phrase))
    literal = max(term.variants, key=term.variants.__getitem__)
    headings = dict.fromkeys(() if term.is_sequence else index.find_headings(literal), literal)
    return Matches(term, sections, headings, topics)
