"""Turn a question, keywords or a pasted error into weighted search terms."""

from __future__ import annotations

import difflib
import re
import unicodedata
from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass
from itertools import pairwise

from hexhub.sites.web.guides.manual_search.index import Index, Phrase, split_words
from hexhub.sites.web.guides.manual_search.vocabulary import Vocabulary

WORDS_MAX = 80
QUESTION_LENGTH_MAX = 150
"""Longer text is treated as pasted output."""
CORRECTIONS_MAX = 4
CORRECTION_LENGTHS = range(4, 25)
CORRECTION_SIMILARITY = 0.8
SYNONYM_WORDS_MAX = 4
QUOTE_WORDS = 4

SYNONYM_WEIGHT = 0.9
PART_WEIGHT = 0.4
"""The weight of a word inside a known phrase: `log` in `log in` is rarely about logs."""
PAIR_WEIGHT = 0.5
QUOTE_WEIGHT = 0.5

NOISE = re.compile(r"://|^\W?v?\d{1,9}\.\d|\.exs?:\d|\.erl:\d|[0-9a-f]{20}")
"""Matches a URL, version, IP address, stack frame or checksum, which differ for every reader."""
URL_ORIGIN = re.compile(r"https?://[^/\s]*")
VERSION = re.compile(r"(?<![\w.])v?(\d{1,9}\.\d{1,9}\.\d{1,9})\b")
CLIENT_ERROR = re.compile(r"\*\* \(|===>|\berror: [A-Z]|\{:?error,|\bfailed \(\d")
CLIENT_ERROR_TOPIC = ("client", "errors")
"""Added to the output of mix, rebar3 or Gleam, because the manual cannot quote all their errors."""
PROGRESS = re.compile(
    r"\* (?:Getting|Updating) \S{1,80} \(Hex package\)|Resolving Hex dependencies|Resolution completed"
    r"|\b(?:Unchanged|New|Upgraded):|(?:===> )?(?:Fetching|Compiling|Verifying dependencies)"
    r"|\b[a-z][a-z0-9_]{1,60} v?\d{1,9}\.\d{1,9}\.\d"
)
"""What clients print before an error. Package names such as `telemetry` would match topics."""


@dataclass(frozen=True, slots=True)
class Term:
    """A keyword, phrase or quote. Only the best of its weighted `variants` counts for a page."""

    variants: dict[Phrase, float]
    is_sequence: bool = False
    """Whether the term only rewards the order of words that are also terms themselves."""


class QueryParser:
    def __init__(self, index: Index, vocabulary: Vocabulary) -> None:
        self._index = index
        self._stop_words = vocabulary.stop_words
        synonyms = [
            (split_words(term), [split_words(target) for target in targets])
            for targets, terms in vocabulary.synonyms
            for term in terms
        ]
        words = sorted(index.words.union(self._stop_words, *(term for term, _ in synonyms)))
        stems = dict(zip(words, index.stem(words), strict=True))
        self._known_stems = set(stems.values())
        self._words_by_initial: dict[str, list[str]] = defaultdict(list)
        for word in filter(str.isalpha, words):
            self._words_by_initial[word[0]].append(word)
        self._synonyms: dict[Phrase, list[tuple[Phrase, list[Phrase]]]] = defaultdict(list)
        for term, targets in synonyms:
            self._synonyms[tuple(stems[word] for word in term)].append((term, targets))

    def parse(self, text: str) -> list[Term]:
        """Return at most four terms for each of `WORDS_MAX` words."""
        words = self._correct(_meaningful_words(text))
        stems = self._index.stem(words)
        terms: dict[Phrase, Term] = {}
        for start, end, term in (*self._concepts(words, stems), *self._sequences(words)):
            terms.setdefault(stems[start:end], term)
        if len(text) <= QUESTION_LENGTH_MAX:
            # A version in a heading is one of HexHub's own, as in `Upgrade to 0.3.0`.
            for version in map(split_words, VERSION.findall(text)):
                if self._index.find_headings(version):
                    terms[version] = Term({version: 1.0})
        if CLIENT_ERROR.search(text):
            topic = self._index.stem(CLIENT_ERROR_TOPIC)
            terms[topic] = self._expand(CLIENT_ERROR_TOPIC, topic, 1.0)
        return list(terms.values())

    def _concepts(self, words: Phrase, stems: Phrase) -> Iterator[tuple[int, int, Term]]:
        """Yield the keywords and known phrases, each with its synonyms."""
        phrase_end = 0
        only_stop_words = self._stop_words.issuperset(words)
        for start, word in enumerate(words):
            for end in range(min(start + SYNONYM_WORDS_MAX, len(words)), start + 1, -1):
                term = self._expand(words[start:end], stems[start:end], 1.0)
                if end > phrase_end and len(term.variants) > 1:
                    yield start, end, term
                    phrase_end = end
            if word not in self._stop_words or (only_stop_words and not phrase_end):
                weight = PART_WEIGHT if start < phrase_end else 1.0
                yield start, start + 1, self._expand((word,), (stems[start],), weight)

    def _expand(self, phrase: Phrase, stems: Phrase, weight: float) -> Term:
        variants = {
            target: weight * SYNONYM_WEIGHT
            for term, targets in self._synonyms.get(stems, ())
            if all(map(_is_form_of, phrase, term))
            for target in targets
        }
        return Term(variants | {phrase: weight})

    def _sequences(self, words: Phrase) -> Iterator[tuple[int, int, Term]]:
        """Yield adjacent keywords, and longer runs that may be quoted from an error message."""
        keywords = [at for at, word in enumerate(words) if word not in self._stop_words]
        for first, second in pairwise(keywords):
            pairs = ((words[first], words[second]), words[first : second + 1])
            yield first, second + 1, Term(dict.fromkeys(pairs, PAIR_WEIGHT), is_sequence=True)
        for start in range(len(words) - QUOTE_WORDS + 1):
            quote = words[start : start + QUOTE_WORDS]
            if not self._stop_words.issuperset(quote):
                yield start, start + QUOTE_WORDS, Term({quote: QUOTE_WEIGHT}, is_sequence=True)

    def _correct(self, words: Phrase) -> Phrase:
        """Replace the first few unknown words with known words that are spelled similarly."""
        unknown = [
            word
            for word, stem in zip(words, self._index.stem(words), strict=True)
            if stem not in self._known_stems and word.isalpha() and len(word) in CORRECTION_LENGTHS
        ]
        corrections = {word: self._correct_word(word) for word in unknown[:CORRECTIONS_MAX]}
        return tuple(each for word in words for each in corrections.get(word, (word,)))

    def _correct_word(self, word: str) -> Phrase:
        """Try a missing space, then a typo, then an abbreviation."""
        for at in range(2, len(word) - 1):
            parts = (word[:at], word[at:])
            if self._index.words.issuperset(parts) and self._index.score_sections(parts):
                return parts
        known = self._words_by_initial.get(word[0], [])
        similar = [each for each in known if abs(len(each) - len(word)) <= 1]
        if matches := difflib.get_close_matches(word, similar, 1, CORRECTION_SIMILARITY):
            return (matches[0],)
        return (min((each for each in known if each.startswith(word)), key=len, default=word),)


def _is_form_of(word: str, base: str) -> bool:
    """Whether a word extends `base`. The stemmer alone equates `public` with `publication`."""
    return word.startswith(base.rstrip("ey"))


def _meaningful_words(text: str) -> Phrase:
    if len(text) > QUESTION_LENGTH_MAX:
        text = PROGRESS.sub(" ", text)
    tokens = [token for token in text.split() if not NOISE.search(token)]
    if not tokens and "://" in text:
        # A URL alone is the query itself, such as an endpoint or `s3://`.
        tokens = URL_ORIGIN.sub(" ", text).split()
    # Removing accents would otherwise split a word in two.
    letters = unicodedata.normalize("NFKD", " ".join(tokens))
    words = split_words("".join(each for each in letters if not unicodedata.combining(each)))
    if len(words) <= WORDS_MAX:
        return words
    # A client prints its error either before a stack trace or after its progress.
    return words[: WORDS_MAX // 2] + words[-WORDS_MAX // 2 :]
