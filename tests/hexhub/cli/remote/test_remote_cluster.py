"""Remote commands against two members: `--node`, forwarded bodies, jobs and lost connections."""

import asyncio
import functools
import hashlib
import json
import os
from contextlib import AsyncExitStack
from dataclasses import dataclass
from datetime import timedelta
from types import SimpleNamespace
from unittest import mock

import msgspec
import pytest
import pytest_asyncio
from structlog.testing import capture_logs

from hexhub.actions.cluster_membership import cluster_members
from hexhub.backup.archive import read, write
from hexhub.backup.incremental.bucket_backend import BucketUnavailable
from hexhub.cli.common.failures import ConnectionFailed
from hexhub.cli.common.transport import SocketTransport
from hexhub.cli.framework.commands import find_command
from hexhub.cli.remote import cluster_transport, job_polling
from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.operations import jobs
from hexhub.errors import StateConflict, Unavailable
from hexhub.http import forwarding
from hexhub.schema import AuditRecord, Job
from hexhub.services.jobs import jobs as job_runner
from hexhub.sites import operator
from hexhub.sites.operator import remote_execution
from hexhub.sites.operator.framework import command_jobs
from hexhub.sites.operator.framework.specs import spec_of
from hexhub.sites.operator.maintenance import scheduled_backups
from hexhub.storage.disk import data_directory
from scripts import route_index
from tests.hexhub.cli.commands import run
from tests.hexhub.hubs import Person, TestHub
from tests.hexhub.packages import package
from tests.hexhub.sites.web.admin.cluster_members import running_member
from tests.ports import free_ports
from tests.support.polling import eventually

pytestmark = [pytest.mark.subject("cluster"), pytest.mark.asyncio(loop_scope="module")]


@dataclass
class Pair:
    """Commands enter through `a`."""

    a: TestHub
    b: TestHub
    key: str
    read_key: str

    async def __call__(self, *arguments, key=None):
        environ = {"HEXHUB_HUB": self.a.url, "HEXHUB_API_KEY": key or self.key}
        with capture_logs():  # The nodes share standard output with the command.
            return await asyncio.to_thread(run, *map(str, arguments), environ=environ)

    async def start(self, path, *, through=None, node="b", key=None, body=None):
        headers = {"Idempotency-Key": key or os.urandom(8).hex()}
        headers |= {"Hexhub-Node": node} if node else {}
        caller = Person(through or self.a, "root", self.key)
        return await caller.post(f"/api/admin{path}", body, headers=headers)

    async def newest_job(self):
        return json.loads((await self("job", "list", "--json")).out)[0]


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def pair(tmp_path_factory):
    folder = tmp_path_factory.mktemp("pair")
    nodes = "a@127.0.0.1:{},b@127.0.0.1:{}".format(*free_ports(2))
    async with AsyncExitStack() as stack:
        patch = stack.enter_context(pytest.MonkeyPatch.context())
        patch.setattr(cluster_transport, "RETRY_DELAYS_S", (0, 0))
        patch.setattr(job_polling, "RECONNECT_INTERVAL_S", 0)
        a, b = await asyncio.gather(
            *(stack.enter_async_context(running_member(folder, name, nodes)) for name in "ab")
        )
        root = await a.user("root", admin=True, permissions=("admin",))
        reader = await a.user("reader", admin=True, permissions=("admin:read",))
        await a.organization("acme", root)
        yield Pair(a, b, root.authorization, reader.authorization)


@pytest_asyncio.fixture(loop_scope="module")
async def compaction(pair, monkeypatch):
    """Compactions on `b` are counted, and last until the event is set."""
    gate = asyncio.Event()
    gate.calls = 0

    async def compact():
        gate.calls += 1
        await gate.wait()
        return 9, 4

    monkeypatch.setattr(pair.b.hub.node, "compact", compact)
    yield gate
    gate.set()
    await eventually(lambda: not pair.b.hub.jobs._active)


def drop_responses(monkeypatch, member, *suffixes):
    """Execute one request for each path suffix, in order, but lose its response."""
    execute, remaining = remote_execution.execute, list(suffixes)

    async def dropping(call, handler):
        response = await execute(call, handler)
        if call.hub is member.hub and remaining and call.request.path.endswith(remaining[0]):
            remaining.pop(0)
            call.request.transport.abort()
        return response

    monkeypatch.setattr(remote_execution, "execute", dropping)
    return remaining


async def test_the_index_of_routes_matches_their_declarations():
    assert route_index.INDEX.read_text() == route_index.render(), (
        "run python -m scripts.route_index"
    )


async def test_every_job_that_changes_the_hub_can_be_reattached():
    names = {spec_of(route.handler).job for route in operator.routes() if route.method != "GET"}
    assert all(find_command(name).show_job for name in names - {""})


@pytest.mark.extended
@pytest.mark.parametrize(
    "command",
    [
        *(f"cluster {verb}" for verb in ("drain", "undrain", "leave", "snapshot")),
        *(f"storage {verb}" for verb in ("sweep", "claim", "verify")),
        "backup run",
        "compact",
        "config reload",
    ],
)
async def test_changing_one_node_requires_its_name(pair, command):
    refused = await pair(*command.split())
    assert refused.code == 2
    assert "--node NAME" in refused.err


async def test_drain_and_undrain_reach_the_named_node_as_the_real_user(pair):
    assert (await pair("cluster", "drain", "--node", "b")).out.endswith("b is drained\n")
    assert (pair.a.hub.node.drained, pair.b.hub.node.drained) == (False, True)
    assert (await pair("health", "ready", "--node", "b")).code == 6
    assert (await pair("health", "read", "--node", "a")).code == 0
    assert "--node b cluster undrain" in (await pair("cluster", "status", "--node", "b")).out
    assert (await pair("--node", "b", "cluster", "undrain", key=pair.read_key)).code == 4
    assert (await pair("--node", "b", "cluster", "undrain")).code == 0
    assert not pair.b.hub.node.drained
    with pair.b.hub.store.view() as view:
        (row,) = [row for row in view.scan(AuditRecord) if "undrain" in str(row)]
    assert (row.by, row.ip, row.params["node"]) == ("user:root", "127.0.0.1", "b")


async def test_the_notice_for_draining_the_last_voter_names_the_hub(pair):
    with (
        # These members run no tasks, so they do not exchange their readiness.
        mock.patch.object(cluster_members, "list_voters_in_service", return_value=["a"]),
        mock.patch("hexhub.cli.framework.deleting.at_terminal", return_value=True),
        mock.patch("hexhub.cli.maintenance.cluster.time") as clock,
    ):
        clock.sleep.side_effect = KeyboardInterrupt
        canceled = await pair("cluster", "drain", "--node", "a")
    assert f"[{pair.a.url}] a is the last voter in service" in canceled.err
    assert not pair.a.hub.node.drained


async def test_unknown_and_unreachable_members_are_explained(pair, monkeypatch):
    async def fails(name, code, text):
        result = await pair("compact", "--node", name)
        assert result.code == code
        assert text in result.err

    await fails("c", 3, "the nodes are a, b")
    await fails("", 2, "--node must be")
    monkeypatch.delitem(pair.b.hub.node.streams._served, forwarding.SERVICE)
    await fails("b", 6, "node b is unreachable from a")


async def test_node_without_a_hub_is_refused(tmp_path):
    result = run("cluster", "drain", "--node", "b", environ={"DATA_DIR": str(tmp_path)})
    assert result.code == 2
    assert "--node requires --hub" in result.err


async def test_a_command_stays_on_the_first_node_that_describes_itself(pair, monkeypatch):
    execute, targets = remote_execution.execute, {}

    async def recording(call, handler):
        targets[call.request.path] = call.request.headers.get("Hexhub-Node")
        return await execute(call, handler)

    monkeypatch.setattr(remote_execution, "execute", recording)
    assert (await pair("doctor")).err.count("hexhub: node a\n") == 1
    assert targets["/api/admin/health/all"] == targets["/api/admin/findings"] == "a"


async def test_a_write_that_is_not_idempotent_is_never_repeated(pair, monkeypatch):
    remaining = drop_responses(monkeypatch, pair.b, "/orgs", "/orgs")
    result = await pair("org", "create", "once", "--admin", "root", "--node", "b")
    assert (result.code, remaining) == (6, ["/orgs"])
    assert "may have taken effect" in result.err
    # HAProxy would repeat a 503.
    assert (await pair.start("/orgs", body={"name": "other", "admin": "root"})).status == 504


async def test_a_job_survives_lost_responses_and_runs_once(pair, compaction, monkeypatch):
    remaining = drop_responses(monkeypatch, pair.b, "/compact", "/result")
    compaction.set()
    result = await pair("compact", "--node", "b")
    assert (result.code, result.out) == (0, "9 bytes on disk before, 4 after\n")
    assert "reconnecting to job" in result.err
    assert (compaction.calls, remaining) == (1, [])


async def test_concurrent_retries_through_different_nodes_start_one_job(pair):
    path = "/retention/acme/run"
    started = await asyncio.gather(
        *(pair.start(path, through=each, node=None, key="same") for each in (pair.a, pair.b) * 2)
    )
    (id,) = {each.value["id"] for each in started}
    other = await pair.start("/retention/hexpm/run", node=None, key="same")
    assert other.value["id"] != id


@pytest.mark.extended
@pytest.mark.parametrize(
    ("command", "code"),
    [
        ("storage verify --deep", 0),
        ("storage sweep --older-than 0", 1),
        ("cluster snapshot", 0),
        ("cluster remove nobody", 3),
        ("retention set acme --keep 2 --dry-run", 0),
        ("cluster promote b", 0),
        ("backup run", 0),
        ("secret repair", 0),
        ("package scan --all", 0),
    ],
)
async def test_attach_repeats_the_output_and_exit_code(pair, command, code):
    first = await pair(*command.split(), "--node", "b")
    assert first.code == code, first.err
    job = await pair.newest_job()
    again = await pair("job", "attach", job["id"])
    assert (again.code, again.out) == (code, first.out)
    assert (job["node"], job["started_by"]) == ("b", "user:root")


async def test_results_require_the_permission_to_run_the_job(pair):
    await pair("cluster", "snapshot", "--node", "b")
    job = await pair.newest_job()
    assert (await pair("job", "attach", job["id"], key=pair.read_key)).code == 4
    listed = json.loads((await pair("job", "list", "--json", key=pair.read_key)).out)[0]
    assert (listed["id"], listed["result"]) == (job["id"], "")


def set_timing(pair, monkeypatch, name, seconds):
    for node in (pair.a, pair.b):
        monkeypatch.setattr(node.timings, name, seconds)


def make_reads_slow(pair, monkeypatch):
    """A limit of zero is not enough: a read can finish before the event loop checks it."""
    set_timing(pair, monkeypatch, "inline_read_s", 0)
    run_job = command_jobs.run

    def run_late(call, behavior, handler):
        async def late(call):
            await asyncio.sleep(0.05)
            return await handler(call)

        return run_job(call, behavior, late)

    monkeypatch.setattr(command_jobs, "run", run_late)


async def test_only_a_slow_read_becomes_a_job(pair, monkeypatch):
    # A background write can grow the database between the reads.
    monkeypatch.setattr(data_directory, "measure", functools.cache(data_directory.measure))
    set_timing(pair, monkeypatch, "inline_read_s", 60)
    quick = await pair("storage", "stats", key=pair.read_key)
    assert "storage stats" not in (await pair("job", "list")).out
    make_reads_slow(pair, monkeypatch)
    assert await pair("storage", "stats", key=pair.read_key) == quick
    assert await pair("job", "attach", (await pair.newest_job())["id"], key=pair.read_key) == quick


async def test_jobs_are_limited_and_compaction_cannot_be_stopped(pair, compaction, monkeypatch):
    monkeypatch.setattr(job_runner, "AT_ONCE_MAX", 1)
    id = (await pair.start("/compact", key="first")).value["id"]
    assert (await pair.start("/compact")).status == 409
    assert (await pair.start("/compact", key="first")).value["id"] == id
    assert (await pair("job", "stop", id)).code == 5


async def test_a_stopped_job_is_not_a_success(pair, monkeypatch):
    set_timing(pair, monkeypatch, "job_result_wait_s", 0.01)
    monkeypatch.setattr(
        pair.b.hub.files.integrity, "verify", lambda *_, **__: asyncio.Event().wait()
    )
    id = (await pair.start("/storage/verify")).value["id"]
    assert (await pair("job", "stop", id)).code == 0
    result = await pair("job", "attach", id)
    assert (result.code, result.out) == (6, "")
    assert "stopped on node b" in result.err


async def test_a_progress_write_after_a_stop_does_not_lose_the_job(pair, monkeypatch):
    runner = pair.b.hub.jobs

    async def write_late(progress):
        running = progress.job
        try:
            await asyncio.Event().wait()
        finally:
            await runner._write(msgspec.structs.replace(running, done=1))
            await asyncio.sleep(0.05)  # the change notification arrives meanwhile

    monkeypatch.setattr(runner, "_write_progress", write_late)
    id = await runner.begin(OPERATOR, "release.scan", "", lambda _: asyncio.Event().wait())
    progress = runner.progress_of(id)
    assert (await pair("job", "stop", id)).code == 0
    await progress.ended.wait()
    assert progress.job.state == "stopped"


@pytest.mark.parametrize("fate", ["restarted", "unreachable", "removed", "finished"])
async def test_a_job_lost_with_its_node_is_not_a_success(pair, fate, monkeypatch):
    job = msgspec.structs.replace(pair.b.hub.jobs.new_job("compact", ""), command=True)
    changes = {
        "restarted": {},
        "unreachable": {"seen_at": job.seen_at - jobs.HEARTBEAT_TIMEOUT},
        "removed": {"seen_at": job.seen_at - jobs.HEARTBEAT_TIMEOUT, "node": "c"},
        "finished": {"state": "done", "ended_at": job.seen_at},
    }[fate]
    await pair.a.hub.store.transact(jobs.begin, OPERATOR, msgspec.structs.replace(job, **changes))
    if fate == "unreachable":
        monkeypatch.delitem(pair.b.hub.node.streams._served, forwarding.SERVICE)
    result = await pair("job", "attach", job.id)
    assert (result.code, result.out) == (6, "")
    assert ("no longer has its result" if fate == "finished" else "was lost") in result.err


async def test_a_lost_scan_keeps_its_released_exit_code(pair, monkeypatch):
    job = pair.a.hub.jobs.new_job("release.scan", "all releases")

    async def begin(*_, **__):
        return (await pair.a.hub.store.transact(jobs.begin, OPERATOR, job)).id

    monkeypatch.setattr(pair.a.hub.jobs, "begin", begin)
    for result in (await pair("package", "scan", "--all"), await pair("job", "attach", job.id)):
        assert (result.code, "was lost" in result.err) == (1, True)


async def test_a_stopped_local_node_is_not_polled_again(tmp_path):
    with pytest.raises(ConnectionFailed, match="cannot reach a node"):
        job_polling.wait(SocketTransport(tmp_path), "id")


async def test_an_interrupted_command_suggests_attaching_on_the_same_hub(pair, monkeypatch):
    def interrupt(*_):
        raise KeyboardInterrupt

    monkeypatch.setattr(job_polling, "_poll", interrupt)
    result = await pair("--hub", pair.b.url, "secret", "repair")
    assert result.code == 130
    assert f"hexhub --hub {pair.b.url} job attach" in result.err


async def test_a_suspended_user_loses_the_result_of_a_running_job(pair, compaction):
    otto = await pair.a.user("otto", admin=True, permissions=("admin",))
    command = asyncio.create_task(pair("compact", "--node", "b", key=otto.authorization))
    await eventually(lambda: compaction.calls)
    await pair.start("/users/otto/suspend")
    result = await command
    assert (result.code, result.out, "may still be running" in result.err) == (4, "", True)
    compaction.set()
    assert (await pair("job", "attach", (await pair.newest_job())["id"])).code == 0


async def test_history_retains_a_job_while_it_may_be_retried(pair, monkeypatch):
    hub = pair.a.hub
    monkeypatch.setattr(jobs, "HISTORY_MAX", 1)

    def begin(key, later=timedelta()):
        job = hub.jobs.new_job("compact", "")
        job = msgspec.structs.replace(
            job, key=key, command=True, state="done", started_at=job.started_at + later
        )
        return hub.store.transact(jobs.begin, OPERATOR, job)

    first = await begin("1")
    await begin("2")
    assert (await begin("1")).id == first.id
    monkeypatch.setattr(jobs, "ROWS_MAX", 2)
    with pytest.raises(StateConflict, match="too many jobs"):
        await begin("3")
    await begin("3", jobs.RETRY_WINDOW * 2)
    with hub.store.view() as view:
        assert view.get(Job, first.id) is None


@pytest.mark.extended
async def test_large_bodies_are_forwarded_in_both_directions(pair, tmp_path, monkeypatch):
    tarball = package("large", text=os.urandom(1_500_000).hex())
    (tmp_path / "tarballs").mkdir()
    (tmp_path / "tarballs/large-1.0.0.tar").write_bytes(tarball)
    await pair("package", "public", "allow")
    remaining = drop_responses(monkeypatch, pair.a, "/import/release")
    imported = await pair(
        "import", "static", tmp_path, "--repository=hexpm", "--user", "root", "--node", "b"
    )
    assert (imported.code, remaining) == (0, []), imported
    saved = await pair(
        "backup", "create", tmp_path / "b", "--without-secrets", "--node", "b", "--json"
    )
    assert json.loads(saved.out)["node"] == "b"
    assert json.loads(saved.out)["bytes"] > 1_500_000

    opened = await pair.b.hub.storage.open(hashlib.sha256(tarball).digest())
    opened.path.unlink()
    damaged = await pair("storage", "verify", "--node", "b")
    job = await pair.newest_job()
    assert (damaged.code, (await pair("job", "attach", job["id"])).code) == (7, 7)
    assert pair.b.hub.jobs.progress_of(job["id"]).job.state == "failed"
    assert (await pair("storage", "verify", "--repair", "--node", "b")).code == 0


@pytest.mark.parametrize(("aborted", "code"), [(True, 6), (False, 7)])
async def test_a_truncated_backup_leaves_the_previous_file(
    pair, tmp_path, monkeypatch, aborted, code
):
    stream = write.stream

    async def truncated(*arguments, **options):
        whole = b"".join([piece async for piece in stream(*arguments, **options)])
        yield whole[: len(whole) // 2]
        if aborted:
            raise ConnectionResetError

    monkeypatch.setattr(write, "stream", truncated)
    file = tmp_path / "hub.tar.gz"
    file.write_text("previous")
    result = await pair("backup", "create", file, "--without-secrets", "--force", "--node", "b")
    assert (result.code, result.out) == (code, "")
    assert (file.read_text(), os.listdir(tmp_path)) == ("previous", [file.name])


async def test_a_backup_sends_data_during_a_slow_snapshot(pair, tmp_path, monkeypatch):
    set_timing(pair, monkeypatch, "backup_keepalive_s", 0)
    result = await pair("backup", "create", tmp_path / "b", "--without-secrets")
    assert result.code == 0, result.err
    assert (tmp_path / "b").read_bytes().startswith(operator.backup.EMPTY_GZIP_MEMBER)
    assert read.read_header(tmp_path / "b")[0].node == "a"


async def test_a_backup_requires_the_admin_permission(pair, tmp_path):
    result = await pair("backup", "create", tmp_path / "b", "--without-secrets", key=pair.read_key)
    assert (result.code, os.listdir(tmp_path)) == (4, [])


async def test_an_audit_export_replaces_its_file_only_when_complete(pair, tmp_path, monkeypatch):
    file = tmp_path / "audit.jsonl"
    assert (await pair("audit", "export", "--output", file)).code == 0
    complete = file.read_text()
    assert complete == (await pair("audit", "export")).out
    execute = remote_execution.execute

    async def first_page_only(call, handler):
        if call.query.get("after", "0") != "0":
            raise Unavailable("stopping")
        return await execute(call, handler)

    monkeypatch.setattr(operator.audit, "LINES_MAX", 1)
    monkeypatch.setattr(remote_execution, "execute", first_page_only)
    assert (await pair("audit", "export", "--output", file)).code == 6
    assert (file.read_text(), os.listdir(tmp_path)) == (complete, [file.name])


async def test_the_hub_does_not_resolve_a_callers_paths(pair, tmp_path, monkeypatch):
    file = tmp_path / "url"
    file.write_text("http://127.0.0.1:1/hook")
    monkeypatch.setenv("HOOK_URL", file.read_text())
    root = Person(pair.a, "root", pair.key)
    for url in ({"file": str(file)}, {"env": "HOOK_URL"}, file.as_uri()):
        files = [{"hooks": {"ci": {"url": url}}}]
        response = await root.put("/api/admin/setup", {"files": files, "plan": True})
        assert response.status == 422
        assert "url" in response.errors["hook ci"]
    assert (await root.get(f"/api/admin/mirror/bytes?path={file}")).status == 404
    query = f"path={file}&at=2026-01-01T00:00:00Z"
    assert (await root.post(f"/api/admin/mirror/bring?{query}", data=b"x")).status in (404, 422)
    assert file.read_text() == os.environ["HOOK_URL"]


async def test_a_slow_backup_bucket_is_reported_through_a_job(pair, monkeypatch):
    async def entries():
        await asyncio.sleep(0.05)
        raise BucketUnavailable("the backup bucket is unavailable")

    schedule = SimpleNamespace(entries=entries)
    monkeypatch.setattr(scheduled_backups, "require_schedule", lambda _: schedule)
    make_reads_slow(pair, monkeypatch)
    result = await pair("backup", "list", key=pair.read_key)
    assert result.code == 6
    assert "the backup bucket is unavailable" in result.err
    assert (await pair.newest_job())["kind"] == "backup list"


@pytest.mark.extended
async def test_package_move_and_removal_are_jobs_only_on_request(pair):
    root, base = Person(pair.a, "root", pair.key), "/repos/{}/packages/plain"
    await pair.a.organization("target", root)
    publisher = await pair.a.key("root", "api")
    assert (await publisher.publish(package("plain"), repository="acme")).status == 201
    move, remove = base.format("acme") + "/move", base.format("target") + "/remove"

    moved = await pair.start(move, node=None, body={"to": "target"})
    assert (moved.status, moved.value["repository"]) == (200, "target")
    assert (await pair.start(move, node=None, body={"to": "target"})).status == 404
    for source, target in (("target", "acme"), ("acme", "target")):
        assert (await pair("package", "move", f"{source}/plain", target)).code == 0
        assert (await pair.newest_job())["kind"] == "package move"
    assert (await pair.start(remove, node=None, body={"reason": "mistake"})).status == 200
