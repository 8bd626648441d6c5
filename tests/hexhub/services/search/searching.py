"""Publishes documentation, and searches it in the index, on the web and through MCP."""

import re

from tests.hexhub.browser import Browser
from tests.support.packages import docs_archive, tarball
from tests.support.polling import PATIENCE_S

PASSWORD = "correct horse battery"


async def publish_docs(author, package, version="1.0.0", text="kindling"):
    """Publish `NAME` or `ORGANIZATION/NAME` with one page."""
    organization, _, name = package.rpartition("/")
    base = f"/api/repos/{organization}" if organization else "/api"
    response = await author.post(f"{base}/publish", data=tarball(name, version, {"a": b"a"}))
    assert response.status == 201, response.body
    archive = docs_archive({"index.html": f"<title>Guide</title>{text}".encode()})
    response = await author.post(f"{base}/packages/{name}/releases/{version}/docs", data=archive)
    assert response.status == 201, response.body


async def find_hits(hub, text, repository="hexpm"):
    search = hub.hub.search.docs
    await search.wait_until_indexed()
    names = [name for name in search.indexed if name[0] == repository]
    return list((await search.find(text, names)).hits)


async def sign_up(hub, name):
    """Return a new user's API client and browser. Searches now wait for pending packages."""
    hub.clock.timings.search_wait_s = PATIENCE_S
    user, browser = await hub.user(name, password=PASSWORD), Browser(hub)
    await browser.sign_in(name, PASSWORD)
    return user, browser


async def search_page(browser, query):
    """Return the main part of the search page."""
    page = await browser.get(f"/search?{query}")
    assert page.status == 200, page.text
    return " ".join(page.text.partition("<main")[2].partition("</main>")[0].split())


def releases_in(text):
    """Return the `NAME/VERSION` of each result."""
    return sorted(re.findall(r"/docs/(\w+/[\d.]+)/index.html", text))


async def call_tool(caller, tool="search_docs", **arguments):
    params = {"name": tool, "arguments": {"query": "kindling"} | arguments}
    message = {"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": params}
    return (await caller.post("/mcp", message)).value["result"]["content"][0]["text"]
