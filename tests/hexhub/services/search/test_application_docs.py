"""Documentation that is replaced on every merge, and that can exceed the search limits."""

import pytest

from hexhub.services.garbage_collection import replaced_archives
from tests.hexhub.browser import Browser
from tests.hexhub.packages import docs, package
from tests.hexhub.sites.mcp.tool_calls import call_tool
from tests.hexhub.storage.maintenance import run_task
from tests.support.packages import docs_archive

pytestmark = pytest.mark.extended

UPLOAD = "/api/packages/shop/releases/1.0.0/docs"
EDOC = '<h3 class="function"><a name="{0}-1">{0}/1</a></h3><p>Text.</p>'
EXDOC = '<section class="detail" id="{0}/1"><p>Text.</p></section>'


async def upload(hub, mara, archive):
    assert (await mara.post(UPLOAD, data=archive)).status == 201
    hub.hub.store.notify_subscribers()
    await hub.hub.search.docs.wait_until_indexed()


@pytest.fixture
async def mara(hub):
    mara = await hub.user("mara", admin=True, permissions=("api", "admin"))
    assert b"application-docs" in (await mara.post(UPLOAD, data=docs())).body
    assert (await mara.publish(package("shop", build_tools=["docs"]))).status == 201
    return mara


async def test_a_placeholder_is_presented_as_documentation(hub, mara):
    assert b"-C doc ." in (await mara.post(UPLOAD, data=docs_archive({"doc/index.html": b""}))).body
    await upload(hub, mara, docs())
    for text in (
        (await Browser(hub).get("/packages/shop")).text,
        await call_tool(mara, "package", package="shop"),
    ):
        assert ("not a dependency" in text, "pdated" in text, "{:shop" in text) == (
            True,
            True,
            False,
        )
    page = (await Browser(hub).get("/packages/shop")).text
    assert [
        each for each in ("show=dependencies", "show=advisories", "Tarball") if each in page
    ] == []


async def test_the_guide_has_this_hubs_url(hub):
    guide = (await Browser(hub).get("/help/manual/application-docs")).text
    assert (f"{hub.hub.url}/api" in guide, "https://hub.example.com" in guide) == (True, False)


@pytest.mark.parametrize("end", ["sweep", "removal"])
async def test_replaced_docs_do_not_accumulate(hub, mara, end):
    async def count():
        return len([each async for each in hub.hub.storage.names()])

    task = replaced_archives.task(hub.hub.store, hub.hub.files.unpacked)
    for number in range(30):
        await upload(hub, mara, docs(str(number)))
    await task.step()
    assert (len(list(hub.folder.glob("data/unpacked/docs/*"))), await count()) == (1, 31)
    if end == "sweep":
        assert await hub.hub.files.collector.sweep(-1, scheduled=True) == 29
    else:
        await mara.post("/api/admin/repos/hexpm/packages/shop/remove", {"reason": "unused"})
        await run_task(hub, "removed_objects")
        assert await count() == 0


@pytest.mark.parametrize(
    ("entry", "ref"), [(EDOC, "m.html#fragmentation-1"), (EXDOC, "m.html#fragmentation/1")]
)
async def test_search_finds_a_function_at_the_end_of_a_long_page(hub, mara, entry, ref):
    page = "word " * 2000 + entry.format("fragmentation")
    await upload(hub, mara, docs_archive({"index.html": b"", "m.html": page.encode()}))
    assert ref in (await Browser(hub).get("/search?q=fragmentation")).text


@pytest.mark.release
@pytest.mark.parametrize("functions", [2, 10])
async def test_2000_pages_are_searchable_and_an_omission_is_shown(hub, mara, functions):
    entries = "".join(EXDOC.format(f"f{n}") for n in range(functions))
    pages = {f"M{n:04}.html": f"<p>Page{entries}".encode() for n in range(1998)}
    await upload(hub, mara, docs_archive(pages | {"index.html": b"", "z.html": b"walnut"}))
    assert "z.html" in (await Browser(hub).get("/search?q=walnut")).text
    assert ("only part" in (await Browser(hub).get("/packages/shop")).text) == (functions == 10)
