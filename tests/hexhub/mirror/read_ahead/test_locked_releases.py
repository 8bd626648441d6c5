"""An upload caches its releases, and its project reports what an outage would break."""

import re
from unittest.mock import patch

import pytest
from aiohttp.web import Response

from hexhub.derived import table_scans
from hexhub.formats.repository.registry import Dependency
from hexhub.schema import PrefetchedFile, ProjectLock
from hexhub.services.security_checks.projects_checks import ProjectChecks
from tests.hexhub.browser import Browser
from tests.hexhub.mirror.read_ahead.walks import adjust, follow, mirror_of, unrequested
from tests.hexhub.mirror.release_checks import add_rules, settle
from tests.hexhub.packages import package
from tests.support.locks import mix_lock
from tests.support.packages import Requirement

PASSWORD = "a good password"
PROJECTS = "/orgs/acme/projects"
OLD = "tarballs/web-1.0.0.tar"


class Team:
    def __init__(self, world, node, mara, browser):
        self.world, self.node, self.mara, self.browser = world, node, mara, browser
        hub = node.hub.hub
        self.checks = ProjectChecks(hub.node, lambda: hub.lock_check, hub.clock)
        hub.store.subscribe(self.checks.changed)

    async def upload(self, releases, *more, project="shop"):
        lock = mix_lock(releases, *more)
        response = await self.mara.put(f"/api{PROJECTS}/{project}/lock", data=lock)
        assert response.status in (200, 503), response.body

    async def run_tasks(self):
        await follow(self.world, self.node)
        await self.checks.check_changed()

    async def missing(self):
        """Return the reasons by package. The page, the list and `status` must agree."""
        shown = (await self.mara.get(f"/api{PROJECTS}/shop")).value
        is_ready = not shown["missing"]
        (listed,) = (await self.mara.get(f"/api{PROJECTS}")).value
        assert (shown["ready_for_outage"], listed["ready_for_outage"]) == (is_ready, is_ready)
        assert ("Ready for an outage" in await self.page(f"{PROJECTS}/shop")) == is_ready
        assert ("Not ready for an outage: 1 of 1" in await self.page("/projects")) != is_ready
        status = await self.node("status")
        assert f"Projects not ready for an outage: {int(not is_ready)} of 1." in status.out
        return {each["package"]: each["reason"] for each in shown["missing"]}

    async def page(self, path):
        """Return a page's text. It must send no upstream request."""
        await settle(self.node)
        before = self.world.upstream.requests.copy()
        page = await self.browser.get(path)
        await settle(self.node)
        assert (page.status, self.world.upstream.requests) == (200, before)
        return " ".join(re.sub(r"<[^>]*>", " ", page.text).split())


@pytest.fixture
async def team(world):
    """The locked web 1.0.0 is not the release that read-ahead selects."""
    world.upstream.publish("web", "1.0.1")
    node = await world.start("hub", dependency_check="off")
    mara = await node.hub.user("mara", password=PASSWORD)
    await node.hub.organization("acme", mara)
    browser = Browser(node.hub)
    await browser.sign_in("mara", PASSWORD)
    return Team(world, node, mara, browser)


async def fail(_):
    return Response(status=503)


async def test_an_upload_caches_its_releases_as_requested_files_without_the_prefetch_mark(team):
    await team.upload({"web": "1.0.0"})
    assert await team.missing() == {"web": "not_cached"}
    code = (await team.node("status")).code

    await team.run_tasks()

    assert await team.missing() == {}
    assert (await team.node("status")).code == code
    assert OLD not in unrequested(team.node)
    with team.node.hub.hub.store.view() as view:
        assert list(view.scan(PrefetchedFile)) == []


async def test_an_evicted_release_is_named_until_the_next_upload(team):
    await team.upload({"web": "1.0.0", "extra": "1.0.0"})
    await team.run_tasks()
    assert (await team.node("mirror", "evict", "--path", OLD)).code == 0
    await team.run_tasks()
    assert await team.missing() == {"web": "not_cached"}
    assert "web 1.0.0 not cached" in await team.page(f"{PROJECTS}/shop")

    await team.upload({"web": "1.0.0", "extra": "1.0.0"})
    await team.run_tasks()
    assert await team.missing() == {}


async def test_a_failed_download_is_retried_after_a_restart(world, team):
    world.upstream.statuses[f"/{OLD}"] = 404
    await team.upload({"web": "1.0.0"})
    await team.run_tasks()
    assert await team.missing() == {"web": "not_cached"}
    world.upstream.statuses.clear()
    node = await world.start("hub")
    await follow(world, node)
    assert mirror_of(node).cached.is_requested(OLD)


async def test_an_upload_during_an_outage_is_cached_afterwards(world, team):
    world.upstream.outage = fail
    await team.upload({"web": "1.0.0"})
    await team.run_tasks()
    world.upstream.outage = None
    await world.advance(minutes=10)
    await mirror_of(team.node).upstream.probe()
    await team.run_tasks()
    assert await team.missing() == {}


async def test_a_paused_hub_does_not_report_a_newer_package_or_release_as_not_found(world, team):
    await team.upload({"web": "1.0.0"})
    await team.run_tasks()
    assert (await team.node("mirror", "pause")).code == 0
    await world.advance(minutes=2)
    for name in ("web", "recent"):
        world.upstream.publish(name, "1.0.2")
    await team.upload({"web": "1.0.2", "recent": "1.0.2"})
    assert await team.missing() == {"web": "not_cached", "recent": "not_cached"}
    assert "not found" not in await team.page(f"{PROJECTS}/shop")


async def test_a_blocked_release_is_not_downloaded(world, team):
    await add_rules(team.node, "deny web == 1.0.0")
    await team.upload({"web": "1.0.0"})
    await team.run_tasks()
    assert await team.missing() == {"web": "blocked"}
    assert world.upstream.requests[f"/{OLD}"] == 0


@pytest.mark.parametrize(("limit", "why"), [("off", "read-ahead is off"), ("quota", "quota")])
async def test_the_limits_of_read_ahead_apply(world, team, limit, why):
    if limit == "off":
        adjust(team.node, read_ahead=0)
    else:
        served = await team.mara.get("/repo/tarballs/extra-1.0.0.tar")
        await settle(team.node)
        mirror_of(team.node).quota.limit = len(served.body)
    await team.upload({"web": "1.0.0"})
    await team.run_tasks()
    assert await team.missing() == {"web": "not_cached"}
    assert why in await team.page(f"{PROJECTS}/shop")
    assert world.upstream.requests[f"/{OLD}"] == 0


@pytest.mark.parametrize("locked", ["app", "acme/core"])
async def test_an_optional_dependency_is_cached_but_not_needed(world, team, locked):
    world.upstream.publish("app", "1.0.0", needs=[Dependency("extra", "~> 1.0", optional=True)])
    core = package("core", requirements={"extra": Requirement("~> 1.0", optional=True)})
    assert (await team.mara.publish(core, repository="acme")).status == 201
    await team.upload({locked: "1.0.0"})
    await team.run_tasks()
    assert await team.missing() == {}
    assert (await team.node("mirror", "evict", "--path", "packages/extra")).code == 0
    await team.checks.check_changed()
    assert await team.missing() == {}


async def test_an_evicted_entry_is_missing_although_its_tarball_is_cached(team):
    await team.upload({"web": "1.0.0"})
    await team.run_tasks()
    assert (await team.node("mirror", "evict", "--path", "packages/web")).code == 0
    assert "web 1.0.0 not cached" in await team.page(f"{PROJECTS}/shop")


async def test_running_downloads_are_shown_as_such(world, team):
    world.upstream.statuses[f"/{OLD}"] = 404
    await team.upload({"web": "1.0.0"})
    assert "it is being downloaded" in await team.page(f"{PROJECTS}/shop")
    assert "not ready, downloading" in await team.page("/projects")
    await mirror_of(team.node).read_ahead.run()
    assert "upload the lock file again" in await team.page(f"{PROJECTS}/shop")
    assert "downloading" not in await team.page("/projects")


async def test_an_upload_reads_no_other_lock_file(team):
    await team.upload({"extra": "1.0.0"}, project="blog")
    await team.run_tasks()
    with patch.object(table_scans, "collect_rows", wraps=table_scans.collect_rows) as scans:
        await team.upload({"web": "1.0.0"})
        await team.run_tasks()
    assert mirror_of(team.node).cached.is_requested(OLD)
    assert ProjectLock not in [each.args[1] for each in scans.call_args_list]


async def test_a_page_counts_and_filters_its_outdated_dependencies(world, team):
    for name, versions in {"live": "0.9.0 1.0.0-rc.1 1.0.0-rc.2", "old": "1.0.0"}.items():
        for version in versions.split():
            world.upstream.publish(name, version)
    world.upstream.retire("old", "1.0.0")
    await team.upload({"web": "1.0.0", "live": "1.0.0-rc.1", "extra": "1.0.0", "old": "1.0.0"})
    page = await team.page(f"{PROJECTS}/shop")
    assert "2 of 4 packages outdated" in page
    assert "old 1.0.0 all retired" in page
    table = (await team.page(f"{PROJECTS}/shop?outdated=true")).partition("Latest")[2]
    assert "live 1.0.0-rc.1 1.0.0-rc.2 outdated" in table
    assert ("web 1.0.0" in table, "extra" in table) == (True, False)


async def test_a_short_version_finds_its_series(team):
    for project, version in {"a": "2.0.5", "b": "2.1.0-rc.1", "c": "3.0.0", "d": "20.0.0"}.items():
        await team.upload({"web": version}, project=project)
    expected = {
        "2.0": "a",
        "2": "ab",
        "2.x": "ab",
        "== 2.1": "b",
        "2.0 or 3": "ac",
        "< 2.1": "ab",
        "2.0.0": "",
    }
    for typed, projects in expected.items():
        found = (await team.mara.get(f"/api{PROJECTS}?package=web&requirement={typed}")).value
        assert "".join(each["project"] for each in found) == projects, typed


async def test_dependencies_that_the_hub_cannot_cache_are_named(world, team):
    git = f'"icons": {{:git, "https://git.example.com/acme/icons.git", "{"a" * 40}", []}}'
    await team.upload({"web": "9.0.0", "secret_name": "1.0.0", "other/core": "1.0.0"}, git)
    await team.run_tasks()
    assert await team.missing() == {
        "web": "not_found",
        "secret_name": "not_found",
        "core": "not_mirrored",
        "icons": "not_mirrored",
    }
    page = await team.page(f"{PROJECTS}/shop")
    assert "web 9.0.0 release not found" in page
    assert "secret_name 1.0.0 package not found" in page
    assert not [path for path in world.upstream.requests if "secret_name" in path or "core" in path]


async def test_the_latest_version_is_stable_and_neither_retired_nor_blocked(world, team):
    for version in ("1.1.0", "1.2.0", "2.0.0-rc.1"):
        world.upstream.publish("web", version)
    world.upstream.retire("web", "1.2.0")
    await add_rules(team.node, "deny web == 1.1.0")
    await team.upload({"web": "1.0.0", "nothing": "1.0.0"})
    await team.upload({"web": "1.0.1"}, project="blog")
    await world.advance(hours=20)  # every entry has expired

    page = await team.page(f"{PROJECTS}/shop")
    assert "web 1.0.0 1.0.1 outdated hexpm No findings" in page
    assert "nothing 1.0.0 unknown" in page
    behind = await team.page("/projects?package=web&outdated=true")
    assert ("acme/shop" in behind, "acme/blog" in behind) == (True, False)
    assert "Enter a package" not in behind
    assert "Enter a package" in await team.page("/projects?package=&outdated=true")
    shown = (await team.mara.get(f"/api{PROJECTS}/shop")).value["dependencies"]
    assert [(each["latest_version"], each["outdated"]) for each in shown] == [
        (None, False),
        ("1.0.1", True),
    ]


async def test_the_page_of_a_private_copy_sends_no_upstream_request(world, team):
    copy = world.upstream.files["/tarballs/extra-1.0.0.tar"]
    assert (await team.node("package", "allow", "acme/extra")).code == 0
    assert (await team.mara.publish(copy, repository="acme")).status == 201
    await team.upload({"acme/extra": "1.0.0"})
    await world.advance(hours=2)
    assert "extra 1.0.0 1.0.0 acme No findings" in await team.page(f"{PROJECTS}/shop")


async def test_an_uncached_release_names_the_cached_ones_during_an_outage(world, team):
    adjust(team.node, read_ahead=0)
    await team.mara.get(f"/repo/{OLD}")
    await team.mara.get("/repo/packages/web")
    world.upstream.outage = fail
    page = await team.browser.get("/packages/web/1.0.1/files")
    assert (page.status, "Cached versions: 1.0.0." in page.text) == (503, True)
    assert (
        "Cached versions"
        not in (await Browser(team.node.hub).get("/packages/web/1.0.1/files")).text
    )


async def test_the_versions_tab_marks_cached_releases_for_signed_in_users(team):
    adjust(team.node, read_ahead=0)
    await team.mara.get(f"/repo/{OLD}")
    path = "/packages/web?show=versions"
    assert (await team.browser.get(path)).text.count(">cached<") == 1
    page = await Browser(team.node.hub).get(path)
    assert (page.status, ">cached<" in page.text) == (200, False)
