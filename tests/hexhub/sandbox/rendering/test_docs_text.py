"""Converting documentation pages and single functions to Markdown."""

from __future__ import annotations

import pytest

from hexhub.errors import NotFound
from hexhub.sandbox.rendering import docs_entries, docs_text
from hexhub.sandbox.rendering.docs_text import to_markdown

PAGE = """<body><nav>Menu</nav><div id="content"><h1>Acme <a class="icon-action" href="#">x</a></h1>
<section class="detail" id="a/1"><h1>a(b)</h1><p>First, <a href="B.html">see B</a>.</p>
<pre><code class="makeup elixir"><span class="n">a</span>(<span>1</span>)</code></pre></section>
<section class="detail" id="&lt;&gt;/2"><h1>a &lt;&gt; b</h1><p>Second.</p></section></div><footer>Made</footer></body>"""


def entry(page: str, reference: str) -> str:
    (found,) = docs_entries.find(page, reference)
    return to_markdown(found.html)


def test_markdown_conversion_omits_navigation_and_footer() -> None:
    text = to_markdown(PAGE)
    assert text.startswith("# Acme\n\n# a(b)\n\nFirst, [see B](B.html).\n\n```elixir\na(1)\n```\n")
    assert "Menu" not in text
    assert "Made" not in text


@pytest.mark.parametrize(
    ("anchor", "message", "other"), [("a/1", "First", "Second"), ("<>/2", "Second", "First")]
)
def test_an_anchor_extracts_only_its_function(anchor: str, message: str, other: str) -> None:
    text = entry(PAGE, anchor)
    assert message in text
    assert other not in text


def test_missing_entry_is_not_found() -> None:
    with pytest.raises(NotFound):
        entry(PAGE, "c/3")


def test_an_edoc_anchor_extracts_its_enclosing_block() -> None:
    page = '<body><div><h3 id="f-1">f/1</h3><p>Of EDoc.</p></div><p>Else</p></body>'
    assert entry(page, "f-1") == "### f/1\n\nOf EDoc.\n"


@pytest.mark.release
def test_a_large_page_is_read_in_pieces_or_by_its_function_alone() -> None:
    details = "".join(
        f'<section class="detail" id="f{n}/1"><h1>f{n}(x)</h1><p>Number {n}.</p></section>'
        for n in range(20_000)
    )
    page = f'<body><nav>Menu</nav><div id="content"><h1>Big</h1>{details}</div></body>'
    parts = docs_text.split_page(page)
    assert "".join(parts) == page
    assert max(map(len, parts)) <= docs_text.PIECE_SIZE
    assert to_markdown(parts[0]).startswith("# Big\n")
    assert to_markdown(parts[1]).startswith("# f")
    assert entry(page, "f19999/1") == "# f19999(x)\n\nNumber 19999.\n"
    with pytest.raises(NotFound):
        entry(page, "f20000/1")
