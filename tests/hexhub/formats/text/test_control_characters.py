"""Characters that act instead of being seen."""

from __future__ import annotations

from xml.etree import ElementTree

import pytest
from hypothesis import given, strategies as st

from hexhub.formats.text import control_characters as controls

ACTING = "\x1b[31m\x07\r\n\x7f\x9b\u202eevil\u2066\ufffe"


@pytest.mark.parametrize(
    ("show", "expected"),
    [
        (controls.for_markup, "␛[31m␇\r\n␡\ufffdevil\ufffd"),
        (controls.for_source, "␛[31m␇\r\n␡\ufffd[U+202E]evil[U+2066]\ufffd"),
        (controls.for_terminal, r"\x1b[31m\x07\r\n\x7f\x9b\u202eevil\u2066\ufffe"),
        (controls.without_controls, " [31m evil "),
    ],
)
def test_what_acts_is_seen(show: object, expected: str) -> None:
    assert callable(show)
    assert show(ACTING) == expected


def test_lines_of_an_answer_stay_lines_on_a_terminal() -> None:
    assert controls.for_terminal("a\nb\r\x1b", lines=True) == "a\nb\\r\\x1b"


@pytest.mark.parametrize("text", ["", "Jörg", "שלום עולם", "می‌خواهم", "👩‍👩‍👧", "a b"])
def test_texts_of_all_scripts_stay_as_they_are(text: str) -> None:
    assert not controls.has_controls(text)
    assert controls.for_markup(text) == controls.for_terminal(text) == text


@given(st.text(st.characters(exclude_categories=["Cs"])))
def test_every_text_can_stand_in_xml(text: str) -> None:
    shown = controls.for_markup(text).replace("&", "&amp;").replace("<", "&lt;")
    ElementTree.fromstring(f"<a>{shown}</a>")


@given(st.text())
def test_a_terminal_gets_nothing_to_obey(text: str) -> None:
    assert not controls.has_controls(controls.for_terminal(text))
