"""Crosses every way to lose access with every kind of work that continues after authentication."""

import asyncio
from datetime import timedelta
from types import SimpleNamespace
from unittest.mock import AsyncMock, Mock

import msgspec
import pytest

from hexhub.actions.hub_config import hub_config as applying
from hexhub.domain.accounts import organizations, sessions, suspension, users
from hexhub.domain.auth import expiry, job_keys, keys, principals, tokens
from hexhub.domain.core import budget
from hexhub.domain.core.actors import CLI_CLIENT_ID, Actor
from hexhub.domain.core.audit import OPERATOR, Origin
from hexhub.domain.hub_config import hub_config
from hexhub.domain.lifecycle import package_moves, removals
from hexhub.domain.operations import batches, jobs
from hexhub.domain.publishing import approvals, releases
from hexhub.errors import Forbidden, Unauthenticated
from hexhub.formats.configuration import hub_config_file
from hexhub.http import auth, otp
from hexhub.schema import Job, Package, PendingOperation, Release, Retirement, Session, Token
from hexhub.sites.operator.framework import pipeline
from tests.hexhub.packages import package

PACKAGE_WORK = {"upload", "retire_all"}
ADMIN_WORK = {"transfer", "job", "move", "apply"}
ALL = PACKAGE_WORK | ADMIN_WORK
ALWAYS_FINISHES = {"unstoppable_job", "removal"}

STOPS = {
    # The change, the credential that started the work, and the work that stops.
    ("nothing", "key"): set(),
    ("revoke_key", "key"): ALL,
    ("revoke_key", "key token"): ALL,
    ("revoke_token", "key token"): ALL,
    ("sign_out", "session token"): ALL,
    ("sign_out", "key"): set(),
    ("suspend", "key"): ALL,
    ("suspend", "session token"): ALL,
    ("disable", "key"): ALL,
    ("demote", "key"): ADMIN_WORK,
    ("demote", "session token"): ALL,  # demotion revokes the sessions of `hexhub login`
    ("withdraw_admin", "key"): ADMIN_WORK - {"apply"},  # `hub` still permits an apply
    ("withdraw_api", "key"): PACKAGE_WORK,
    ("remove_member", "key"): PACKAGE_WORK,
    ("lower_role", "session token"): PACKAGE_WORK,
    ("expire", "key"): set(),
    ("expire", "key token"): set(),
    ("expire", "session token"): set(),
    ("refresh", "session token"): set(),
}


def copy_package(tx, names):
    """Give each operation its own package, with enough releases for several batches."""
    (original,), (release,) = tx.scan(Package), tx.scan(Release)
    for name in names:
        tx.put(msgspec.structs.replace(original, name=name))
        for minor in range(3):
            tx.put(msgspec.structs.replace(release, package=name, version=f"1.{minor}.0"))


class Scenario:
    """Vera, a hub administrator and a writer in acme, starts work and then loses access."""

    def __init__(self, hub, monkeypatch):
        self.monkeypatch = monkeypatch
        self.hub, self.store, self.now = hub, hub.hub.store, hub.hub.now

    async def prepare(self, credential):
        hub, owner = self.hub, "user:vera"
        mara = await hub.user("mara", admin=True)
        await hub.user("vera", admin=True)
        await hub.organization("acme", mara, vera="write")
        await mara.publish(package("core"), repository="acme")
        await self.store.transact(copy_package, ("retired", "moved", "removed"))
        until = self.now() + timedelta(days=1)
        self.client = await hub.key("vera", "api", "admin", "hub", revoke_at=until)
        with self.store.view() as view:
            lookup = hub.hub.secret_hash(self.client.authorization)[:32]
            self.actor = principals.of_key(view, job_keys.rows_of_secret(view, lookup), self.now())
        self.key = self.actor.key
        if credential == "key":
            return
        session = sessions.new_oauth_session(owner, "s", CLI_CLIENT_ID, "", "", "", self.now())
        source = {"key": lookup} if credential == "key token" else {"session": session.id}
        self.token = Token(
            jti="t",
            owner=owner,
            client=CLI_CLIENT_ID,
            scopes=("api", "admin"),
            created_at=self.now(),
            expires_at=self.now() + timedelta(minutes=30),
            refresh_until=session.expires_at if "session" in source else None,
            **source,
        )
        await self.store.transact(lambda tx: [tx.put(session), tx.put(self.token)])
        with self.store.view() as view:
            self.actor = principals.of_token(view, self.token, self.now())

    async def change(self, name):
        if name == "expire":
            self.hub.clock.advance((sessions.LIFETIME + timedelta(minutes=1)).total_seconds())
            await self.store.transact(expiry.delete_expired, Token, ["t"], self.now())
        elif name == "refresh":
            await self.store.transact(tokens.revoke, self.token, self.now())
        elif name != "nothing":
            key = ("user:vera", self.key.name)
            function, *arguments = {
                "revoke_key": (keys.revoke, *key),
                "revoke_token": (tokens.revoke_of_key, "user:vera", "t"),
                "sign_out": (sessions.sign_out, "vera"),
                "suspend": (suspension.suspend, "vera"),
                "disable": (users.disable, "vera"),
                "demote": (users.set_admin, "vera", False),
                "withdraw_admin": (keys.withdraw, *key, {"domain": "admin"}),
                "withdraw_api": (keys.withdraw, *key, {"domain": "api"}),
                "remove_member": (organizations.remove_member, "acme", "vera"),
                "lower_role": (organizations.set_role, "acme", "vera", "read"),
            }[name]
            await self.store.transact(function, OPERATOR, *arguments, self.now())

    # Each of the following starts work, awaits `change`, and returns whether the work finished.

    async def upload(self, change):
        commit = self.store.transact_after

        async def commit_after_change(before, function, *arguments, **options):
            if function is approvals.publish:
                await change()
            return await commit(before, function, *arguments, **options)

        self.monkeypatch.setattr(otp, "check_write", Mock())
        self.monkeypatch.setattr(auth, "authenticate", AsyncMock(return_value=self.actor))
        self.monkeypatch.setattr(self.store, "transact_after", commit_after_change)
        response = await self.client.publish(package("core", "2.0.0"), repository="acme")
        assert response.status in (201, 401, 404), response.body
        with self.store.view() as view:
            return view.get(Release, "acme", "core", "2.0.0") is not None

    async def transfer(self, change):
        route = SimpleNamespace(is_admin_api=True, allow=pipeline.WRITE)
        await change()
        try:
            pipeline.require_unrevoked(
                SimpleNamespace(
                    hub=self.hub.hub, actor=self.actor, origin=Origin(self.actor), route=route
                )
            )
        except (Forbidden, Unauthenticated):
            return False
        return True

    async def job(self, change, *, stoppable=True):
        runner, finish = self.hub.hub.jobs, asyncio.Event()

        async def work(_):
            await finish.wait()
            return ""

        job = msgspec.structs.replace(
            runner.new_job("backup.create", str(stoppable)), stoppable=stoppable
        )
        await runner.start(Origin(self.actor, operator=True), job, work)
        progress = runner.progress_of(job.id)
        await change()
        report = msgspec.structs.replace(progress.job, seen_at=self.now())
        if not await self.store.transact(jobs.save_progress, report):
            finish.set()
        await progress.ended.wait()
        return progress.job.state == "done"

    async def unstoppable_job(self, change):
        return await self.job(change, stoppable=False)

    async def retire_all(self, change):
        arguments = (
            Origin(self.actor),
            "acme",
            "retired",
            Retirement(reason="other", message="old"),
        )
        start = self.store.transact(releases.retire_all, *arguments, replace=False, now=self.now())
        return await self._run_batches(await start, change)

    async def move(self, change):
        return await self._operate(change, package_moves.move, "acme", "moved", "hexpm")

    async def removal(self, change):
        return await self._operate(change, removals.remove_package, "acme", "removed", "a leak")

    async def apply(self, change):
        self.monkeypatch.setattr(hub_config, "CHANGES_MAX", 1)
        self.monkeypatch.setattr(self.hub.hub.jobs.operations, "finish", finish := AsyncMock())
        file = hub_config_file.read("reserved_names: [elm, fir, oak]", secrets=True)
        await applying.apply(self.hub.hub, Origin(self.actor, operator=True), [file], self.now())
        return await self._run_batches(batches.Started(job=finish.call_args.args[0]), change)

    async def _operate(self, change, function, *arguments):
        origin = Origin(self.actor, operator=True)
        started = await self.store.transact(function, origin, *arguments, self.now())
        return await self._run_batches(started, change)

    async def _run_batches(self, started, change):
        assert started.job is not None
        await change()
        while await self.store.transact(batches.run_batch, started.job, "n", {}, self.now()):
            pass
        with self.store.view() as view:
            job = view.get(Job, started.job)
        assert job.state == "done" or job.said == batches.LOST_ACCESS
        return job.state == "done"


@pytest.fixture
def scenario(hub, monkeypatch):
    monkeypatch.setattr(budget, "BATCH_SIZE", 1)
    return Scenario(hub, monkeypatch)


@pytest.mark.extended
@pytest.mark.parametrize(("change", "credential"), STOPS)
async def test_work_stops_only_when_its_access_is_lost(scenario, change, credential):
    kinds = ALL | ALWAYS_FINISHES
    barrier = asyncio.Barrier(len(kinds))

    async def change_once_all_have_started():
        if await barrier.wait() == 0:
            await scenario.change(change)
        await barrier.wait()

    await scenario.prepare(credential)
    async with asyncio.TaskGroup() as group:
        finished = {
            kind: group.create_task(getattr(scenario, kind)(change_once_all_have_started))
            for kind in kinds
        }
    assert {kind for kind in kinds if not finished[kind].result()} == STOPS[change, credential]


@pytest.mark.parametrize("work", ["job", "move"])
async def test_work_outlasts_the_row_of_an_expired_session(scenario, work):
    async def delete_session():
        scenario.hub.clock.advance((sessions.LIFETIME + expiry.KEPT_FOR).total_seconds())
        assert await scenario.store.transact(expiry.delete_expired, Session, ["s"], scenario.now())

    await scenario.prepare("session token")
    assert await getattr(scenario, work)(delete_session)


@pytest.mark.parametrize(
    ("change", "finishes"), [("revoke_key", True), ("remove_member", True), ("suspend", False)]
)
async def test_an_operation_without_a_credential_depends_only_on_its_user(
    scenario, change, finishes
):
    def rewrite_as_older_member(tx):
        (row,) = tx.scan(PendingOperation)
        tx.put(msgspec.structs.replace(row, started_with=None))

    async def rewrite_and_change():
        await scenario.store.transact(rewrite_as_older_member)
        await scenario.change(change)

    await scenario.prepare("key")
    assert await scenario.retire_all(rewrite_and_change) == finishes


@pytest.mark.extended
@pytest.mark.parametrize(("change", "finishes"), [("sign_out", True), ("suspend", False)])
@pytest.mark.parametrize("work", ["upload", "job"])
async def test_work_started_with_a_password_depends_on_its_user(scenario, work, change, finishes):
    await scenario.prepare("key")
    scenario.actor = Actor(user=scenario.actor.user)
    assert await getattr(scenario, work)(lambda: scenario.change(change)) == finishes


async def test_revoking_a_key_stops_a_job_that_reports_no_progress(scenario):
    await scenario.prepare("key")
    runner = scenario.hub.hub.jobs
    origin = Origin(scenario.actor, operator=True)
    id = await runner.begin(origin, "backup.create", "", lambda _: asyncio.Event().wait())
    progress = runner.progress_of(id)
    progress.moved = Mock(wraps=progress.moved)
    await scenario.change("revoke_key")
    await progress.ended.wait()
    assert progress.moved.set.called  # or else it stopped only at its next heartbeat
    assert progress.job.state == "stopped"
