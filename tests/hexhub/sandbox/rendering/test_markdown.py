"""Rendering of GitHub and ExDoc Markdown extensions."""

from __future__ import annotations

import base64
import re

import pytest

from hexhub.sandbox.rendering import diagram, readme


def html(text: str) -> str:
    return readme.render(text, "README.md", "/files", "/raw").html


def test_alerts_bare_links_and_aligned_tables_are_rendered() -> None:
    made = html("> [!WARNING]\n> Mind https://example.org/a.\n\n| a | b |\n|:-:|--:|\n| 1 | 2 |\n")
    assert '<div class="markdown-alert markdown-alert-warning">' in made
    assert '<a href="https://example.org/a"' in made
    assert '<td align="center">1</td>' in made
    assert '<td align="right">2</td>' in made


def test_ex_doc_admonitions_render_without_attribute_markup() -> None:
    made = html(
        "> #### Good to know {: .info}\n>\n> It *works*.\n\n## Use {: #use .tabset}\n\nSee\n{: .x}\n"
    )
    assert '<div class="markdown-alert markdown-alert-note">' in made
    assert re.search(r'<p [^>]*class="markdown-alert-title"[^>]*>Good to know</p>', made)
    assert "<em>works</em>" in made
    assert re.search(r'<h3[^>]* id="readme-use"[^>]*>Use</h3>', made)
    assert "{:" not in made


def test_elixir_tuples_are_not_parsed_as_attributes() -> None:
    made = html("It returns {:ok}\n\n## Or {:error, reason}\n")
    assert "It returns {:ok}<" in made
    assert "Or {:error, reason}<" in made


def test_emoji_shortcodes_are_replaced_outside_code() -> None:
    made = html("# :rocket: Start\n\n:tada: `:tada:` :+1: :no_such_name: 10:30:12\n")
    assert "🚀 Start</h2>" in made
    assert 'id="readme-rocket-start"' in made
    assert "🎉 <code>:tada:</code> 👍 :no_such_name: 10:30:12" in made


def test_footnote_links_and_backlinks_resolve() -> None:
    made = html("One[^a] and two[^b].\n\n[^a]: First.\n[^b]: Second.\n")
    ids = set(re.findall(r'id="([^"]+)"', made))
    links = re.findall(r'href="#([^"]+)"', made)
    assert len(links) == 4
    assert set(links) <= ids


def test_each_block_has_the_direction_of_its_text() -> None:
    made = html("# שלום\n\nHello\n\n- one\n\n> two\n\n| a |\n|---|\n| b |\n")
    for block in ("h2", "p", "ul", "blockquote", "table"):
        assert re.search(rf'<{block} (?:[^>]* )?dir="auto"', made), block


def test_a_mermaid_diagram_is_rendered_as_an_inert_image() -> None:
    pytest.importorskip("merman")
    made = html("```mermaid\nflowchart LR\n  A[One & only] --> B\n```\n\nafter\n")
    picture = re.search(r'<img src="data:image/svg\+xml;base64,([^"]+)"', made)
    assert picture
    assert base64.b64decode(picture[1]).startswith(b"<svg")
    assert "A[One &amp; only] --&gt; B" in made
    assert "after" in made


def test_an_unrenderable_diagram_is_shown_as_source(monkeypatch: pytest.MonkeyPatch) -> None:
    assert "nonsense &lt;script&gt;" in html("```mermaid\nnonsense <script>\n```\n")
    monkeypatch.setattr(diagram, "_engine", lambda: None)
    made = html("```mermaid\nflowchart LR\n  A --> B\n```\n")
    assert "<img" not in made
    assert "A --&gt; B" in made
    assert "Mermaid diagram source" in made
