"""Generates ExDoc search data with the sizes and word frequencies of real documentation.

In the documentation of Ecto, Plug, Decimal, ExUnit, Phoenix and Oban, a package has 430 entries on
average. An entry has a median of 40 words and a mean of 86, of which a third are stop words. The
most common other word is in a quarter of the entries.
"""

from __future__ import annotations

from itertools import accumulate
from random import Random

VOCABULARY = 40_000
STOP_WORDS = ("the", "the", "the", "to", "a", "is", "and", "in", "of", "for", "with", "it", "that")
ENDINGS = ("",) * 7 + ("s", "ed", "ing")
SYLLABLES = [a + b + c for a in "bcdfghlmnprstvw" for b in "aeiou" for c in ("", "n", "r", "t")]

Entry = dict[str, str]


class Corpus:
    """A seeded source of entries, whose words follow the Zipf-Mandelbrot law."""

    def __init__(self) -> None:
        self._random = random = Random(1)
        self.vocabulary = [
            "".join(random.choices(SYLLABLES, k=random.randint(2, 3))) for _ in range(VOCABULARY)
        ]
        """The most common word is first."""
        self._weights = list(accumulate((rank + 50) ** -1.3 for rank in range(VOCABULARY)))

    def draw_words(self, count: int) -> list[str]:
        """Draw words by their frequency."""
        return self._random.choices(self.vocabulary, cum_weights=self._weights, k=count)

    def generate_package(self, name: str) -> list[Entry]:
        """Return the entries of a package: modules, their functions, and sections of those."""
        entries: list[Entry] = []

        def add(kind: str, title: str, ref: str) -> None:
            entries.append({"type": kind, "title": title, "ref": ref, "doc": self._generate_text()})

        size = self._random.lognormvariate(5.75, 0.8)
        while len(entries) < size:
            module = f"{name.title()}.{''.join(map(str.title, self.draw_words(2)))}"
            add("module", module, f"{module}.html")
            for _ in range(self._random.randint(1, 20)):
                function = "_".join(self.draw_words(self._random.randint(1, 3))) + "/2"
                title, ref = f"{module}.{function}", f"{module}.html#{function}"
                add("function", title, ref)
                if self._random.random() < 0.5:
                    add("function", f"Examples - {title}", f"{ref}-examples")
        return entries

    def _generate_text(self) -> str:
        random = self._random
        words = self.draw_words(min(600, 1 + int(random.lognormvariate(3.7, 1.35))))
        return " ".join(
            random.choice(STOP_WORDS) if random.random() < 1 / 3 else word + random.choice(ENDINGS)
            for word in words
        )
