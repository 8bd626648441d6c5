"""A search reveals no private package or project, to a caller or to the upstream."""

import pytest

from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.rules import upstream_names
from tests.hexhub import hubs
from tests.hexhub.browser import Browser
from tests.hexhub.services.search.searching import (
    call_tool,
    publish_docs,
    releases_in,
    search_page,
    sign_up,
)
from tests.support.locks import mix_lock


@pytest.mark.extended
@pytest.mark.parametrize("has_list", [True, False])
async def test_publishing_a_private_package_changes_no_result_of_an_outsider(pair, has_list):
    hub = pair.hub
    await pair.publish("oak", "1.0.0")
    if not has_list:
        pair.between.fault = "404"
    await publish_docs(pair.mara, "open")
    eve, browser = await sign_up(hub, "eve")
    without_files = await hub.key("mara", "api:read")

    async def observe():
        await hub.hub.search.docs.wait_until_indexed()
        seen = []
        for packages in ("ledger,open", "acme/ledger:1.0.0", "hexpm/ledger", ""):
            for text in ("kindling", "bookkeepnig"):
                query, listed = f"q={text}&packages={packages}", packages.split(",")
                seen += [await search_page(each, query) for each in (browser, Browser(hub))]
                seen += [
                    await call_tool(each, query=text, packages=listed)
                    for each in (eve, hub.nobody, without_files)
                ]
        return seen

    before = await observe()
    await hub.organization("acme", pair.mara)
    await publish_docs(pair.mara, "acme/ledger", text="kindling bookkeeping bookkeeping")
    assert await observe() == before
    found = await call_tool(pair.mara, query="bookkeepnig", packages=["ledger"])
    assert releases_in(found) == ["ledger/1.0.0"]
    assert set(pair.between.requests) == {"/names"}


async def test_withheld_and_unlisted_names_are_not_sent_upstream(pair):
    await publish_docs(pair.author, "acme_auth")
    hub = pair.hub.hub
    await hub.store.transact(upstream_names.reserve, OPERATOR, "acme_*", hub.now())
    withheld = await call_tool(pair.mara, packages=["acme_auth"])
    unlisted = await call_tool(pair.mara, packages=["unpublished"])
    assert withheld.replace("acme_auth", "unpublished") == unlisted
    assert set(pair.between.requests) == {"/names"}


async def test_a_hidden_project_looks_like_a_missing_one(hub, mara):
    _, eve = await sign_up(hub, "eve")
    path = "/search?q=a&project=acme/shop&ref=other"

    async def observe():
        page, anonymous = await eve.get(path), await Browser(hub).get(path)
        main = page.text.partition("<main")[2].partition("</main>")[0]
        return page.status, main, anonymous.location

    before = await observe()
    await hub.organization("acme", mara)
    await mara.put("/api/orgs/acme/projects/shop/lock", data=mix_lock({"oak": "1.0.0"}))
    assert (await mara.get("/api/orgs/acme/projects/shop/lock")).status == 200
    assert await observe() == before
    assert before[0] == 404
    assert before[2].startswith("/login?return=")


async def test_a_project_grants_no_access_to_its_dependencies(hub, mara):
    eve, browser = await sign_up(hub, "eve")
    await hub.organization("evil", eve)
    await eve.put("/api/orgs/evil/projects/probe/lock", data=mix_lock({"acme/ledger": "1.0.0"}))
    before = await search_page(browser, "q=kindling&project=evil/probe")
    await hub.organization("acme", mara)
    await publish_docs(mara, "acme/ledger")
    await hub.hub.search.docs.wait_until_indexed()
    assert await search_page(browser, "q=kindling&project=evil/probe") == before


async def test_hosted_packages_stay_hidden_if_only_the_mirror_is_open(tmp_path):
    async with hubs.running(tmp_path, anonymous_read="mirror") as hub:
        await publish_docs(await hub.user("mara"), "ledger")
        await hub.hub.search.docs.wait_until_indexed()
        hidden = await search_page(Browser(hub), "q=kindling&packages=ledger")
        missing = await search_page(Browser(hub), "q=kindling&packages=missing")
        assert hidden.replace("ledger", "missing") == missing
