"""Suggestions for misspelled package names."""

from __future__ import annotations

import pytest

from hexhub.services.search import spelling

NAMES = ("phoenix", "phoenix_html", "postgrex", "jason", "ecto", "plug", "nimble_parsec")


@pytest.mark.parametrize(
    ("typed", "meant"),
    [
        ("phoenx", "phoenix"),
        ("Pheonix", "phoenix"),
        ("posgrex", "postgrex"),
        ("ecot", "ecto"),
        ("jasn", "jason"),
        ("nimble parsek", "nimble_parsec"),
    ],
)
def test_a_typo_suggests_the_intended_name(typed: str, meant: str) -> None:
    assert spelling.suggest_names(typed, NAMES)[0] == meant


@pytest.mark.parametrize("typed", ["", "plu", "phoenix", "something else", "\0\0\0\0\0", "ü" * 500])
def test_unrelated_text_does_not_suggest_the_name(typed: str) -> None:
    assert "phoenix" not in spelling.suggest_names(typed, NAMES)
