"""SSO rechecks revoke a deprovisioned user's sessions, and suspend their keys after a grace period."""

from __future__ import annotations

import asyncio
import os
import re
from dataclasses import replace
from datetime import timedelta

import msgspec
import pytest

from hexhub.actions.accounts import sso_status
from hexhub.domain.accounts import suspension, users
from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.operations import secret_rotation
from hexhub.domain.sso import identities
from hexhub.errors import Invalid
from hexhub.runtime.task_runner import BatchFailed
from hexhub.schema import Identity, Mail, PendingSignUp, User
from hexhub.services.sso import sso_rechecks
from tests.hexhub import hubs
from tests.hexhub.browser import Browser
from tests.hexhub.cli.commands import operated, run
from tests.support import provider as providers

HOUR, DAY = timedelta(hours=1), timedelta(days=1)


@pytest.fixture
async def acme():
    async with providers.providing() as provider:
        yield provider


@pytest.fixture
async def hub(tmp_path, acme):
    async with hubs.running(tmp_path, **providers.settings(acme)) as running:
        acme.now = running.clock.now
        yield running
        assert not running.faults, running.faults[0]


async def sign_in(hub, acme):
    browser = Browser(hub)
    page = await browser.get("/login/sso")
    page = await browser.get(acme.visit(page.location).removeprefix(hub.hub.url))
    assert page.status == 303, page.text
    return browser


@pytest.fixture
async def mara(hub, acme):
    """Somebody who came by the provider and made a key."""
    await sign_in(hub, acme)
    return await hub.key("mara", "api")


async def run_rechecks(hub, after=timedelta()):
    """What the leader does every minute, some time from now."""
    hub.clock.ahead += after
    now = hub.hub.now()
    await sso_rechecks.run_once(hub.hub.store, hub.hub.auth.sso, hub.hub.keys.root, now)


async def add_user(hub, acme, name):
    acme.person = {"sub": name, "preferred_username": name, "email": f"{name}@acme.example"}
    await sign_in(hub, acme)
    return await hub.key(name, "api")


def lapsed(hub):
    with hub.hub.store.view() as view:
        return sorted(row.username for row in view.scan(Identity) if row.lapsed_at)


async def unchecked(hub):
    return {entry.name: entry.reason for entry in (await sso_status.load(hub.hub)).unchecked_users}


def only(hub, record):
    with hub.hub.store.view() as view:
        (row,) = view.scan(record)
    return row


async def works(person):
    status = (await person.get("/api/users/me")).status
    assert status in (200, 401)
    return status == 200


async def test_users_are_rechecked_hourly_with_an_encrypted_refresh_token(hub, acme, mara):
    (first,) = acme.tokens
    assert first.encode() not in only(hub, Identity).refresh_token
    await run_rechecks(hub, HOUR / 2)
    assert "refresh" not in acme.asked
    await run_rechecks(hub, HOUR / 2)
    await run_rechecks(hub)
    assert acme.asked.count("refresh") == 1
    assert acme.tokens != [first]
    await run_rechecks(hub, HOUR)
    assert acme.asked.count("refresh") == 2
    assert only(hub, Identity).lapsed_at is None


@pytest.mark.extended
@pytest.mark.parametrize("takes_over", [True, False])
async def test_a_restored_hub_postpones_the_use_of_its_originals_tokens(tmp_path, acme, takes_over):
    secret, file = {"SECRET_KEY_BASE": "x" * 32}, str(tmp_path / "hub.tar.gz")
    settings = providers.settings(acme) | secret
    async with operated(tmp_path / "original", **settings) as node:
        acme.now = node.hub.clock.now
        await sign_in(node.hub, acme)
        assert (await node("backup", "create", file, "--without-secrets")).code == 0
    environ = secret | {"DATA_DIR": str(tmp_path / "copy/data")}
    assert (await asyncio.to_thread(run, "backup", "restore", file, environ=environ)).code == 0
    async with operated(tmp_path / "copy", **settings) as node:
        acme.now = node.hub.clock.now
        await run_rechecks(node.hub, 2 * HOUR)
        assert "refresh" not in acme.asked
        assert "hexhub takeover" in (await unchecked(node.hub))["mara"]
        if takes_over:
            assert (await node("takeover", "--yes")).code == 0
        await run_rechecks(node.hub, timedelta() if takes_over else DAY)
        assert acme.asked.count("refresh") == 1
        assert not await unchecked(node.hub)


async def test_a_deprovisioned_user_loses_sessions_and_then_keys_until_signing_in(hub, acme, mara):
    browser = await sign_in(hub, acme)
    assert (await browser.get("/dashboard")).status == 200
    known, acme.tokens = acme.tokens, []
    assert known
    await run_rechecks(hub, HOUR)
    assert (await browser.get("/dashboard")).status == 303
    assert await works(mara)
    with hub.hub.store.view() as view:
        (mail,) = [row for row in view.scan(Mail) if row.template == "sign_in_again"]
    assert mail.to == "mara@acme.example"
    await run_rechecks(hub, 2 * DAY)
    assert await works(mara)
    await run_rechecks(hub, DAY)
    assert not await works(mara)
    await sign_in(hub, acme)
    assert await works(mara)
    await run_rechecks(hub, HOUR)
    assert await works(mara)


async def test_signing_in_during_the_grace_period_prevents_suspension(hub, acme, mara):
    acme.tokens = []
    await run_rechecks(hub, HOUR)
    await sign_in(hub, acme)
    await run_rechecks(hub, HOUR)
    await run_rechecks(hub, 4 * DAY)
    assert await works(mara)


@pytest.mark.extended
@pytest.mark.parametrize("fault", ["away", "token_endpoint_fails", "secret"])
async def test_an_outage_or_a_rejected_client_suspends_no_one(hub, acme, mara, fault):
    await add_user(hub, acme, "lena")
    await run_rechecks(hub, HOUR)
    healthy = getattr(acme, fault)
    setattr(acme, fault, True)
    for _ in range(5):
        await run_rechecks(hub, 2 * DAY)
    assert lapsed(hub) == []
    assert list(await unchecked(hub)) == ["lena", "mara"]
    setattr(acme, fault, healthy)
    acme.tokens = []
    await run_rechecks(hub, HOUR)
    setattr(acme, fault, True)
    await run_rechecks(hub, 5 * DAY)
    assert await works(mara)
    setattr(acme, fault, healthy)
    await run_rechecks(hub, HOUR)
    assert not await works(mara)


async def test_sign_in_does_not_enable_an_account_that_an_administrator_disabled(hub, acme, mara):
    acme.tokens = []
    await run_rechecks(hub, HOUR)
    await run_rechecks(hub, 4 * DAY)
    await hub.disable("mara")
    browser = Browser(hub)
    page = await browser.get("/login/sso")
    page = await browser.get(acme.visit(page.location).removeprefix(hub.hub.url))
    assert page.status == 403
    assert only(hub, User).disabled


async def test_rechecks_can_suspend_the_last_administrator(hub, acme, mara):
    await hub.hub.store.transact(users.set_admin, OPERATOR, "mara", True, hub.hub.now())
    acme.tokens = []
    await run_rechecks(hub, HOUR)
    await run_rechecks(hub, 4 * DAY)
    assert only(hub, User).admin
    assert not await works(mara)


async def test_refresh_tokens_survive_a_root_secret_rotation(hub, acme, mara):
    new = os.urandom(32)
    await hub.hub.store.transact(
        secret_rotation.rewrap, hub.hub.keys.root, new, lambda: os.urandom(12)
    )
    hub.clock.ahead += HOUR
    now = hub.hub.now()
    await sso_rechecks.check_due_users(hub.hub.store, hub.hub.auth.sso, new, now)
    assert only(hub, Identity).lapsed_at is None
    assert acme.asked.count("refresh") == 1


async def test_one_malformed_response_does_not_block_other_rechecks(hub, acme, mara):
    acme.person = {"sub": "2", "preferred_username": "lena", "email": "lena@acme.example"}
    await sign_in(hub, acme)
    for odd in list(acme.tokens):
        acme.odd, acme.asked = [odd], []
        await run_rechecks(hub, HOUR)
        assert acme.asked.count("refresh") == 2
        with hub.hub.store.view() as view:
            assert [row.lapsed_at for row in view.scan(Identity)] == [None, None]


@pytest.mark.extended
@pytest.mark.parametrize(
    "response",
    [(500, {}), (400, {"error": "invalid_request"}), (200, {"access_token": "seen"})],
    ids=["Dex, removed user", "Dex, expired token", "GitLab, no claims"],
)
async def test_a_user_cannot_stay_unconfirmed_while_others_are_confirmed(hub, acme, mara, response):
    lena = await add_user(hub, acme, "lena")
    acme.responses["1"] = response
    for _ in range(4):
        await run_rechecks(hub, HOUR)
    assert (lapsed(hub), list(await unchecked(hub))) == ([], ["mara"])
    await run_rechecks(hub, DAY)
    assert lapsed(hub) == ["mara"]
    await run_rechecks(hub, 3 * DAY)
    assert (await works(mara), await works(lena)) == (False, True)


async def test_failing_users_do_not_block_the_suspension_of_others(hub, acme, mara, monkeypatch):
    monkeypatch.setattr(sso_rechecks, "CONSECUTIVE_FAILURES_MAX", 1)
    lena = await add_user(hub, acme, "lena")
    acme.responses = {"1": (500, {}), "lena": (401, {"error": "invalid_grant"})}
    for delay in (HOUR, HOUR, 3 * DAY):
        await run_rechecks(hub, delay)
    assert (await works(mara), await works(lena)) == (True, False)


async def test_a_long_refresh_token_survives_choosing_a_username(hub, acme):
    await hub.user("mara")
    acme.token_length = 20_000
    browser, page = await sign_in(hub, acme), "/login/sso/account"
    assert acme.tokens[0].encode() not in only(hub, PendingSignUp).data
    await browser.send(page, page, username="quinn", email="quinn@acme.example")
    await run_rechecks(hub, HOUR)
    assert (acme.asked.count("refresh"), await unchecked(hub)) == (1, {})
    with hub.hub.store.view() as view:
        assert view.count(PendingSignUp) == 0


async def test_a_user_in_the_grace_period_cannot_unlink(hub, acme, mara):
    acme.tokens = []
    await run_rechecks(hub, HOUR)
    with pytest.raises(Invalid, match="Sign in with SSO again"):
        await hub.hub.store.transact(identities.unlink_own, OPERATOR, "mara", hub.hub.now())


async def test_an_override_lasts_and_is_reported(hub, acme, mara):
    acme.tokens = []
    await run_rechecks(hub, HOUR)
    await run_rechecks(hub, 3 * DAY)
    await hub.hub.store.transact(suspension.resume, OPERATOR, "mara", hub.hub.now())
    await run_rechecks(hub, HOUR)
    assert await works(mara)
    assert "resumed by an administrator" in (await unchecked(hub))["mara"]


async def test_a_token_that_cannot_be_decrypted_suspends_no_one(hub, acme, mara):
    token = sso_rechecks.encrypt_token(hub.hub.store, os.urandom(32), acme.tokens[0])
    row = msgspec.structs.replace(only(hub, Identity), refresh_token=token)
    await hub.hub.store.transact(lambda tx: tx.put(row))
    await run_rechecks(hub, HOUR)
    await run_rechecks(hub, 4 * DAY)
    assert await works(mara)
    assert "another root secret" in (await unchecked(hub))["mara"]


async def test_a_stale_root_secret_pauses_rechecks_and_refuses_sign_ins(hub, acme, mara):
    await hub.hub.store.transact(
        secret_rotation.rewrap, hub.hub.keys.root, os.urandom(32), lambda: os.urandom(12)
    )
    before = only(hub, Identity)
    await run_rechecks(hub, HOUR)
    browser = Browser(hub)
    page = await browser.get("/login/sso")
    page = await browser.get(acme.visit(page.location).removeprefix(hub.hub.url))
    assert page.status == 503
    assert "SECRET_KEY_BASE" in page.text
    assert only(hub, Identity) == before


async def test_a_user_without_a_refresh_token_is_on_the_admin_page(hub, acme):
    hub.hub.auth.sso.settings = replace(hub.hub.auth.sso.settings, offline_access=False)
    browser = await sign_in(hub, acme)
    await hub.hub.store.transact(users.set_admin, OPERATOR, "mara", True, hub.hub.now())
    assert "no refresh token is stored" in (await browser.get("/admin/sso")).text


async def test_the_defaults_of_the_mapping_form_are_accepted(hub, acme, mara):
    await hub.hub.store.transact(users.set_admin, OPERATOR, "mara", True, hub.hub.now())
    await hub.organization("acme", mara)
    browser = await sign_in(hub, acme)
    page = await browser.get("/admin/sso")
    organization, role = re.findall(r'<option value="([^"]*)" selected', page.text)
    assert (organization, role) == ("acme", "read")
    saved = await browser.submit(
        page, "/admin/sso/groups", group="staff", organization=organization, role=role
    )
    assert saved.status == 303


async def test_no_token_is_spent_while_the_disk_is_full(hub, acme, mara, monkeypatch):
    with monkeypatch.context() as patch:
        patch.setattr(hub.hub.store, "_room", lambda: False)
        with pytest.raises(BatchFailed, match="too little space"):
            await run_rechecks(hub, HOUR)
    assert "refresh" not in acme.asked
    await run_rechecks(hub)
    assert (acme.asked.count("refresh"), lapsed(hub)) == (1, [])
