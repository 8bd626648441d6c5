"""A page that omits a file because of its size states the limit."""

import pytest

from hexhub.sites.shared.content import changelogs, readmes
from tests.hexhub.browser import Browser
from tests.support.packages import tarball


@pytest.mark.parametrize(
    ("file", "query", "limit"),
    [
        ("README.md", "", readmes.README_MAX),
        ("CHANGELOG.md", "?show=changelog", changelogs.SIZE_MAX),
    ],
)
async def test_a_large_document_is_not_reported_as_missing(hub, file, query, limit):
    mara = await hub.user("mara")
    await mara.publish(tarball("oak", "1.0.0", {file: b" " * (limit + 1)}))
    page = await Browser(hub).get(f"/packages/oak{query}")
    assert f"too large to render: the limit is {limit:,} bytes" in page.text
    assert "does not include" not in page.text


async def test_a_diff_states_the_limit_that_a_file_exceeds(hub):
    mara = await hub.user("mara")
    for version in ("1.0.0", "1.0.1"):
        change = version.encode()
        files = {"long.txt": b"a\n" * 10_000 + change, "large.txt": b" " * 300_000 + change}
        await mara.publish(tarball("oak", version, files))
    page = await Browser(hub).get("/diff/oak/1.0.0..1.0.1")
    assert "the limit is 20,000 lines" in page.text
    assert "the limit is 300,000 bytes" in page.text
