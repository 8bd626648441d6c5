"""Sanitization and resource limits for untrusted READMEs."""

from __future__ import annotations

import signal
from collections.abc import AsyncIterator

import pytest

from hexhub.sandbox.rendering import brackets, readme
from hexhub.sandbox.rendering.renderer import (
    ACCOUNT_WAITING_MAX,
    Renderer,
    RenderLimitExceeded,
    RenderPending,
)
from hexhub.sandbox.worker import CpuStarvation, Worker
from hexhub.timings import Timings


def html(text: str, path: str = "README.md") -> str:
    return readme.render(text, path, "/packages/a/1.0.0/files", "/packages/a/1.0.0/raw").html


@pytest.mark.parametrize(
    "evil",
    [
        "<script>alert(1)</script>",
        "<img src=x onerror=alert(1)>",
        "[a](javascript:alert(1))",
        "<a href='java\tscript:alert(1)'>a</a>",
        "<a href='data:text/html,<script>alert(1)</script>'>a</a>",
        "<svg onload=alert(1)><script>alert(1)</script></svg>",
        "<style>body { display: none }</style>",
        "<p style='position: fixed; inset: 0'>a</p>",
        "<iframe src='https://example.org'></iframe>",
        "<form action='/logout' method=post><button>a</button></form>",
        "<math><mtext><table><mglyph><style><img src=x onerror=alert(1)>",
        "<base href='https://example.org'>",
        "<meta http-equiv=refresh content='0; url=https://example.org'>",
        '![a](x.png" onerror="alert(1))',
        "<a href=\"#\" onclick='alert(1)'>a</a>",
        "<details ontoggle=alert(1) open>a</details>",
        '<noscript><p title="</noscript><img src=x onerror=alert(1)>">',
    ],
)
def test_scripts_styles_and_embedded_content_are_removed(evil: str) -> None:
    rendered = html(f"before\n\n{evil}\n\nafter").lower()
    for trace in ("<script", "<style", "<svg", "<iframe", "<form", "<button", "<base", "<meta"):
        assert trace not in rendered
    for trace in (" onerror=", " onload=", " onclick=", " ontoggle=", " style="):
        assert trace not in rendered.replace("&quot;", '"') or f"<img{trace}" not in rendered
    assert 'href="javascript' not in rendered
    assert 'href="data' not in rendered
    assert "before" in rendered


def test_pictures_come_from_the_package_and_others_become_links() -> None:
    rendered = html("![logo](assets/logo.png) ![badge](https://img.example.org/b.svg)")
    assert 'src="/packages/a/1.0.0/raw/assets/logo.png"' in rendered
    assert rendered.count("<img") == 1
    assert 'href="https://img.example.org/b.svg"' in rendered


def test_external_images_get_a_limited_number_of_proxy_urls() -> None:
    text = (
        "![a](https://one.example.org/a.svg) ![b](logo.png) [![c](//two.example.org/c.png)](x)\n\n"
        '<img src="HTTP://three.example.org/d.png" width=40 onerror=1> <img src="data:image/png,x">'
    )
    rendered = readme.render(text, "README.md", "/files", "/raw", "/picture")
    assert rendered.pictures == [
        "https://one.example.org/a.svg",
        "https://two.example.org/c.png",
        "HTTP://three.example.org/d.png",
    ]
    for number in range(3):
        assert f'src="/picture/{number}"' in rendered.html
    assert "example.org" not in rendered.html
    assert rendered.html.count("<img") == 4
    many = readme.render("![x](https://example.org/x.png)\n" * 150, "README.md", "/f", "/r", "/p")
    assert len(many.pictures) == readme.PICTURES_MAX
    assert many.html.count('<a href="https://example.org/x.png"') == 50


@pytest.mark.parametrize(
    "address", ["//example.org/x.png", "\\\\example.org\\x.png", "HTTPS://example.org/x.png"]
)
def test_external_image_urls_are_never_loaded_directly(address: str) -> None:
    assert "<img" not in html(f'<img src="{address}" alt="x">')


def test_relative_links_stay_inside_the_package() -> None:
    rendered = html("[a](CHANGELOG.md#one) [b](../../../etc/passwd)", "docs/README.md")
    assert 'href="/packages/a/1.0.0/files/docs/CHANGELOG.md#one"' in rendered
    assert 'href="/packages/a/1.0.0/files/etc/passwd?outside=../../etc/passwd"' in rendered


def test_readme_ids_are_prefixed_to_avoid_collisions() -> None:
    rendered = html("# Search\n\n<a id='search' name='hits'></a> [up](#search)")
    assert 'id="search"' not in rendered
    assert 'href="#readme-search"' in rendered


def test_only_syntax_highlighting_classes_are_retained() -> None:
    rendered = html("<span class='button danger k'>a</span>\n\n```elixir\ndef a, do: 1\n```")
    assert "button" not in rendered
    assert '<span class="kd">def</span>' in rendered


def test_a_plain_text_readme_is_escaped_and_preformatted() -> None:
    assert "<pre" in html("# <b>a</b>", "README.txt")
    assert "&lt;b&gt;" in html("# <b>a</b>", "README.txt")


def test_unmatched_brackets_are_text_and_too_many_disable_links() -> None:
    link = "[a](b.md)"
    some = html("[ ![ ^[ " * 20 + f"\n\n{link} ^[a note]")
    assert "[ ![ ^[" in some
    assert (some.count('b.md"'), "<sup>" in some) == (1, True)
    many = html("[ " * (brackets.UNMATCHED_MAX + 1) + f"\n\n{link}")
    assert link in many


@pytest.fixture
def timings():
    return Timings()


@pytest.fixture
async def rendering(timings) -> AsyncIterator[Renderer]:
    instance = Renderer(timings)
    yield instance
    await instance.close()


VALUES = {"path": "README.md", "files": "/f", "raw": "/r", "max_wait_s": 60.0}
SLOW = "![" * 100_000
EVIL = VALUES | {"max_wait_s": 0.0, "account": "evil", "text": SLOW}


async def test_a_timed_out_render_does_not_block_the_next(rendering: Renderer, timings) -> None:
    timings.render_s = 0.03  # reached within the wall-clock timeout, even on a busy machine
    for _ in range(2):
        with pytest.raises(RenderLimitExceeded, match="too long"):
            await rendering.render(("evil",), "readme", text=SLOW, **VALUES)
    drawn, _ = await rendering.render(("good",), "readme", text="*a*", **VALUES)
    assert "<em>" in drawn


async def test_slow_renders_of_one_account_do_not_starve_another(
    rendering: Renderer,
) -> None:
    for number in range(7):
        with pytest.raises(RenderPending):
            await rendering.render((f"evil {number}",), "readme", **EVIL)
    drawn, _ = await rendering.render(("good",), "readme", account="mara", text="*a*", **VALUES)
    assert "<em>" in drawn
    # Of the seven no more than two had a turn before: one was begun, and one may have followed.
    assert len(rendering._pool._quick._waiting["evil"]) >= 4


async def test_the_render_queue_is_limited_per_account(rendering: Renderer) -> None:
    refused = 0
    for number in range(ACCOUNT_WAITING_MAX + 3):
        with pytest.raises(RenderPending) as raised:
            await rendering.render((f"evil {number}",), "readme", **EVIL)
        refused += "too many" in str(raised.value)
    assert refused == 3


@pytest.mark.release
@pytest.mark.parametrize("unit", ["<div>", "<!--", "<?", "<!x ", "<ul><li>", "<b><i>"])
def test_deep_or_unterminated_markup_renders_with_bounded_depth(unit: str) -> None:
    """Elements beyond a depth are left out; what takes no end is not looked through again."""
    rendered = html("before\n\n" + unit * 60_000)
    assert "before" in rendered
    assert rendered.count("<div>") <= readme.DEPTH_MAX


def test_a_long_list_without_end_tags_retains_every_item() -> None:
    rendered = html("<ul>" + "<li>a" * 300 + "</ul><p>one<p>two")
    assert rendered.count("<li>") == 300
    assert "two" in rendered


async def test_diff_hunks_have_line_numbers(rendering: Renderer) -> None:
    (hunk,) = await rendering.render(("d",), "changes", max_wait_s=60, old="a\nb\n", new="a\nc\n")
    assert hunk["lines"] == [[" ", 1, 1, "a"], ["-", 2, 0, "b"], ["+", 0, 2, "c"]]


async def test_source_is_highlighted_line_by_line(rendering: Renderer) -> None:
    lines = await rendering.render(("c",), "code", max_wait_s=60, text='x = "<b>\n"\n', name="a.ex")
    assert len(lines) == 2
    assert all(line.count("<span") == line.count("</span>") for line in lines)
    assert "&lt;b&gt;" in lines[0]


@pytest.mark.parametrize("has_proc", [True, False])
async def test_cpu_starvation_is_distinguished_from_a_slow_task(
    has_proc, monkeypatch, tmp_path
) -> None:
    if not has_proc:
        monkeypatch.setattr("hexhub.sandbox.worker.PROCESSES", tmp_path)
    worker = Worker("hexhub.sandbox.rendering.process", keep_alive=True)
    task = {"kind": "readme", "text": "*a*", "path": "README.md", "files": "/f", "raw": "/r"}
    try:
        await worker.run_task("mara", task, 4.0)
        assert worker._process is not None
        worker._process.send_signal(signal.SIGSTOP)
        with pytest.raises(CpuStarvation):
            await worker.run_task("mara", task, 0.1)
        (drawn, _), _ = await worker.run_task("mara", task, 4.0)
        assert "<em>" in drawn
    finally:
        await worker.close()
