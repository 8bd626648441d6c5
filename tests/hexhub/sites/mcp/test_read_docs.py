"""`read_docs` resolves references in the markup of ExDoc 0.40, EDoc (OTP 27) and Gleam."""

import re

import pytest

from tests.hexhub.sites.mcp.tool_calls import call_tool
from tests.support.packages import docs_archive, tarball


def detail(anchor, text, default=""):
    span = f'<span id="{default}"></span>' if default else ""
    return (
        f'<section class="detail" id="{anchor}">\n  {span}<div class="detail-header"><h1>f</h1></div>'
        f'<section class="docstring"><p>TEXT{text}</p></section></section>'
    )


def member(anchor, text):
    return (
        f'<div class="member">\n  <div class="member-name">\n  <h2 id="{anchor}">{anchor}</h2></div>'
        f'<div class="rendered-markdown">TEXT{text}</div></div>'
    )


def edoc(kind, anchor, text):
    return f'<h3 class="{kind}"><a name="{anchor}">f</a></h3><p>TEXT{text}</p>'


FILES = {
    "index.html": '<meta http-equiv="refresh" content="0; url=guide.html">',
    "guide.html": '<h2 id="a">a</h2>TEXTA<h3 id="b">b</h3>TEXTB<h2 id="c">c</h2>TEXTC',
    "Core.md": "TEXTMODULE [guide](https://core.hexdocs.pm/guide.html)",
    "Core.html": detail("t:option/0", "TYPE")
    + detail("t:retry/0", "RETRYTYPE")
    + detail("c:insert/2", "CALLBACK")
    + detail("valid?/1", "PREDICATE")
    + detail("retry/2", "DEFAULTS", "retry/1")
    + detail("%3C%3E/2", "CONCAT")
    + detail("&amp;&amp;/2", "AND")
    + detail("../2", "RANGE")
    + detail("//2", "DIVIDE")
    + "<p>TEXTFOOTER</p>",
    "Elixir.Core.Old.html": detail("run/0", "OLD"),
    "Mix.Tasks.Core.GenKey.html": "TEXTTASK",
    "erl_a.html": edoc("typedecl", "type-option", "TYPE")
    + '<h2><a name="index">TEXTINDEX</a></h2>'
    + edoc("function", "is-ok-1", "QUOTED")
    + edoc("function", "retry-1", "ONE")
    + edoc("function", "retry-2", 'TWO<h3><a name="Example">e</a></h3>TEXTEXAMPLE')
    + '<hr>\n\n<div class="navbar"></div>TEXTFOOTER',
    "gl/backoff.html": member(
        "Policy", 'TYPE<pre class="constructor-name"><code><span>Fixed</span></code></pre>'
    )
    + member("content", "CONTENT")
    + member("retry", "GLEAM"),
}
EXPECTED = {
    "": "A B C",
    "guide.html#a": "A B",
    "guide#b": "B",
    "m:Core": "MODULE",
    "mix core.gen_key": "TASK",
    "Core.option/0": "TYPE",
    "Core.option()": "TYPE",
    "t:Core.retry": "RETRYTYPE",
    "Core.insert/2": "CALLBACK",
    "c:Core.insert/2": "CALLBACK",
    "Core.html#c:insert/2": "CALLBACK",
    "Core.valid?/1": "PREDICATE",
    "Core.retry/1": "DEFAULTS",
    "`&core.retry/2`": "DEFAULTS",
    "Core.retry": "RETRYTYPE DEFAULTS",
    "Core.<>/2": "CONCAT",
    "Core.html#%3C%3E/2": "CONCAT",
    "Core.&&/2": "AND",
    "Core.../2": "RANGE",
    "Core.//2": "DIVIDE",
    "Core.Old.run/0": "OLD",
    "erl_a:retry/2": "TWO EXAMPLE",
    ":erl_a.retry/1": "ONE",
    "erl_a.html#retry-1": "ONE",
    "erl_a:'is-ok'/1": "QUOTED",
    "t:erl_a:option/0": "TYPE",
    "gl/backoff": "TYPE CONTENT GLEAM",
    "gl/backoff.html#retry": "GLEAM",
    "gl/backoff.retry/2": "GLEAM",
    "gl/backoff.content": "CONTENT",
    "gl/backoff.Policy": "TYPE",
    "gl/backoff.Fixed": "TYPE",
}


async def publish(user, files):
    assert (await user.publish(tarball("core", "1.0.0", {"a": b"a"}))).status == 201
    archive = docs_archive({path: text.encode() for path, text in files.items()})
    assert (await user.post("/api/packages/core/releases/1.0.0/docs", data=archive)).status == 201


async def test_each_reference_returns_only_its_entries(mara):
    await publish(mara, FILES)
    found = {
        page: " ".join(re.findall("TEXT([A-Z]+)", await call_tool(mara, page=page)))
        for page in EXPECTED
    }
    assert found == EXPECTED


async def test_urls_point_to_html_pages_on_the_hub(hub, mara):
    await publish(mara, FILES)
    assert "/1.0.0/Core.html#c:insert/2\n" in await call_tool(mara, page="Core.insert/2")
    module = await call_tool(mara, page="Core")
    assert "/1.0.0/Core.html\n" in module
    assert f"[guide]({hub.hub.url}/docs/core/guide.html)" in module


async def test_errors_suggest_alternatives(mara):
    await publish(mara, FILES)
    assert "similar entries: retry/2, retry/1" in await call_tool(mara, page="Core.retry/9")
    assert "no page Core.Missing.run/0" in await call_tool(mara, page="Core.Missing.run/0")


async def test_edoc_overview_replaces_the_frameset(mara):
    files = {
        "index.html": "TEXTFRAMES",
        "overview-summary.html": '<div class="navbar">TEXTMENU</div>TEXTOVERVIEW',
        "modules-frame.html": "TEXTMODULES",
    }
    await publish(mara, files)
    assert re.findall("TEXT([A-Z]+)", await call_tool(mara)) == ["OVERVIEW", "MODULES"]


@pytest.mark.parametrize(
    ("tool", "line"),
    [
        ("rebar3", '{core, "1.0.0"} in rebar.config'),
        (
            "gleam",
            'core = { git = "http://localhost:4000/git/hexpm/core.git", ref = "v1.0.0" } in gleam.toml',
        ),
    ],
)
async def test_dependency_line_matches_the_build_tool(mara, tool, line):
    await mara.publish(tarball("core", "1.0.0", {"a": b"a"}, build_tools=[tool]))
    assert f"Use 1.0.0: {line}" in await call_tool(mara, "package")
