"""Rendering of email templates."""

from __future__ import annotations

import pytest
from hypothesis import given, strategies as st

from hexhub.services.mail import text
from tests.hexhub.services.mail.template_values import VALUES


@pytest.mark.parametrize("template", text.template_names())
@given(value=st.text(max_size=300))
def test_every_email_template_renders_any_value_safely(template: str, value: str) -> None:
    written = text.render_email(template, dict.fromkeys(VALUES, value), "https://hub.example")

    assert "\n" not in written.subject
    assert written.subject.startswith("HexHub - ")
    assert "https://hub.example" in written.text
    assert "<script" not in written.html.lower().replace("&lt;script", "")


def test_a_missing_template_value_raises_an_error() -> None:
    with pytest.raises(ValueError, match="package"):
        text.render_email("owner_added", {}, "https://hub.example")


def test_an_unknown_template_is_an_error() -> None:
    with pytest.raises(ValueError, match="nowhere"):
        text.render_email("nowhere", {}, "https://hub.example")


def test_markup_in_a_value_is_text_in_html() -> None:
    written = text.render_email("key_created", VALUES | {"name": "<b>&"}, "https://hub.example")

    assert "&lt;b&gt;&amp;" in written.html
    assert '"<b>&"' in written.text


@pytest.mark.parametrize(
    ("name", "shown"),
    [
        ("click http://evil.example/login now", "click http[:]//evil[.]example/login now"),
        ("evil.example/login", "evil[.]example/login"),
        ("HTTPS://x", "HTTPS[:]//x"),
        ("ci.yml on build-1.acme", "ci.yml on build-1.acme"),
    ],
)
def test_a_url_in_a_name_is_not_linked(name: str, shown: str) -> None:
    written = text.render_email("key_created", VALUES | {"name": name}, "https://hub.example")

    assert f'"{shown}"' in written.text
    assert shown in written.html


def test_disabled_webhook_email_states_that_events_are_dropped() -> None:
    values = {"address": "example.org", "organization": "acme", "why": "410", "link": "/hooks"}
    body = " ".join(text.render_email("hook_off", values, "https://hub.example.org").text.split())
    assert "while the webhook is disabled are never delivered" in body
