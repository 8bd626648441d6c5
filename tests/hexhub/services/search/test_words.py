"""The text index agrees with a linear scan."""

from __future__ import annotations

from hypothesis import given, strategies as st

from hexhub.derived.package_values import Name
from hexhub.services.search.names import NameQuery
from hexhub.services.search.query import stems
from hexhub.services.search.words import TextIndex

NAMES = st.sampled_from(["ab", "aB", "abC", "b_abc"])
"""Few, so that packages go and come again."""
KEYS = st.tuples(st.sampled_from(["hexpm", "abc"]), NAMES)
SAID = st.sets(st.sampled_from(["ab", "parser", "Parsing", "abc", "c"]), max_size=3)
TEXTS = st.one_of(
    NAMES.map(str.lower),
    st.text("abc_", min_size=1, max_size=5),
    st.builds("/".join, st.tuples(st.sampled_from(["hexpm", "abc", ""]), NAMES.map(str.lower))),
    st.sampled_from(["parse", "parsers", "ab parse", "a\nb", "\n", "c\na", "/", "abc/"]),
)


def name_matches(name: str, wanted: str) -> bool:
    return NameQuery(wanted).matches(name)


def matches(key: Name, message: frozenset[str], text: str) -> bool:
    """Asked of one package."""
    repository, slash, name = text.partition("/")
    return (
        name_matches(key[1].lower(), text)
        or not message.isdisjoint(stems(text))
        or (bool(slash) and key[0] == repository and name_matches(key[1].lower(), name))
    )


@given(
    changes=st.lists(st.tuples(KEYS, st.one_of(st.none(), SAID)), max_size=12),
    texts=st.lists(TEXTS, min_size=1, max_size=4),
)
def test_the_text_index_agrees_with_a_linear_scan(
    changes: list[tuple[Name, set[str] | None]], texts: list[str]
) -> None:
    words, here = TextIndex(), dict[Name, frozenset[str]]()
    for key, message in changes:
        before = here.pop(key, None)
        after = None if message is None else stems(" ".join(message))
        if before is not None or after is not None:
            words.update(key, before, after)
        if after is not None:
            here[key] = after
        for text in texts:
            assert words.matching(text) == {
                key for key, message in here.items() if matches(key, message, text)
            }
