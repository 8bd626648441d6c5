"""Escaping control characters for terminals and markup."""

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
def test_control_characters_are_displayed_visibly(show: object, expected: str) -> None:
    assert callable(show)
    assert show(ACTING) == expected


def test_multiline_terminal_output_preserves_newlines() -> None:
    assert controls.for_terminal("a\nb\r\x1b", lines=True) == "a\nb\\r\\x1b"


@pytest.mark.parametrize("text", ["", "Jörg", "שלום עולם", "می‌خواهم", "👩‍👩‍👧", "a b"])
def test_international_text_is_unchanged(text: str) -> None:
    assert not controls.has_controls(text)
    assert controls.for_markup(text) == controls.for_terminal(text) == text


@given(st.text(st.characters(exclude_categories=["Cs"])))
def test_sanitized_text_is_valid_in_xml(text: str) -> None:
    shown = controls.for_markup(text).replace("&", "&amp;").replace("<", "&lt;")
    ElementTree.fromstring(f"<a>{shown}</a>")


@given(st.text())
def test_terminal_output_contains_no_control_characters(text: str) -> None:
    assert not controls.has_controls(controls.for_terminal(text))
