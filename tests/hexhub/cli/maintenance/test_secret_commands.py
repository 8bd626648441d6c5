"""`hexhub secret rotate` and `repair`, and a node that still runs with the previous secret."""

from __future__ import annotations

import json

import pytest

from cluster import Conflict
from hexhub.backup.archive import write
from hexhub.domain.accounts import sessions
from hexhub.domain.core import encryption
from hexhub.domain.core.encryption import StaleRootSecret
from hexhub.domain.operations import secret_rotation
from hexhub.schema import Hook, Identity, TwoFactor
from hexhub.services.sso import sso_rechecks
from tests.hexhub.browser import Browser
from tests.hexhub.cli.commands import operated

OLD, NEW = "o" * 40, "n" * 40
PASSWORD = "correct horse battery staple"


@pytest.fixture
async def node(tmp_path, transport):
    (tmp_path / "old").write_text(OLD)
    (tmp_path / "new").write_text(NEW)
    async with operated(tmp_path, transport) as running:
        yield running


async def add_identity(hub, name, root, token="token"):
    row = Identity(
        id=name,
        issuer="issuer",
        subject=name,
        username=name,
        refresh_token=sso_rechecks.encrypt_token(hub.store, root, token),
        created_at=hub.now(),
        signed_in_at=hub.now(),
    )
    await hub.store.transact(lambda tx: tx.put(row))


async def rotate(node, file):
    done = await node("secret", "rotate", "--to-file", str(file), "--yes", "--json")
    assert done.code == 0, done
    return json.loads(done.out)


async def test_writes_with_a_stale_root_secret_are_refused(node, tmp_path):
    await node.hub.user("mara", password=PASSWORD)
    (tmp_path / "hub.yaml").write_text("organizations: {acme: {members: {mara: admin}}}")
    await rotate(node, tmp_path / "new")
    browser = Browser(node.hub)
    await browser.sign_in("mara", PASSWORD)
    for command in (
        ("hook", "add", "http://127.0.0.1:9/in"),
        ("apply", "-f", str(tmp_path / "hub.yaml")),
        ("secret", "rotate", "--to-file", str(tmp_path / "old"), "--yes"),
    ):
        done = await node(*command)
        assert done.code != 0
        assert "restart this node with the new SECRET_KEY_BASE" in done.err
    assert (await browser.send("/dashboard/security", "/dashboard/security/begin")).status == 503
    with pytest.raises(StaleRootSecret):
        await anext(write.stream(node.hub.hub.backup_source(), passphrase=PASSWORD))
    with node.hub.hub.store.view() as view:
        assert view.count(Hook) == view.count(TwoFactor) == 0
    assert (await rotate(node, tmp_path / "new"))["rewrapped"] == 0


async def test_a_secret_that_the_setting_rejects_is_refused(node, tmp_path):
    (tmp_path / "wrapped").write_text(f"{'a' * 64}\n{'b' * 24}\n")  # openssl rand -base64 64
    command = ("secret", "rotate", "--to-file", str(tmp_path / "wrapped"), "--yes")
    done = await node(*command, SECRET_KEY_BASE=node.hub.hub.keys.root.decode())
    assert (done.code, "must be one line" in done.err) == (2, True)
    with node.hub.hub.store.view() as view:
        assert encryption.is_current(view, node.hub.hub.keys.root)
    done = await node(*command)  # a node starts with any text in its generated file
    assert (done.code, "must be one line" in done.err) == (0, True)


async def test_values_of_an_earlier_generation_are_listed_and_repaired(node, tmp_path):
    await add_identity(node.hub.hub, "mara", OLD.encode())
    for arguments in ((), ("--from-file", str(tmp_path / "new"))):
        done = await node("secret", "repair", *arguments)
        assert done.code == 1
        assert "SSO refresh token of mara" in done.out
    done = await node("secret", "repair", "--from-file", str(tmp_path / "old"))
    assert (done.code, done.out) == (0, "Re-encrypted 1 value(s).\n")


async def test_rotation_signs_every_user_out(node, tmp_path, monkeypatch):
    monkeypatch.setattr(sessions, "BATCH_SIZE", 3)
    hub = node.hub.hub
    await node.hub.user("olaf")
    for number in range(sessions.BATCH_SIZE + 1):
        row = sessions.new_browser_session("user:olaf", f"{number:032}" * 2, "", "", hub.now())
        await hub.store.transact(lambda tx, row=row: tx.put(row))
    await rotate(node, tmp_path / "new")
    with hub.store.view() as view:
        assert list(sessions.live(view, "user:olaf", hub.now())) == []


async def test_signing_out_does_not_depend_on_the_number_of_tokens(node):
    hub, now = node.hub.hub, node.hub.hub.now()

    def sign_in(tx):
        for number in range(sessions.BATCH_SIZE):
            tx.put(sessions.new_browser_session("user:" + "o" * 40, f"{number:032}", "", "", now))

    def sign_out(tx):
        return sessions.terminate_batch(tx, now), {key.split(b"\0")[0] for key in tx.used_keys()}

    await hub.store.transact(sign_in)
    expected = (sessions.BATCH_SIZE, {b"sessions", b"session_uses"})
    assert await hub.store.transact(sign_out) == expected


async def test_a_failed_sign_out_still_reports_the_rotation(node, tmp_path, monkeypatch):
    def fail(tx, now):
        raise Conflict("busy")

    with monkeypatch.context() as patch:
        patch.setattr(sessions, "terminate_batch", fail)
        done = await node("secret", "rotate", "--to-file", str(tmp_path / "new"), "--yes")
    assert done.code == 1
    assert "restart every node" in done.out
    assert "still signed in" in done.err
    assert (await rotate(node, tmp_path / "new"))["signed_out"] is True


async def test_rotation_spans_transactions_and_skips_unreadable_values(node, tmp_path):
    hub = node.hub.hub
    await add_identity(hub, "mara", OLD.encode())
    for number in range(12):
        await add_identity(hub, f"user{number}", hub.keys.root, "t" * 100_000)
    result = await rotate(node, tmp_path / "new")
    assert (result["rewrapped"], len(result["unreadable"])) == (14, 1)
    with hub.store.view() as view:
        assert [row.id for _, row in secret_rotation.unreadable(view, NEW.encode())] == ["mara"]


async def test_a_rotation_to_the_current_secret_warns(node, tmp_path):
    command = ("secret", "rotate", "--to-file", str(tmp_path / "new"), "--yes")
    assert "already uses this secret" not in (await node(*command)).err
    repeated = await node(*command)
    assert (repeated.code, "already uses this secret" in repeated.err) == (0, True)
