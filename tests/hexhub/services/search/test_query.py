"""The search language, and the packages that it finds."""

from __future__ import annotations

import json

import pytest
import pytest_asyncio
from hypothesis import given, strategies as st

from hexhub.services.search import Query
from tests.hexhub.hubs import Person, TestHub
from tests.hexhub.services.search.searching import find_hits
from tests.support.packages import Requirement, docs_archive, tarball


@given(st.text(max_size=200))
def test_any_text_parses_as_a_query(text: str) -> None:
    Query.parse(text)


def test_filters_are_separated_from_free_text() -> None:
    query = Query.parse('json name:jason* description:"fast parser" build_tool:mix x:y')
    assert query.text == "json x:y"
    assert query.name == "jason*"
    assert query.description == "fast parser"
    assert query.build_tool == "mix"
    assert query.ignored == ()


def test_an_invalid_timestamp_filter_is_ignored() -> None:
    soon = Query.parse("updated_after:soon")
    assert (soon.updated_after, soon.ignored) == (None, ("updated_after:soon",))
    assert Query.parse("updated_after:2026-01-01T00:00:00Z").updated_after is not None


@pytest.fixture
async def populated_hub(hub: TestHub, mara: Person) -> TestHub:
    return await fill(hub, mara)


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def shared_populated_hub(module_hub: TestHub, module_mara: Person) -> TestHub:
    return await fill(module_hub, module_mara)


async def fill(hub: TestHub, mara: Person) -> TestHub:
    wants = {"jason": Requirement("~> 1.0")}
    for tar in (
        tarball("jason", "1.0.0", {"a": b"a"}, description="A fast JSON parser"),
        tarball("jason_more", "1.0.0", {"a": b"a"}, description="Helpers", build_tools=("mix",)),
        tarball(
            "web", "1.0.0", {"a": b"a"}, description="Parsers of web pages", requirements=wants
        ),
    ):
        assert (await mara.publish(tar)).status == 201
    return hub


@pytest.mark.extended
@pytest.mark.parametrize(
    ("text", "found"),
    [
        ("", {"jason", "jason_more", "web"}),
        ("jason", {"jason", "jason_more"}),
        ("ja", set()),
        ("parser", {"jason", "web"}),
        ("name:jason", {"jason"}),
        ("name:jason*", {"jason", "jason_more"}),
        ("name:*more", {"jason_more"}),
        ("more jason", {"jason_more"}),
        ("jason more", {"jason_more"}),
        ("Jason-More", {"jason_more"}),
        ("license:apache", {"jason", "jason_more", "web"}),
        ("license:mit", set()),
        ("owner:mara", {"jason", "jason_more", "web"}),
        ("owner:nobody", set()),
        ("repository:hexpm", {"jason", "jason_more", "web"}),
        ("repository:acme", set()),
        ("depends:jason", {"web"}),
        ("depends:hexpm:jason", {"web"}),
        ("build_tool:mix", {"jason_more"}),
        ("description:fast", {"jason"}),
        ("hexpm/web", {"web"}),
        ("acme/jason", set()),
        ("updated_after:2999-01-01", set()),
    ],
)
@pytest.mark.asyncio(loop_scope="module")
async def test_a_query_returns_the_matching_packages(
    shared_populated_hub: TestHub, text: str, found: set[str]
) -> None:
    hub = shared_populated_hub.hub
    hits = await hub.search.packages.find(["hexpm"], Query.parse(text), "name", hub.now().date())
    assert {hit.name for hit in hits} == found


async def test_the_catalogue_follows_every_change(populated_hub: TestHub, mara: Person) -> None:
    today = populated_hub.hub.now().date()
    await populated_hub.hub.search.packages.refresh(today)
    await mara.publish(tarball("jason", "1.1.0", {"a": b"a"}, description="New words"))
    (hit,) = await populated_hub.hub.search.packages.find(
        ["hexpm"], Query.parse("name:jason"), "name", today
    )
    assert (hit.latest, hit.description) == ("1.1.0", "New words")
    await mara.delete("/api/packages/web/releases/1.0.0")
    assert not await populated_hub.hub.search.packages.find(
        ["hexpm"], Query.parse("web"), "name", today
    )


async def docs(person: Person, name: str, **pages: str) -> None:
    files = {name.replace("_", "."): text.encode() for name, text in pages.items()}
    response = await person.post(
        f"/api/packages/{name}/releases/1.0.0/docs", data=docs_archive(files)
    )
    assert response.status == 201, response.body


async def test_documentation_is_found_by_its_text_until_it_is_deleted(
    populated_hub: TestHub, mara: Person
) -> None:
    page = "<title>Changesets</title><body>Cast and validate<script>hidden()</script></body>"
    await docs(mara, "jason", index_html=page)
    (hit,) = await find_hits(populated_hub, "valid")
    assert (hit.package, hit.title, hit.ref) == ("jason", "Changesets", "index.html")
    assert not await find_hits(populated_hub, "hidden")
    assert not await find_hits(populated_hub, "valid", "acme")
    await mara.delete("/api/packages/jason/releases/1.0.0/docs")
    assert not await find_hits(populated_hub, "valid")


@pytest.mark.extended
@pytest.mark.parametrize(
    "data",
    [
        "searchData=[[[",
        'searchData={"items": 5}',
        'searchData={"items":[{"title":"a","ref":"javascript:alert(1)","doc":"evil"}]}',
        'searchData={"items":[{"title":"a","ref":"../../../login","doc":"evil"}]}',
        'searchData={"items":[{"title":5,"ref":[],"doc":{}}]}',
        "searchData=" + "[" * 100_000,
    ],
)
async def test_invalid_search_data_in_a_docs_archive_is_ignored(
    populated_hub: TestHub, mara: Person, data: str
) -> None:
    files = {"index.html": b"<body>fine", "dist/search_data-0123ABCD.js": data.encode()}
    await mara.post("/api/packages/jason/releases/1.0.0/docs", data=docs_archive(files))
    assert not await find_hits(populated_hub, "evil")
    assert await find_hits(populated_hub, "fine")


@pytest.mark.extended
@pytest.mark.parametrize(
    "text", ['"', "a OR b", "NEAR(a b)", "*", "title:x", "(((", "x" * 5000, "\0"]
)
async def test_query_text_is_not_interpreted_as_index_syntax(
    populated_hub: TestHub, mara: Person, text: str
) -> None:
    await docs(mara, "jason", index_html="<title>Guide</title>kindling")
    assert await find_hits(populated_hub, text) == []


async def test_search_excerpts_omit_markdown_syntax(populated_hub: TestHub, mara: Person) -> None:
    doc = (
        "# Glow\n\nSee `Glow.fade/2` and the [guide](guide.md), ![a lamp](lamp.png).\n\n"
        "```elixir\nGlow.fade(:lamp)\n```\n\n> **Careful** with snake_case and 2 * 3."
    )
    data = json.dumps({"items": [{"title": "Glow", "ref": "glow.html", "doc": doc}]})
    files = {"index.html": b"x", "dist/search_data-0123ABCD.js": f"searchData={data}".encode()}
    await mara.post("/api/packages/jason/releases/1.0.0/docs", data=docs_archive(files))
    (hit,) = await find_hits(populated_hub, "fade")
    assert "".join(hit.excerpt) == (
        "Glow See Glow.fade/2 and the guide, a lamp. Glow.fade(:lamp) "
        "Careful with snake_case and 2 * 3."
    )


async def test_a_gleam_excerpt_omits_the_generated_synonyms(populated_hub, mara):
    doc = "Reconciles accounts.\nSynonyms:\nledger.balance\nledger balance"
    item = {"parentTitle": "ledger", "title": "balance", "ref": "ledger.html#balance", "doc": doc}
    files = {"index.html": b"x", "search-data.json": json.dumps({"items": [item]}).encode()}
    await mara.post("/api/packages/jason/releases/1.0.0/docs", data=docs_archive(files))
    (hit,) = await find_hits(populated_hub, "ledger balance")
    assert "".join(hit.excerpt) == "Reconciles accounts."
