"""Find the section that quotes the error message in a query.

In `mix deps.get says checksum mismatch`, the command would otherwise decide the ranking.
"""

from __future__ import annotations

import math
import re
from collections.abc import Mapping, Sequence
from functools import cache

from hexhub.sites.web.guides.manual_search.definitions import Definitions
from hexhub.sites.web.guides.manual_search.index import Index, split_words

NOT_A_MESSAGE = re.compile(
    r"^(?:hexhub|mix|rebar3|gleam|git|helm|kubectl|docker|systemctl|escript|pip|python3?|run|export"
    r"|RUN|GET|PUT|POST|PATCH|DELETE) |^[^\w…]|^\S{1,60}: \S{1,60}$"
    r"|^(?:\S{1,60} ){1,2}-|="
)
"""Matches commands, requests and configuration."""
PLACEHOLDER = re.compile(r"\b(?:acme|my_package|NAME|mix\.exs)\b|\d{1,9}\.[\d.]{1,20}")
"""Matches the parts of a message that do not distinguish it."""
WORDS_MIN = 2
SHARE_MIN = 0.5
"""The query must contain this share of a message's keywords, weighted by their rarity."""


class Messages:
    def __init__(
        self,
        index: Index,
        code_spans: Mapping[str, Sequence[str]],
        definitions: Definitions,
        stop_words: frozenset[str],
    ) -> None:
        """`code_spans` has the inline code of each section, by its URL."""

        @cache
        def rarity(word: str) -> float:
            return math.log(len(index.sections) / max(1, len(index.score_sections((word,)))))

        self._index = index
        self._messages: list[tuple[int, dict[str, float], int]] = []
        for number, (_, section) in enumerate(index.sections):
            for span in code_spans.get(section.ref, ()):
                if " " not in span or NOT_A_MESSAGE.search(span) or definitions.is_command(span):
                    continue
                words = split_words(PLACEHOLDER.sub(" ", span))
                keywords = [word for word in words if word not in stop_words]
                words_min = WORDS_MIN
                if len(keywords) < WORDS_MIN:  # such as `no quorum`, which needs all its words
                    keywords, words_min = list(words), max(WORDS_MIN, len(set(words)))
                rarities = zip(index.stem(keywords), map(rarity, keywords), strict=True)
                self._messages.append((number, dict(rarities), words_min))

    def find(self, text: str) -> list[int]:
        """Return the sections that quote the best matching message."""
        stems = set(self._index.stem(split_words(text)))
        sections: dict[float, list[int]] = {0.0: []}
        for section, rarities, words_min in self._messages:
            found = [rarity for stem, rarity in rarities.items() if stem in stems]
            if len(found) >= words_min and sum(found) > SHARE_MIN * sum(rarities.values()):
                score = sum(found) ** 2 / sum(rarities.values())
                sections.setdefault(score, []).append(section)
        return sections[max(sections)]
