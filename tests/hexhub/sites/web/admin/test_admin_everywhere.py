"""An administrator's changes apply on every node without a restart."""

from __future__ import annotations

import asyncio
import re
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack

import pytest
import pytest_asyncio

from hexhub.backup.schedules.directory import DirectorySchedule
from hexhub.domain.accounts import sessions
from hexhub.domain.operations import jobs
from hexhub.http import forwarding
from tests.hexhub.browser import Browser
from tests.hexhub.sites.web.admin.cluster_members import running_member
from tests.ports import free_ports
from tests.support.polling import eventually

PASSWORD = "a good password"
FORMED_S = 30.0

pytestmark = pytest.mark.asyncio(loop_scope="module")


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def two(tmp_path_factory: pytest.TempPathFactory) -> AsyncIterator[tuple[Browser, Browser]]:
    """The same administrator at a browser before each of two nodes."""
    folder = tmp_path_factory.mktemp("two")
    ports = free_ports(2)
    nodes = ",".join(f"{name}@127.0.0.1:{port}" for name, port in zip("ab", ports, strict=True))
    async with AsyncExitStack() as stack:
        opening = [stack.enter_async_context(running_member(folder, name, nodes)) for name in "ab"]
        async with asyncio.timeout(FORMED_S):
            first, second = await asyncio.gather(*opening)
        await first.user("root", password=PASSWORD, admin=True)
        browsers = Browser(first), Browser(second)
        for each in browsers:
            await each.sign_in("root", PASSWORD)
        yield browsers


async def test_mirror_settings_apply_on_every_node(two: tuple[Browser, Browser]) -> None:
    here, there = two
    response = await there.hub.nobody.get("/packages/elm")
    assert b"cannot be reached" in response.body
    await here.send("/admin/upstream", "/admin/upstream", paused="on", wait="777")
    await there.hub.hub.store.barrier()
    shown = (await there.get("/admin/upstream")).text
    assert "Paused" in shown
    assert 'value="777"' in shown
    refused = await there.hub.nobody.get("/packages/other")
    assert b"an administrator paused it" in refused.body
    assert "paused on, wait 777" in (await there.get("/admin/audit")).text


async def test_rules_and_notices_apply_on_every_node(two: tuple[Browser, Browser]) -> None:
    here, there = two
    await here.send("/admin/rules", "/admin/rules/new", kind="deny", pattern="left_*")
    await here.send(
        "/admin/announcement", "/admin/announcement", text="Down on Sunday", level="warn"
    )
    await there.hub.hub.store.barrier()
    response = await there.get("/admin/rules?repository=hexpm&name=left_pad&version=1.0.0")
    assert "left_pad 1.0.0 is blocked" in response.text
    assert "Down on Sunday" in (await there.get("/")).text


async def test_job_status_is_visible_on_other_nodes(two: tuple[Browser, Browser]) -> None:
    here, there = two
    sent = await here.send("/admin/backups", "/admin/backups/new")

    def ended() -> bool:
        with there.hub.hub.store.view() as view:
            found = jobs.newest(view)
        return bool(found) and found[0].state != "running"

    await eventually(ended)
    page = (await there.get(sent.location)).text
    assert "badge good" in page
    assert "<dd>a</dd>" in page  # the node that made it
    backups = (await there.get("/admin/backups")).text
    assert backups.count("badge good") == 1
    assert "backups stored on a." in backups


async def back_up(browser: Browser) -> bytes:
    hub = browser.hub.hub
    assert isinstance(hub.backups, DirectorySchedule)
    entries = await hub.backups.entries()
    name = entries[-1].name if entries else (await hub.backups.run(hub.backup_source())).file
    return hub.backups.find(name).read_bytes()


async def test_backup_forms_run_on_the_member_with_the_archive(
    two: tuple[Browser, Browser],
) -> None:
    here, there = two
    archive = await back_up(here)
    page = await there.get("/admin/backups")
    download = "/admin/backups/download"
    assert (await there.submit(page, download)).answer.body == archive
    assert (await there.submit(page, download, "csrf")).status == 403
    assert (await there.submit(page, download, node="unknown")).location == "/admin/backups"
    assert (await Browser(there.hub).submit(page, download)).status == 403
    sent = await there.submit(page, "/admin/backups/verify")
    job = (await there.get(sent.location)).text
    assert "<dd>a</dd>" in job
    assert "good flash" not in job


async def test_a_forwarded_download_needs_a_recent_sign_in(
    two: tuple[Browser, Browser], monkeypatch: pytest.MonkeyPatch
) -> None:
    here, there = two
    await back_up(here)
    monkeypatch.setattr(sessions, "is_recently_confirmed", lambda *_: False)
    sent = await there.send("/admin/backups", "/admin/backups/download")
    assert sent.location == "/login/confirm?return=/admin/backups"


async def test_the_backup_page_names_an_unreachable_member(
    two: tuple[Browser, Browser], monkeypatch: pytest.MonkeyPatch
) -> None:
    here, there = two
    await back_up(here)
    monkeypatch.setattr(forwarding, "SERVICE", "not served")
    text = " ".join((await there.get("/admin/backups")).text.split())
    assert "a is unreachable" in text
    assert "hexhub backup list</code> on a" in text
    assert "No backups yet" not in text


async def test_the_overview_shows_both_members(two: tuple[Browser, Browser]) -> None:
    for each in two:
        page = (await each.get("/admin")).text
        assert "2 of 2 voters are reachable" in page
        page = (await each.get("/admin/cluster")).text
        assert re.findall(r'data-member="(\w)"', page) in (["a", "b"], ["b", "a"])
        assert page.count('class="badge good">reachable') == 2
