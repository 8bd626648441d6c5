"""Package names as users type them."""

import pytest

from hexhub.services.search.names import NameQuery
from hexhub.services.search.scope import ScopedPackage


@pytest.mark.parametrize("text", ["liveview", "live vi", "live v", "acme vi", "Live-View"])
def test_joined_and_unfinished_words_match(text):
    assert NameQuery(text).matches("acme_live_view")


@pytest.mark.parametrize("text", ["vi", "melive", "live x"])
def test_accidental_letters_do_not_match(text):
    assert not NameQuery(text).matches("acme_live_view")


def test_a_scope_accepts_the_spellings_of_project_files():
    assert ScopedPackage.parse(":oak") == ScopedPackage(None, "oak")
    assert ScopedPackage.parse("hexpm:acme/core:1.0.0") == ScopedPackage("acme", "core", "1.0.0")
