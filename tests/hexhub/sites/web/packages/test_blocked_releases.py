"""Pages explain blocked releases, and offer only versions that the registry serves."""

from __future__ import annotations

import json
import re
import threading
from dataclasses import replace
from datetime import timedelta
from html import unescape

import pytest

from hexhub.actions.catalog import cached_lists
from hexhub.domain.catalog import advisories
from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.lifecycle import removals
from hexhub.domain.rules import evaluation, release_rules, upstream_names
from hexhub.formats.advisories import osv
from hexhub.mirror.releases import upstream_rows
from tests.hexhub.browser import Browser
from tests.hexhub.formats.advisories.osv_records import advisory
from tests.hexhub.registry import registry_package
from tests.support.packages import Requirement, tarball

PASSWORD = "a good password"
CORE = "/packages/acme/core"


def text(page):
    assert page.status == 200, page.text[-1500:]
    return " ".join(unescape(re.sub("<[^>]*>", "", page.text.partition("<main")[2])).split())


def snippets(page):
    """The dependency lines that a page offers, by file."""
    found = re.findall(r'<pre[^>]* aria-label="(\w+\.\w+)"[^>]*>(.*?)</pre>', page.text, re.DOTALL)
    return {file: unescape(re.sub("<[^>]*>", "", line)) for file, line in found}


async def add_rule(hub, line, repository="hexpm"):
    rule = release_rules.parse_rule(line, hub.hub.now(), repository)
    return await hub.hub.store.transact(release_rules.add, OPERATOR, rule)


async def remove_rule(hub, rule):
    now = hub.hub.now()
    await hub.hub.store.transact(release_rules.remove, OPERATOR, rule.id, now, rule.repository)


async def signed_in(hub, name):
    user, browser = await hub.user(name, password=PASSWORD), Browser(hub)
    await browser.sign_in(name, PASSWORD)
    return user, browser


@pytest.fixture
async def member(hub):
    """A member of acme and their browser. core 1.1.0 is two hours younger than 1.0.0."""
    user, browser = await signed_in(hub, "mara")
    await hub.organization("acme", user)
    for version in ("1.0.0", "1.1.0"):
        hub.clock.ahead += timedelta(hours=2)
        archive_bytes = tarball("core", version, {"mix.exs": version.encode()})
        assert (await user.publish(archive_bytes, repository="acme")).status == 201
    return user, browser


async def test_pages_follow_a_cooldown_until_it_ends(hub, member):
    user, browser = member
    first, second = (await registry_package(hub, "core", repository="acme", reader=user)).releases
    ends = [
        f"{each.published_at + timedelta(hours=3):%-d %B %Y, %H:%M} UTC" for each in (first, second)
    ]
    await add_rule(hub, "cooldown 3h", "acme")
    page = await browser.get(CORE)
    assert snippets(page) == {}
    assert f"1.1.0 cannot be installed. A cooldown blocks it until {ends[1]}." in text(page)
    assert f"1.0.0 is the first version to become available, on {ends[0]}." in text(page)
    assert "No version can be installed." in text(page)
    assert "acme/core 1.1.0 in cooldown private" in text(await browser.get("/packages"))

    hub.clock.ahead += timedelta(hours=1, minutes=1)
    page = await browser.get(CORE)
    assert snippets(page)["mix.exs"] == '{:core, "~> 1.0", repo: "acme"}'
    assert snippets(page)["rebar.config"] == '{core, "1.0.0"}'
    assert f"1.1.0 cannot be installed. A cooldown blocks it until {ends[1]}." in text(page)
    page = await browser.get(f"{CORE}/1.1.0")
    assert (snippets(page), "Use 1.0.0 instead." in text(page)) == ({}, True)
    versions = text(await browser.get(f"{CORE}?show=versions"))
    assert f"1.1.0 in cooldown A cooldown blocks it until {ends[1]}." in versions
    assert "acme/core 1.0.0 1.1.0 in cooldown private" in text(await browser.get("/packages"))
    assert (await user.put("/api/repos/acme/packages/core/owners/mara")).status < 300
    assert "acme/core 1.0.0 1.1.0 in cooldown" in text(await browser.get("/users/mara"))
    assert "core 1.0.0 1.1.0 in cooldown" in text(await browser.get("/orgs/acme"))
    assert "in cooldown" in text(await browser.get("/"))
    assert json.loads((await browser.get("/search.json?q=core")).text)[0]["kind"] == "1.0.0"

    hub.clock.ahead += timedelta(hours=2)
    page = await browser.get(CORE)
    assert snippets(page)["mix.exs"] == '{:core, "~> 1.1", repo: "acme"}'
    assert "cooldown" not in text(page) + text(await browser.get("/packages"))


async def test_the_page_agrees_with_the_registry_for_every_kind_of_rule(hub, member):
    user, browser = member
    retirement = {"reason": "security", "message": "Leaks"}
    await user.post("/api/repos/acme/packages/core/releases/1.1.0/retire", retirement)
    for line, explanation, offered in (
        ("deny core > 1.0.0", "The rule deny core > 1.0.0 blocks it.", "1.0.0"),
        ("deny *", "It is not on the allowlist (rule deny *).", None),
        ("retired", "The rule retired * blocks it:", "1.0.0"),
        ("license deny Apache-2.0", "The rule license deny Apache-2.0 blocks it:", None),
    ):
        rule = await add_rule(hub, line, "acme")
        page = await browser.get(CORE)
        assert explanation in text(page), line
        assert snippets(page).get("rebar.config") == (offered and f'{{core, "{offered}"}}'), line
        for version in ("1.0.0", "1.1.0"):
            status = (await user.get(f"/repos/acme/tarballs/core-{version}.tar")).status
            assert bool(snippets(await browser.get(f"{CORE}/{version}"))) == (status == 200), line
        # The retirement banner of an older release must not recommend a blocked one.
        assert "Use 1.1.0" not in text(await browser.get(f"{CORE}/1.0.0"))
        await remove_rule(hub, rule)
        assert snippets(await browser.get(CORE))["rebar.config"] == '{core, "1.1.0"}'


async def test_rules_are_not_shown_outside_their_repository(hub, member):
    user, _ = member
    assert (await user.publish(tarball("open", "1.0.0", {"mix.exs": b""}))).status == 201
    await add_rule(hub, "deny *", "acme")
    await add_rule(hub, "deny *")
    stranger = Browser(hub)
    assert (await stranger.get(CORE)).status == 404
    for path in ("/", "/packages", "/users/mara", "/packages/open?show=versions"):
        assert "blocked" not in text(await stranger.get(path)), path
    assert snippets(await stranger.get("/packages/open"))["mix.exs"] == '{:open, "~> 1.0"}'


async def test_releases_are_evaluated_once_and_only_where_needed(hub, member, monkeypatch):
    user, browser = member
    evaluated, evaluate = [], evaluation._decide

    def record(rules, name, version, *facts):
        evaluated.append(version)
        return evaluate(rules, name, version, *facts)

    monkeypatch.setattr(evaluation, "_decide", record)
    await add_rule(hub, "deny core < 1.1.0", "acme")
    await browser.get("/packages")
    assert evaluated == ["1.1.0"]
    for path in (CORE, f"{CORE}/1.0.0", f"{CORE}?show=versions"):
        await browser.get(path)
    await user.publish(tarball("other", "3.0.0", {"a": b"a"}), repository="acme")
    await browser.get(CORE)
    assert evaluated == ["1.1.0", "1.0.0", "1.1.0"]
    await user.publish(tarball("core", "0.9.0", {"a": b"a"}), repository="acme")
    assert "0.9.0 cannot be installed." in text(await browser.get(f"{CORE}/0.9.0"))


async def test_a_blocked_upstream_release_is_excluded_from_the_requirement(pair):
    for version in ("1.0.0", "1.1.0", "1.2.0", "1.3.0-rc.1", "2.0.0"):
        await pair.publish("acorn", version)
    _, browser = await signed_in(pair.hub, "reader")
    assert (await pair.get("/tarballs/acorn-2.0.0.tar")).status == 200
    await pair.hub.hub.mirror.index.wait_until_stored("tarballs/acorn-2.0.0.tar")
    await pair.hub.hub.mirror.index.flush()
    pair.hub.clock.advance(cached_lists.TTL_S)
    rule = await add_rule(pair.hub, "deny acorn > 1.0.0 # <b>Leak")
    for path in ("/", "/packages", "/packages?search=acorn"):
        assert re.search(r"acorn 2\.0\.0 (from \S+ )?blocked", text(await browser.get(path))), path
    page = await browser.get("/packages/acorn")
    assert "2.0.0 cannot be installed. The rule deny acorn > 1.0.0 blocks it (<b>Leak)." in text(
        page
    )
    assert snippets(page)["mix.exs"] == '{:acorn, "~> 1.0"}'
    pair.hub.hub.mirror.transparent_use.record(is_mix=True)
    page = await browser.get("/packages/acorn")
    assert snippets(page)["mix.exs"] == '{:acorn, "~> 1.0 and < 1.1.0"}'
    assert snippets(page)["gleam.toml"] == 'acorn = ">= 1.0.0 and < 1.1.0"'
    # The mirror refuses these tarballs, so no page requests them or links to their files.
    for suffix in ("", "/files", "?show=changelog"):
        assert "Files not available" in text(await browser.get(f"/packages/acorn/1.1.0{suffix}"))
    assert "/diff/" not in (await browser.get("/packages/acorn?show=versions")).text
    assert not pair.hub.hub.registry.filtered.rules.refused

    await remove_rule(pair.hub, rule)
    await add_rule(pair.hub, "advisory high")
    entry = osv.read(advisory())
    await pair.hub.hub.store.transact(advisories.put, OPERATOR, [entry], pair.hub.hub.now())
    page = await browser.get("/packages/acorn/1.1.0")
    assert f"blocks it: it has the advisory {advisory()['id']}." in text(page)
    assert snippets(await browser.get("/packages/acorn/1.2.0"))["mix.exs"] == '{:acorn, "~> 1.2"}'

    await add_rule(pair.hub, "license deny Apache-2.0")
    page = await browser.get("/packages/acorn")
    assert (snippets(page), "it is under Apache-2.0" in text(page)) == ({}, True)
    assert re.search(r"acorn \S+ blocked", text(await browser.get("/packages")))


async def test_the_bound_is_the_lowest_blocked_compatible_version(pair):
    expected = {
        "0.1.0": "~> 0.1.0",
        "0.10.0": "~> 0.10.0 and < 0.10.1",
        "1.0.0": "~> 1.0 and < 1.1.0",
        "2.0.0-rc.1": "~> 2.0.0-rc.1 and < 2.0.0-rc.2",
        "3.0.0": "~> 3.0",
    }
    blocked = ("0.10.1", "1.1.0-rc.1", "1.1.0", "1.2.0", "2.0.0-rc.2", "3.1.0-rc.1", "30.0.0")
    for version in (*expected, *blocked):
        await pair.publish("acorn", version)
    await add_rule(pair.hub, f"deny acorn {' or '.join(blocked)}")
    pair.hub.hub.mirror.transparent_use.record(is_mix=True)
    for version, requirement in expected.items():
        page = await Browser(pair.hub).get(f"/packages/acorn/{version}?show=dependencies")
        assert snippets(page)["mix.exs"] == f'{{:acorn, "{requirement}"}}'


async def test_an_upstream_failure_is_not_reported_as_a_license_violation(pair):
    for name in ("pine", "larch"):
        for version in ("1.0.0", "1.1.0"):
            await pair.publish(name, version)
    for path in ("/names", "/packages/larch", "/tarballs/pine-1.0.0.tar"):
        assert (await pair.get(path)).status == 200
    await pair.hub.hub.mirror.index.wait_until_stored("tarballs/pine-1.0.0.tar")
    await add_rule(pair.hub, "license deny AGPL-*")
    pair.between.fault, pair.between.only = "503", "tarballs"
    browser = Browser(pair.hub)

    assert (await pair.get("/tarballs/pine-1.0.0.tar")).status == 200
    assert snippets(await browser.get("/packages/pine/1.0.0"))["rebar.config"] == '{pine, "1.0.0"}'

    assert (await pair.get("/tarballs/larch-1.1.0.tar")).status >= 500
    page = await browser.get("/packages/larch")
    assert "The upstream is unavailable, so the license rules cannot be checked" in text(page)
    assert (snippets(page), "AGPL" in text(page)) == ({}, False)


async def test_a_large_upstream_package_is_read_off_the_event_loop(pair, monkeypatch):
    await pair.publish("pine", "1.0.0")
    await add_rule(pair.hub, "advisory high")
    threads = {}

    def record(module, name):
        original = getattr(module, name)

        def recorded(*arguments):
            threads[name] = threading.current_thread()
            return original(*arguments)

        monkeypatch.setattr(module, name, recorded)

    record(upstream_rows, "to_release_row")
    record(advisories, "with_local_advisories")
    for module in ("mirror.releases.verdicts", "sites.shared.catalog.upstream_packages"):
        monkeypatch.setattr(f"hexhub.{module}.OFF_LOOP_RELEASES", 0)
    assert snippets(await Browser(pair.hub).get("/packages/pine?show=versions"))
    assert len(threads) == 2
    assert threading.current_thread() not in threads.values()
    threads.clear()
    await add_rule(pair.hub, "retired")  # the registry would otherwise reuse the page's verdicts
    assert (await registry_package(pair.hub, "pine", base="/repo")).releases
    assert threads["with_local_advisories"] is not threading.current_thread()


async def test_a_dependency_without_an_installable_match_is_reported(pair):
    for version in ("1.0.0", "1.1.0"):
        await pair.publish("soil", version)
    needs = {"soil": Requirement("~> 1.1")}
    await pair.author.publish(tarball("pine", "1.0.0", {"a": b"a"}, requirements=needs))
    assert (await pair.get("/packages/soil")).status == 200
    user, browser = await signed_in(pair.hub, "lena")
    await add_rule(pair.hub, "deny soil 1.0.0")
    assert "is blocked" not in text(await browser.get("/packages/pine"))
    await add_rule(pair.hub, "deny soil 1.1.0")
    notice = "The dependency soil ~> 1.1 is blocked. 1.1.0 is the newest match. The rule deny soil"
    assert notice in text(await browser.get("/packages/pine"))

    await pair.hub.organization("acme", user)
    needs = {"core": Requirement("~> 1.0", repository="acme")}
    for name, requirements in (("core", None), ("shop", needs)):
        archive_bytes = tarball(name, "1.0.0", {"a": b"a"}, requirements=requirements)
        assert (await user.publish(archive_bytes, repository="acme")).status == 201
    await add_rule(pair.hub, "deny core", "acme")
    assert "dependency acme/core ~> 1.0 is blocked" in text(
        await browser.get("/packages/acme/shop")
    )


async def test_an_offline_mirror_offers_only_cached_releases(pair):
    await pair.publish("soil", "1.0.0")
    await pair.publish("pine", "1.0.0")
    needs = {"soil": Requirement("~> 1.0")}
    await pair.author.publish(tarball("pine", "2.0.0", {"a": b"a"}, requirements=needs))
    await pair.publish("pine", "3.0.0")
    for path in ("/names", "/tarballs/pine-1.0.0.tar", "/tarballs/pine-2.0.0.tar"):
        assert (await pair.get(path)).status == 200
    upstream = pair.hub.hub.mirror.upstream
    upstream.adjust(replace(upstream.settings, offline=True))
    page = await Browser(pair.hub).get("/packages/pine?show=versions")
    assert snippets(page)["mix.exs"] == '{:pine, "~> 1.0"}'
    assert "3.0.0 not installable The mirror is offline and has not cached this" in text(page)
    assert "2.0.0 not installable The mirror is offline and has not cached a dep" in text(page)
    served = await registry_package(pair.hub, "pine", base="/repo")
    assert [each.version for each in served.releases] == ["1.0.0"]


async def test_removed_and_shadowed_packages_are_explained(pair):
    for name, version in (("pine", "1.0.0"), ("pine", "1.1.0"), ("larch", "1.0.0")):
        await pair.publish(name, version)
    browser, upstream, hub = Browser(pair.hub), pair.upstream.hub, pair.hub.hub
    for name in ("pine", "larch"):
        assert (await browser.get(f"/packages/{name}")).status == 200
    why = ("malware", upstream.now())
    await upstream.store.transact(removals.remove_release, OPERATOR, "hexpm", "pine", "1.1.0", *why)
    await upstream.store.transact(removals.remove_package, OPERATOR, "hexpm", "larch", *why)
    pair.hub.clock.ahead += timedelta(days=1)
    for name in ("pine", "larch"):
        await pair.get(f"/packages/{name}")
    page = await browser.get("/packages/pine?show=versions")
    assert "Removed upstream: 1.1.0." in text(page)
    assert snippets(page)["mix.exs"] == '{:pine, "~> 1.0"}'
    for path, subject in (("/packages/pine/1.1.0", "pine 1.1.0"), ("/packages/larch", "larch")):
        page = await browser.get(path)
        assert (page.status, f"The upstream removed {subject}." in page.text) == (404, True)

    await hub.store.transact(upstream_names.allow, OPERATOR, "hexpm", "pine", "upstream", hub.now())
    assert (await pair.mara.publish(tarball("pine", "9.0.0", {"a": b"a"}))).status == 201
    page = await browser.get("/packages/pine")
    assert "Clients receive the upstream package of the same name." in text(page)
    assert snippets(page) == {}
    assert "pine 9.0.0 not installable" in text(await browser.get("/packages"))
