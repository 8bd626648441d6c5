"""Rendering of GitHub and ExDoc Markdown extensions."""

from __future__ import annotations

import base64
import re

import pytest

from hexhub.sandbox.rendering import diagram, readme


def html(text: str) -> str:
    return readme.render(text, "README.md", "/files", "/raw").html


def test_alerts_bare_links_and_aligned_tables_are_rendered() -> None:
    rendered = html(
        "> [!WARNING]\n> Mind https://example.org/a.\n\n| a | b |\n|:-:|--:|\n| 1 | 2 |\n"
    )
    assert '<div class="markdown-alert markdown-alert-warning">' in rendered
    assert '<a href="https://example.org/a"' in rendered
    assert '<td align="center">1</td>' in rendered
    assert '<td align="right">2</td>' in rendered


def test_ex_doc_admonitions_render_without_attribute_markup() -> None:
    rendered = html(
        "> #### Good to know {: .info}\n>\n> It *works*.\n\n## Use {: #use .tabset}\n\nSee\n{: .x}\n"
    )
    assert '<div class="markdown-alert markdown-alert-note">' in rendered
    assert re.search(r'<p [^>]*class="markdown-alert-title"[^>]*>Good to know</p>', rendered)
    assert "<em>works</em>" in rendered
    assert re.search(r'<h3[^>]* id="readme-use"[^>]*>Use</h3>', rendered)
    assert "{:" not in rendered


def test_elixir_tuples_are_not_parsed_as_attributes() -> None:
    rendered = html("It returns {:ok}\n\n## Or {:error, reason}\n")
    assert "It returns {:ok}<" in rendered
    assert "Or {:error, reason}<" in rendered


def test_emoji_shortcodes_are_replaced_outside_code() -> None:
    rendered = html("# :rocket: Start\n\n:tada: `:tada:` :+1: :no_such_name: 10:30:12\n")
    assert "🚀 Start</h2>" in rendered
    assert 'id="readme-rocket-start"' in rendered
    assert "🎉 <code>:tada:</code> 👍 :no_such_name: 10:30:12" in rendered


def test_footnote_links_and_backlinks_resolve() -> None:
    rendered = html("One[^a] and two[^b].\n\n[^a]: First.\n[^b]: Second.\n")
    ids = set(re.findall(r'id="([^"]+)"', rendered))
    links = re.findall(r'href="#([^"]+)"', rendered)
    assert len(links) == 4
    assert set(links) <= ids


def test_each_block_has_the_direction_of_its_text() -> None:
    rendered = html("# שלום\n\nHello\n\n- one\n\n> two\n\n| a |\n|---|\n| b |\n")
    for block in ("h2", "p", "ul", "blockquote", "table"):
        assert re.search(rf'<{block} (?:[^>]* )?dir="auto"', rendered), block


def test_a_mermaid_diagram_is_rendered_as_an_inert_image() -> None:
    pytest.importorskip("merman")
    rendered = html("```mermaid\nflowchart LR\n  A[One & only] --> B\n```\n\nafter\n")
    picture = re.search(r'<img src="data:image/svg\+xml;base64,([^"]+)"', rendered)
    assert picture
    assert base64.b64decode(picture[1]).startswith(b"<svg")
    assert "A[One &amp; only] --&gt; B" in rendered
    assert "after" in rendered


def test_an_unrenderable_diagram_is_shown_as_source(monkeypatch: pytest.MonkeyPatch) -> None:
    assert "nonsense &lt;script&gt;" in html("```mermaid\nnonsense <script>\n```\n")
    monkeypatch.setattr(diagram, "_engine", lambda: None)
    rendered = html("```mermaid\nflowchart LR\n  A --> B\n```\n")
    assert "<img" not in rendered
    assert "A --&gt; B" in rendered
    assert "Mermaid diagram source" in rendered
