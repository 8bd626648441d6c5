"""Load `vocabulary.yaml`, which relates the terms of readers to those of the manual."""

from __future__ import annotations

from dataclasses import dataclass
from pathlib import Path

import yaml


@dataclass(frozen=True, slots=True)
class Vocabulary:
    """The content of the file, which describes each field."""

    stop_words: frozenset[str]
    synonyms: list[tuple[list[str], list[str]]]
    """Pairs of the manual's terms and the terms that readers use for them."""
    topics: dict[str, list[str]]
    page_weights: dict[str, float]

    def weigh_page(self, page: str) -> float:
        directory = page.partition("/")[0]
        return self.page_weights.get(page, self.page_weights.get(directory, 1.0))


def load() -> Vocabulary:
    text = Path(__file__).with_name("vocabulary.yaml").read_text("utf-8")
    # The base loader reads every value as a string, including `no`, `off` and `401`.
    data = yaml.load(text, Loader=getattr(yaml, "CBaseLoader", yaml.BaseLoader))
    return Vocabulary(
        stop_words=frozenset(data["stop_words"].split()),
        synonyms=[(_split(key), _split(terms)) for key, terms in data["synonyms"].items()],
        topics={page: _split(terms) for page, terms in data["topics"].items()},
        page_weights={page: float(weight) for page, weight in data["page_weights"].items()},
    )


def _split(terms: str) -> list[str]:
    return [term.strip() for term in terms.split(",")]
