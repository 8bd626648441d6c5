"""Git remotes, and the snippets and lock checks that refer to them."""

from __future__ import annotations

import asyncio
import gzip
import hashlib
import html
import random
import re
import threading
from datetime import timedelta
from unittest.mock import AsyncMock

import pytest

from cluster import NoLeader
from hexhub.domain.catalog import publishing_rules
from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.lifecycle import package_moves, removals, retention
from hexhub.domain.projects import release_usage
from hexhub.domain.rules import release_rules, upstream_names
from hexhub.errors import Malformed, NotFound, Unavailable
from hexhub.formats.git import git_objects
from hexhub.formats.git.git_protocol import REQUEST_SIZE_MAX
from hexhub.schema import Downloads, Release
from hexhub.services.garbage_collection.removed_objects import Eraser
from hexhub.services.repositories import git_remotes
from hexhub.services.usage import usage_counters
from tests.hexhub.formats.git.example_trees import FILES, RESERVED
from tests.hexhub.packages import Requirement, package
from tests.hexhub.sites.git_remotes import (
    NEW,
    OLD,
    PROJECT,
    REFS,
    REMOTE,
    UPLOAD,
    commit,
    manifest,
    want,
)
from tests.support.git import git as run_git
from tests.support.packages import tarball


@pytest.fixture(autouse=True)
async def published(hub, mara):
    await hub.organization("acme", mara)
    for each in (OLD, NEW):
        await publish(mara, each)


@pytest.fixture
def git(tmp_path, mara):
    (tmp_path / ".netrc").write_text(f"machine 127.0.0.1 login x password {mara.authorization}\n")
    return lambda *words, **options: asyncio.to_thread(run_git, tmp_path, *words, **options)


async def publish(user, archive, repository="acme"):
    response = await user.publish(archive, repository=repository)
    assert response.status in (200, 201), response.body


async def operate(hub, function, *arguments):
    await hub.hub.store.transact(function, OPERATOR, *arguments, hub.hub.now())


async def deny(hub, name, requirement):
    rule = release_rules.build_rule("deny", name, requirement, None, hub.hub.now(), "acme")
    await hub.hub.store.transact(release_rules.add, OPERATOR, rule)


def in_use(hub):
    with hub.hub.store.view() as view:
        usage = release_usage.Usage(view, "acme", "core", hub.hub.now().date())
        return set(filter(usage.includes, (r.version for r in view.scan(Release, "acme", "core"))))


@pytest.mark.extended
async def test_git_clones_and_fetches_again(hub, mara, git, tmp_path):
    for number in range(25):  # enough for gzip, and for several rounds of negotiation
        await publish(mara, package("core", f"2.0.0-RC{number}.lock"))
    assert b" no-progress" in (await mara.get(REFS)).body  # or Git ignores --quiet
    await git("clone", hub.url + REMOTE, "full")
    await git("clone", "--depth=1", "--branch=v1.0.0", hub.url + REMOTE, "shallow")
    assert [(tmp_path / each / "text").read_text() for each in ("full", "shallow")] == [
        "new",
        "old",
    ]

    large = random.Random(1).randbytes(700_000)
    files = FILES | dict.fromkeys(RESERVED, b"x") | {"large": large}
    archive = tarball("core", "3.0.0", files, links={"link": "large"})
    await publish(mara, archive)
    await git("-C", "shallow", "fetch", "--depth=1", "origin", commit(archive))
    await git("-C", "full", "fetch")
    await git("-C", "full", "checkout", "v3.0.0")
    await git("-C", "full", "fsck", "--strict")
    assert (tmp_path / "full/link").read_bytes() == large
    assert "is read-only" in await git("-C", "full", "push", "origin", "v3.0.0", check=False)


async def test_outsiders_cannot_distinguish_private_from_missing(hub):
    otto = await hub.user("otto")
    for caller, status in ((hub.nobody, 401), (hub.basic("x", "wrong"), 401), (otto, 404)):
        seen = set()
        for remote in (REMOTE, "/git/acme/none.git", "/git/none/core.git"):
            for each in (
                await caller.get(REFS.replace(REMOTE, remote)),
                await caller.post(UPLOAD.replace(REMOTE, remote), data=want(commit(OLD))),
            ):
                seen.add((each.status, each.body, each.headers.get("WWW-Authenticate")))
        assert [each[0] for each in seen] == [status]


async def test_passwords_are_neither_accepted_nor_counted(hub):
    await hub.user("otto", password="correct horse battery")
    with_password = hub.basic("otto", "correct horse battery")
    for caller in [hub.nobody, hub.basic("otto", "wrong"), with_password] * 12:
        assert (await caller.get(REFS)).status == 401
    assert (await with_password.get("/api/users/me")).status == 200


async def test_the_netrc_entry_is_anonymous_on_the_api(hub, mara):
    from_netrc = hub.basic("git+key", mara.authorization)
    assert (await from_netrc.get(REFS)).status == 200
    for _ in range(12):
        assert (await from_netrc.get("/api/packages")).value == []
    assert (await from_netrc.get("/api/users/me")).status == 401


async def test_a_syntax_error_does_not_quote_credentials(mara):
    response = await mara.post("/api/check", data=b'%{"a": {:git, "https://u:hunter2@h/x}}')
    assert response.value["message"].endswith('"https://h/x}}')


async def test_a_moved_package_keeps_its_commits_and_follows_anonymous_read(hub, mara):
    before = (await mara.get(REFS)).body
    await operate(hub, package_moves.move, "acme", "core", "hexpm")
    public = REFS.replace("acme", "hexpm")
    assert (await hub.nobody.get(public)).body == before
    for setting in ("mirror", "false"):
        hub.hub.access_settings.anonymous_read = setting
        assert [(await each.get(public)).status for each in (hub.nobody, mara)] == [401, 200]


@pytest.mark.extended
@pytest.mark.parametrize("change", ["blocked", "removed", "overwritten"])
async def test_a_withdrawn_commit_is_not_served_from_the_cache(hub, mara, change):
    assert b"PACK" in (await mara.post(UPLOAD, data=want(commit(NEW)))).body
    if change == "blocked":
        await deny(hub, "core", "> 1.0.0")
    elif change == "overwritten":
        await publish(mara, package("core", "1.1.0", "other"))
    else:
        await operate(hub, removals.remove_release, "acme", "core", "1.1.0", "leaked")
        await Eraser(
            hub.hub.store, hub.hub.storage, hub.hub.files.unpacked, clock=hub.clock
        ).erase_removed()
        assert len(list((hub.folder / "data/unpacked/git").iterdir())) == 1
    refs = (await mara.get(REFS)).body.decode()
    assert (commit(OLD) in refs, commit(NEW) in refs) == (True, False)
    assert (await mara.post(UPLOAD, data=want(commit(OLD), commit(NEW)))).body[4:7] == b"ERR"


async def test_only_published_commits_of_the_package_can_be_wanted(hub, mara, git):
    other, staged = package("other"), package("core", "2.0.0")
    await publish(mara, other)
    await mara.get(REFS.replace("core", "other"))
    await operate(hub, publishing_rules.change, "acme", "", {"approvals": 1})
    await publish(mara, staged)
    for id in (commit(other), commit(staged), *list(dict(git_objects.pack_entries(OLD)))[:-1]):
        assert (await mara.post(UPLOAD, data=want(id))).body[4:7] == b"ERR"
    assert (await mara.get(f"{REMOTE}/objects/{commit(OLD)[:2]}/{commit(OLD)[2:]}")).status == 404
    await deny(hub, "core", None)
    assert await git("ls-remote", hub.url + REMOTE) == ""


async def test_a_lagging_node_catches_up_before_it_refuses(hub, mara, monkeypatch):
    late = package("core", "2.0.0")

    async def catch_up():
        monkeypatch.undo()
        await publish(mara, late)

    monkeypatch.setattr(hub.hub.store, "barrier", catch_up)
    assert b"PACK" in (await mara.post(UPLOAD, data=want(commit(late)))).body


async def test_a_node_without_a_lease_applies_revocations_first(hub, mara, monkeypatch):
    key = await hub.key("mara", "repositories")
    assert (await key.get(REFS)).status == 200

    async def catch_up():
        monkeypatch.undo()
        assert (await mara.delete("/api/keys")).status == 200

    monkeypatch.setattr(type(hub.hub.node), "lease_valid", lambda node: False)
    monkeypatch.setattr(hub.hub.store, "barrier", catch_up)
    assert (await key.get(REFS)).status == 401


async def test_a_storage_failure_is_never_a_partial_result(hub, mara, monkeypatch):
    damaged = AsyncMock(read=AsyncMock(return_value=b"damaged"))
    for result in (Unavailable("outage"), NotFound(), OSError(5, "I/O error"), lambda _: damaged):
        monkeypatch.setattr(hub.hub.storage, "open", AsyncMock(side_effect=result))
        assert (await mara.get(REFS)).status == 503
        assert (await mara.post(UPLOAD, data=want(commit(OLD)))).status == 503
        assert (
            await mara.post("/api/check", data=manifest(hub.hub.url, commit(OLD)))
        ).status == 503
    assert ["I/O error" in each for each in hub.faults] == [True] * 3, "the log has the cause"
    hub.faults.clear()
    monkeypatch.undo()
    assert (await mara.get(REFS)).body.count(b"refs/tags/") == 2


async def test_a_tarball_on_unreachable_members_does_not_shorten_the_refs(hub, mara, monkeypatch):
    await mara.post("/api/check", data=manifest(hub.hub.url, commit(NEW)))  # caches one commit
    monkeypatch.setattr(hub.hub.storage, "open", AsyncMock(side_effect=NotFound()))
    assert (await mara.get(REFS)).body.count(b"refs/tags/") == 1
    monkeypatch.setattr(hub.hub.store, "barrier", AsyncMock(side_effect=NoLeader("no leader")))
    assert (await mara.get(REFS)).status == 503


@pytest.mark.extended
@pytest.mark.parametrize("cached_id", [False, True])
@pytest.mark.parametrize(("lost", "intact"), [(OLD, NEW), (NEW, OLD)], ids=["older", "latest"])
async def test_a_lost_tarball_affects_only_its_release(
    hub, mara, git, monkeypatch, lost, intact, cached_id
):
    async def open_intact(checksum, original=hub.hub.storage.open):
        if checksum == hashlib.sha256(lost).digest():
            raise NotFound
        return await original(checksum)

    if cached_id:
        await mara.get(REFS)
        hub.hub.files.unpacked.clear()
    monkeypatch.setattr(hub.hub.storage, "open", open_intact)
    assert (await mara.post(UPLOAD, data=want(commit(lost)))).status == 503
    await git("clone", "--bare", hub.url + REMOTE, "clone")
    assert (await git("-C", "clone", "rev-list", "--all")).split() == [commit(intact)]
    assert (b" HEAD\0" in (await mara.get(REFS)).body) == (intact is NEW)
    for release, status in ((intact, 200), (lost, 503)):
        lock = manifest(hub.hub.url, commit(release))
        assert (await mara.post("/api/check", data=lock)).status == status
    monkeypatch.undo()
    assert (await mara.get(REFS)).body.count(b"refs/tags/") == 2


@pytest.mark.extended
@pytest.mark.parametrize("stalled", ["storage", "build"])
async def test_a_first_fetch_does_not_block_cached_packages(hub, mara, monkeypatch, stalled):
    request = want(commit(OLD))
    expected = (await mara.post(UPLOAD, data=request)).body
    for number in range(6):
        await publish(mara, package("large", f"1.0.{number}"), None)
    hub.hub.files.unpacked.close()  # reopening a pack needs an unpacking thread
    loads, saturated = [], asyncio.Event()
    resume_loads, resume_builds = asyncio.Event(), threading.Event()
    (resume_builds if stalled == "storage" else resume_loads).set()

    async def load(checksum, original=hub.hub.storage.open):
        loads.append(await (await original(checksum)).read())
        blob = AsyncMock(read=AsyncMock(return_value=loads[-1]))
        if len(loads) == git_remotes.GIT_LOADS_MAX:
            saturated.set()
        await resume_loads.wait()
        return blob

    def build(archive, original=git_objects.pack_entries):
        resume_builds.wait()
        return original(archive)

    monkeypatch.setattr(hub.hub.storage, "open", load)
    monkeypatch.setattr(git_objects, "pack_entries", build)
    public = REFS.replace("acme/core", "hexpm/large")
    first = asyncio.gather(*(hub.nobody.get(public) for _ in range(8)))
    try:
        async with asyncio.timeout(30):
            await saturated.wait()
            assert (await mara.post(UPLOAD, data=request)).body == expected
    finally:
        resume_loads.set()
        resume_builds.set()
        responses = await first
    assert ({each.status for each in responses}, len(loads)) == ({200}, 6)


async def test_a_stalled_download_blocks_no_other_and_survives_eviction(hub):
    with hub.hub.store.view() as view:
        releases = list(view.scan(Release, "acme", "core"))
    stalled = await hub.hub.files.git.packfile(releases)
    header = await anext(stalled)
    expected = [chunk async for chunk in await hub.hub.files.git.packfile(releases)]
    hub.hub.files.unpacked.clear()
    assert [header, *[chunk async for chunk in stalled]] == expected


async def test_an_invalid_release_does_not_break_the_others(mara, monkeypatch):
    def build(archive, original=git_objects.pack_entries):
        if archive == NEW:
            raise Malformed("accepted by an earlier release")
        return original(archive)

    monkeypatch.setattr(git_objects, "pack_entries", build)
    assert re.findall(rb"refs/tags/(.*)", (await mara.get(REFS)).body) == [b"v1.0.0"]


async def test_request_encodings_and_limits(hub, mara, monkeypatch):
    async def chunks():
        for byte in gzip.compress(want(commit(OLD))):
            yield bytes([byte])

    gzipped = {"Content-Encoding": "gzip"}
    headers = gzipped | {"Authorization": mara.authorization}
    async with hub.session.post(hub.url + UPLOAD, data=chunks(), headers=headers) as response:
        assert b"PACK" in await response.read()
    for body in (b"0001", b"-001", b"00ffwant", want("x"), b"0004", b"0000" * 3):
        assert (await mara.post(UPLOAD, data=body)).status == 400
    bomb = gzip.compress(bytes(REQUEST_SIZE_MAX + 1))
    assert b"too large" in (await mara.post(UPLOAD, data=bomb, headers=gzipped)).body
    monkeypatch.setattr(git_remotes, "OBJECTS_MAX", 2)
    assert b"ERR a fetch has at most" in (await mara.post(UPLOAD, data=want(commit(OLD)))).body
    monkeypatch.setattr("hexhub.formats.git.git_protocol.REQUEST_SIZE_MAX", 10)
    assert (await mara.post(UPLOAD, data=want(commit(OLD)))).status == 413


async def test_a_fetch_is_one_download_and_protects_every_release_sent(hub, mara, monkeypatch):
    monkeypatch.setattr(usage_counters, "BATCH_MAX", 1)
    await mara.get(REFS)
    await hub.hub.counters.flush()
    assert in_use(hub) == set()
    await mara.post(UPLOAD, data=want(commit(OLD), commit(NEW)))
    await hub.hub.counters.flush()
    assert in_use(hub) == {"1.0.0", "1.1.0"}
    with hub.hub.store.view() as view:
        assert [row.count for row in view.scan(Downloads)] == [0, 1]


async def test_a_fetch_protects_the_pre_releases_that_a_project_may_pin(hub, mara):
    builds = [package("core", f"2.0.0-dev.{number}") for number in (1, 2)]
    for build in builds:
        await publish(mara, build)
    await mara.post(UPLOAD, data=want(commit(NEW), commit(builds[0])))
    await hub.hub.counters.flush()
    assert in_use(hub) == {"1.1.0", "2.0.0-dev.1"}


@pytest.mark.parametrize("kind", ["manifest.toml", "mix.lock"])
async def test_a_lock_is_identified_by_commit_and_stored_without_credentials(hub, mara, kind):
    url = hub.hub.url.replace("//", "//user:hunter2@")
    lock = manifest(url, commit(OLD))  # states the wrong version
    if kind == "mix.lock":
        lock = f'%{{"core": {{:git, "{url}{REMOTE}", "{commit(OLD)}", []}}}}'.encode("utf-16")
    assert (await mara.put(f"{PROJECT}/lock", data=lock)).status in (200, 201)
    assert in_use(hub) == {"1.0.0"}
    (component,) = (await mara.get(f"{PROJECT}/sbom")).value["components"]
    assert component["purl"].startswith("pkg:hex/acme/core@1.0.0")
    assert f'"{hub.hub.url}{REMOTE}"'.encode() in (await mara.get(f"{PROJECT}/lock")).body
    report = (await mara.post("/api/check", data=lock)).value
    assert (report["outcome"], report["packages"], report["not_checked"]) == ("passed", 1, [])
    await deny(hub, "core", "1.0.0")
    (finding,) = (await mara.post("/api/check", data=lock)).value["findings"]
    assert (finding["version"], finding["clean_version"]) == ("1.0.0", "1.1.0")


async def test_a_ref_that_disagrees_with_its_commit_is_a_finding(hub, mara):
    for ref, found in (("v1.1.0", 1), ("v1.0.0", 0), ("main", 0), (commit(OLD), 0)):
        requirement = f'[requirements]\ncore = {{ git = "{hub.hub.url}{REMOTE}", ref = "{ref}" }}\n'
        lock = manifest(hub.hub.url, commit(OLD), "1.0.0") + requirement.encode()
        for response in (
            await mara.post("/api/check?fail=medium", data=lock),
            await mara.put(f"{PROJECT}/lock?fail=medium", data=lock),
        ):
            assert (response.status == 422) == bool(found)
            assert response.body.count(b"run `gleam update core`") == found


async def test_retention_spares_a_pin_after_its_last_fetch_expires(hub, mara):
    now = hub.hub.now()
    policy = retention.build_policy("acme", "", {"keep": 1, "keep_days": 1, "only": "all"}, now)

    def expiring(days):
        with hub.hub.store.view() as view:
            return retention.releases_to_expire(view, policy, "core", now + timedelta(days))

    await mara.post(UPLOAD, data=want(commit(OLD), commit(NEW)))
    await hub.hub.counters.flush()
    assert (expiring(89), expiring(92)) == ([], ["1.0.0"])
    await mara.put(f"{PROJECT}/lock", data=manifest(hub.hub.url, commit(OLD), "1.0.0"))
    assert expiring(92) == []


async def test_an_unverifiable_commit_never_passes(hub, mara):
    gate = "/api/check?fail=critical&allow_incomplete=true&third_party=acme"
    for id, version in (("", "1.0.0"), ("1" * 40, "9.0.0"), ("1" * 40, "1.0.0")):
        lock = manifest(hub.hub.url, id, version)
        assert (await mara.post(gate, data=lock)).status == 422
    await mara.put(f"{PROJECT}/lock", data=lock)
    assert b"could not be matched" in (await mara.get(PROJECT)).body
    (component,) = (await mara.get(f"{PROJECT}/sbom")).value["components"]
    assert component["purl"].startswith("pkg:generic/")

    otto = await hub.user("otto")
    await hub.organization("birch", otto)
    real, fake = [
        await otto.post(gate, data=manifest(hub.hub.url, id)) for id in (commit(OLD), "1")
    ]
    assert (real.status, real.body) == (403, fake.body)
    foreign = await mara.post("/api/check", data=manifest("https://other.example", commit(OLD)))
    assert foreign.value["not_judged"] == ["core (git)"]


async def test_pages_pin_compatible_transitive_dependencies(hub, mara, monkeypatch):
    await hub.hub.store.transact(
        upstream_names.allow, OPERATOR, "hexpm", "base", "own", hub.hub.now()
    )
    for name, version, needs in (
        *(("base", version, {}) for version in ("1.0.0", "1.1.0", "1.2.0-rc.1", "2.0.0")),
        ("middle", "1.0.0", {"base": "< 2.0.0"}),
        ("top", "1.0.0", {"base": ">= 1.0.0", "middle": ">= 1.0.0"}),
    ):
        requirements = {each: Requirement(text) for each, text in needs.items()}
        archive = package(name, version, requirements=requirements, build_tools=["gleam"])
        for repository in (None, "acme"):
            await publish(mara, archive, repository)

    def pinned(text):
        text = html.unescape(re.sub("<[^>]+>", "", text))
        return dict(re.findall(r'/(\w+)\.git", ref = "v(.*?)"', text))

    async def private_entries():
        params = {"name": "package", "arguments": {"package": "acme/top"}}
        call = {"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": params}
        return (await mara.post("/mcp", call)).value["result"]["content"][0]["text"]

    expected = {"top": "1.0.0", "middle": "1.0.0", "base": "1.1.0"}
    for path in ("/packages/top", "/setup?repository=hexpm&package=top"):
        assert pinned((await hub.nobody.get(path, Accept="text/html")).body.decode()) == expected
    await deny(hub, "base", "1.1.0")
    assert pinned(await private_entries()) == expected | {"base": "1.0.0"}
    with monkeypatch.context() as patch:
        patch.setattr("hexhub.domain.catalog.pins.WORK_MAX", 20)
        assert "# Incomplete" in await private_entries()
    await deny(hub, "middle", None)
    assert "# Incomplete" in await private_entries()
