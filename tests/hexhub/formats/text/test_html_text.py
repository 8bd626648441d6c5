"""Text extraction from HTML."""

import pytest

from hexhub.formats.text.html_text import extract


@pytest.mark.parametrize(
    ("page", "title", "text"),
    [
        ("<!doctype html><head><TITLE>A &amp; B</TITLE><body><p>one\n two", "A & B", "one two"),
        ("<script>a<b; '<nav>'</SCRIPT>one<style>p{}</style>", "", "one"),
        ("<nav><svg/>menu</nav><!-- <p>no --><a title='a>b'>1 < 2</a>", "", "1 < 2"),
        pytest.param("one" + "<a " * 300_000, "", "one", id="unclosed tags"),
        pytest.param("one&#" + "1" * 5000, "", "one", id="huge reference"),
        pytest.param("x" * 9000, "", "x" * 4000, id="long text"),
    ],
)
def test_extracts_title_and_visible_text(page, title, text):
    assert extract(page, 4000) == (title, text)
