"""An archive's download restarts only when it makes no progress."""

import asyncio
import random
from contextlib import suppress
from dataclasses import replace
from types import SimpleNamespace

import pytest
from aiohttp.web import Response, StreamResponse

from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.operations import mirror_settings
from hexhub.errors import Unreachable
from hexhub.formats.repository.resolution import ANY
from hexhub.mirror.client.circuit import FAILURES_MAX
from hexhub.mirror.client.progress import STEP, Progress
from hexhub.mirror.client.time_limits import Preempted
from hexhub.mirror.read_ahead.steps import Outcome, Step
from hexhub.sites.shared.catalog.upstream_packages import cache_tarball
from tests.hexhub import hubs
from tests.hexhub.mirror.client.loopback import upstream_client
from tests.hexhub.storage.conftest import cluster as cluster
from tests.support import hex_upstream
from tests.support.clock import ManualClock
from tests.support.packages import docs_archive, tarball
from tests.support.polling import eventually

pytestmark = pytest.mark.release

TARBALL, DOCS = "/tarballs/large-1.0.0.tar", "/docs/large-1.0.0.tar.gz"
CONTENT = random.Random(1).randbytes(2_000_000)
LIMIT_S = 2.0
"""Replaces the timeouts that progress extends."""


class SlowLink:
    """Sends `piece` bytes of each archive every 50 ms, and the rest once it is open."""

    def __init__(self, upstream):
        self.upstream, self.piece, self.is_open, self.sent = upstream, STEP, False, 0
        self.is_full = False
        """Whether other files receive no response."""
        self.paused, self.fast = set(), set()
        upstream.outage = self._respond

    async def _respond(self, request):
        is_slow = (
            request.path.startswith(("/tarballs/", "/docs/")) and request.path not in self.fast
        )
        if not is_slow:
            await eventually(lambda: not self.is_full)
            return self.upstream.file_response(request, request.path)
        body, response = self.upstream.content(request.path), StreamResponse()
        response.content_length = len(body)
        with suppress(ConnectionError):
            await response.prepare(request)
            while body and not self.is_open:
                await eventually(lambda: request.path not in self.paused or self.is_open)
                piece, body = body[: self.piece], body[self.piece :]
                await response.write(piece)
                self.sent += len(piece)
                await asyncio.sleep(0.05)
            await response.write(body)
        return response

    async def outlast_the_limit(self):
        wanted = self.sent + STEP * 2 * LIMIT_S / 0.05
        await eventually(lambda: self.sent >= wanted)


@pytest.fixture
async def link():
    async with hex_upstream.serving() as upstream:
        upstream.publish("large", "1.0.0", body=tarball("large", "1.0.0", {"data": CONTENT}))
        upstream.files[DOCS] = docs_archive({"index.html": CONTENT})
        yield SlowLink(upstream)


def client_of(link, folder, clock=None, **settings):
    return upstream_client(link.upstream.url, folder, clock, **({"timeout_s": LIMIT_S} | settings))


def download(client, progress, path=TARBALL):
    async def read(fetched):
        return fetched.read()

    fetch = client.fetch("repo", path[1:], read, size_max=1 << 24, progress=progress)
    return asyncio.create_task(fetch)


async def test_an_archive_that_advances_outlasts_the_default_timeout(link, tmp_path):
    async with client_of(link, tmp_path) as client:
        running = download(client, Progress())
        await link.outlast_the_limit()
        link.is_open = True
        assert await running == link.upstream.files[TARBALL]
    assert link.upstream.requests == {TARBALL: 1}


@pytest.mark.parametrize(
    ("is_archive", "is_timeout_set", "piece"),
    [(False, False, STEP), (True, True, STEP), (True, False, 1), (True, False, 0)],
    ids=["other file", "explicit timeout", "trickle", "stall"],
)
async def test_any_other_download_restarts_after_the_timeout(
    link, tmp_path, is_archive, is_timeout_set, piece
):
    link.piece = piece
    async with client_of(link, tmp_path, is_timeout_set=is_timeout_set) as client:
        running = download(client, Progress() if is_archive else None)
        await eventually(lambda: link.upstream.requests[TARBALL] == 2)
        link.is_open = True
        assert await running == link.upstream.files[TARBALL]


@pytest.mark.parametrize("is_archive", [True, False], ids=["no progress", "read timeout"])
async def test_a_stall_in_a_spooled_download_is_not_blamed_on_the_disk(link, tmp_path, is_archive):
    async with client_of(link, tmp_path, timeout_s=LIMIT_S if is_archive else 60) as client:
        running = download(client, Progress() if is_archive else None)
        await link.outlast_the_limit()
        link.piece = 0
        await eventually(lambda: link.upstream.requests[TARBALL] == 2)
        link.is_open = True
        assert await running == link.upstream.files[TARBALL]
        assert not client.spool.write_check.is_in_doubt


async def test_the_ceiling_ends_a_download_without_a_retry_or_a_circuit_failure(link, tmp_path):
    clock = ManualClock()
    clock.timings.archive_download_s = LIMIT_S + 1
    async with client_of(link, tmp_path, clock) as client:
        with pytest.raises(Unreachable, match="did not finish in"):
            await download(client, Progress())
        assert (link.upstream.requests[TARBALL], client.circuit.last_error) == (1, None)


async def test_archives_leave_connections_for_the_registry_and_advance_in_the_queue(link, tmp_path):
    async with client_of(link, tmp_path, connections=4) as client:
        progress = [Progress() for _ in range(6)]
        running = [download(client, each) for each in progress]
        await eventually(lambda: link.upstream.requests[TARBALL] == 3 and progress[-1].idle_s < 1)
        assert await download(client, None, "/names") == link.upstream.files["/names"]
        assert link.upstream.requests[TARBALL] == 3
        link.is_open = True
        assert set(await asyncio.gather(*running)) == {link.upstream.files[TARBALL]}


async def test_a_small_archive_passes_a_queue_of_slow_ones(link, tmp_path):
    link.upstream.publish("small", "1.0.0")
    link.fast.add(small := "/tarballs/small-1.0.0.tar")
    async with client_of(link, tmp_path, connections=8) as client:
        running = [download(client, Progress()) for _ in range(9)]
        await eventually(lambda: client.limits.is_receiving)
        assert await download(client, Progress(), small) == link.upstream.files[small]
        assert not any(each.done() for each in running)
        link.is_open = True
        await asyncio.gather(*running)


async def test_small_archives_use_every_connection_after_a_slow_one(link, tmp_path):
    async def respond(request):
        methods.append(request.method)
        await gate.acquire()
        return Response(body=b"small")

    methods, gate = [], asyncio.Semaphore(0)
    async with client_of(link, tmp_path, connections=8, timeout_s=60) as client:
        slow = download(client, Progress())
        await eventually(lambda: client.limits.is_receiving)
        link.is_open = True
        await slow
        link.upstream.outage = respond
        running = [download(client, Progress(), f"/tarballs/p{n}-1.0.0.tar") for n in range(21)]
        for started in (7, 14, 21):  # the eighth connection is for registry files
            await eventually(lambda: len(methods) == started)  # noqa: B023
            for _ in range(7):
                gate.release()
        assert await asyncio.gather(*running) == [b"small"] * 21
    assert methods == ["GET"] * 21


async def test_a_paused_archive_does_not_restart_while_another_one_arrives(link, tmp_path):
    link.paused.add(DOCS)
    async with client_of(link, tmp_path) as client:
        running = download(client, Progress())
        await eventually(lambda: client.limits.is_receiving)
        paused = download(client, progress := Progress(), DOCS)
        await link.outlast_the_limit()
        assert progress.idle_s < LIMIT_S
        link.is_open = True
        await asyncio.gather(running, paused)
    assert link.upstream.requests == {TARBALL: 1, DOCS: 1}


async def test_a_branch_waits_for_a_hub_that_is_still_downloading(link, tmp_path):
    clock = ManualClock()
    clock.timings.upstream_hub_probe_s = 0.1
    async with (
        hubs.running(tmp_path / "central", **link.upstream.settings(tmp_path)) as central,
        upstream_client(
            f"{central.url}/repo", tmp_path, clock, timeout_s=LIMIT_S, retry_attempts=1
        ) as branch,
    ):
        files = central.hub.mirror.verified
        files.docs = replace(files.docs, wait_s=LIMIT_S, slow_wait_s=2 * LIMIT_S)
        await download(branch, None, "/packages/large")
        running = download(branch, Progress(), DOCS)
        await eventually(lambda: branch.results["failed"])
        assert branch.circuit.last_error == "the upstream hub is still downloading the file"
        link.is_open = True
        assert await running == link.upstream.files[DOCS]


async def test_neither_a_page_nor_a_stopping_node_waits_for_a_slow_download(link, tmp_path):
    settings = link.upstream.settings(tmp_path) | {"hexhub_upstream_wait": "2000"}
    link.piece = STEP // 4
    async with hubs.running(tmp_path / "hub", **settings) as hub:
        request = asyncio.create_task(hub.nobody.get(TARBALL))
        await eventually(lambda: link.sent)
        call = SimpleNamespace(hub=hub.hub, actor=SimpleNamespace(anonymous=False))
        with pytest.raises(Unreachable, match="still being fetched"):
            await cache_tarball(call, SimpleNamespace(package="large", version="1.0.0"))
        assert not request.done()
        hub.hub.mirror.cache.running.end_slow_waits()
        link.piece = STEP  # an uninterrupted request would now succeed
        assert (await request).status == 503
        link.is_open = True


async def test_timeouts_open_the_circuit_only_once_no_archive_arrives(link, tmp_path):
    async def state_after_timeouts():
        requests = [download(client, None, f"/packages/p{n}") for n in range(FAILURES_MAX)]
        errors = await asyncio.gather(*requests, return_exceptions=True)
        assert {type(each) for each in errors} == {Unreachable}
        return client.circuit.state

    async with client_of(link, tmp_path, retry_attempts=0) as client:
        running = download(client, Progress())
        await link.outlast_the_limit()
        link.is_full = True
        assert await state_after_timeouts() == "closed"
        assert await client.probe_access("names", None) == ""
        link.is_open = True
        await running
        await eventually(lambda: not client.limits.is_link_busy)
        assert await state_after_timeouts() == "open"


async def test_a_probe_that_times_out_on_a_busy_link_leaves_the_circuit_open(link, tmp_path):
    link.is_full = True
    async with client_of(link, tmp_path, timeout_s=30) as client:
        client.circuit.open("connection refused")
        client.limits.members_archives.advance()
        await client.probe()
        assert client.circuit.state != "closed"
        link.is_full = False
        await client.probe()
        assert client.circuit.state == "closed"


async def test_only_an_operators_timeout_applies_to_archives(link, tmp_path):
    settings = link.upstream.settings(tmp_path)
    async with hubs.running(tmp_path / "set", **settings, upstream_timeout="30000") as hub:
        assert hub.hub.mirror.upstream.settings.is_timeout_set
    async with hubs.running(tmp_path / "default", **settings) as hub:
        upstream = hub.hub.mirror.upstream
        assert not upstream.settings.is_timeout_set
        override = mirror_settings.MirrorSettings(timeout=30000)
        await hub.hub.store.transact(mirror_settings.put, OPERATOR, override, hub.clock.now())
        await eventually(lambda: upstream.settings.is_timeout_set)


async def test_a_download_continues_after_its_request_gives_up(link, tmp_path):
    async with hubs.running(tmp_path / "hub", **link.upstream.settings(tmp_path)) as hub:
        files = hub.hub.mirror.verified
        files.docs = replace(files.docs, wait_s=LIMIT_S, slow_wait_s=LIMIT_S + 1)
        response = await hub.nobody.get(DOCS)
        assert (response.status, response.headers["Retry-After"]) == (503, "5")
        link.is_open = True
        assert (await hub.nobody.get(DOCS)).body == link.upstream.files[DOCS]
    assert link.upstream.requests[DOCS] == 1


@pytest.fixture
async def voters(cluster, link, tmp_path):
    started = await cluster.form(*[link.upstream.settings(tmp_path)] * 3)
    for member in started:
        assert (await member.client.nobody.get("/packages/large")).status == 200
        timings, files = member.hub.timings, member.hub.mirror.verified
        timings.peer_fetch_s = timings.health_stall_s = LIMIT_S
        timings.peer_progress_s = 0.1
        files.docs = replace(files.docs, wait_s=LIMIT_S)
    return started


@pytest.mark.parametrize("path", [TARBALL, DOCS])
async def test_a_cluster_downloads_a_slow_archive_once(voters, link, path):
    requests = asyncio.gather(*(each.client.nobody.get(path) for each in voters))
    await link.outlast_the_limit()
    assert [each.hub.health.suspected for each in voters] == [set()] * 3
    assert all(each.hub.mirror.upstream.limits.is_link_busy for each in voters)
    link.is_open = True
    assert {each.body for each in await requests} == {link.upstream.files[path]}
    assert link.upstream.requests[path] == 1


@pytest.mark.parametrize("client", ["same member", "other member", "joins"])
async def test_read_ahead_yields_a_slow_link_to_a_client(voters, link, client):
    owner, other, _ = sorted(
        voters, key=lambda each: bool(each.hub.mirror.coordinator.peer_for(TARBALL[1:]))
    )
    link.piece = STEP // 2
    step = asyncio.create_task(owner.hub.mirror.read_ahead.steps.run(Step("large", ANY, True)))
    unrequested = download(other.hub.mirror.upstream, Progress(is_awaited=False), DOCS)
    await link.outlast_the_limit()
    assert not step.done()

    downloader = owner if client == "same member" else other
    requests = [download(downloader.hub.mirror.upstream, Progress(), DOCS)]
    if client == "joins":
        requests.append(asyncio.create_task(owner.client.nobody.get(TARBALL)))
    with pytest.raises(Preempted):
        await unrequested
    await (link.outlast_the_limit() if client == "joins" else step)
    link.is_open = True
    await asyncio.gather(*requests)
    assert (await step).outcome == (Outcome.DONE if client == "joins" else Outcome.POSTPONED)
    assert (await other.client.nobody.get(TARBALL)).body == link.upstream.files[TARBALL]
    assert link.upstream.requests[TARBALL] == (1 if client == "joins" else 2)


async def test_one_other_member_takes_over_a_download_that_has_stalled(voters, link):
    def completed():
        return sum(each.hub.mirror.upstream.results["ok"] for each in others)

    others = [v for v in voters if v.hub.mirror.coordinator.peer_for(TARBALL[1:])]
    requests = asyncio.gather(*(each.client.nobody.get(TARBALL) for each in others))
    await link.outlast_the_limit()
    link.piece, before = 0, completed()
    await eventually(lambda: link.upstream.requests[TARBALL] >= 2)
    link.is_open = True
    assert {each.body for each in await requests} == {link.upstream.files[TARBALL]}
    assert (completed(), link.upstream.requests[TARBALL]) == (before + 1, 2)
