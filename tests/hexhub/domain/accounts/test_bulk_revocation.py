"""Revoking the credentials of an account that has too many for one transaction.

The hub runs no background task here, so each revocation stays pending until `rewrite`.
"""

from dataclasses import dataclass

import pytest
from msgspec.structs import replace

from cluster import Transaction
from hexhub.domain.accounts import bulk_revocation, organizations, sessions, suspension, users
from hexhub.domain.auth import authorization_codes, keys, oauth_clients
from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.lifecycle import access_review, accounts
from hexhub.schema import (
    AuditRecord,
    AuthorizationCode,
    Key,
    OauthClient,
    Revocations,
    Session,
    Token,
)
from hexhub.services.accounts import pending_revocations
from tests.hexhub import hubs
from tests.hexhub.backup.archives import backup, restore_backup
from tests.hexhub.busy_accounts import record_sizes, store_copies, stored_key, stored_rows
from tests.hexhub.grants import MIX, authorize_device, bearer, exchange, refresh
from tests.hexhub.hubs import Person
from tests.hexhub.orphans import orphans

pytestmark = pytest.mark.extended

OWNER, NAMES = "user:bot", "/repos/acme/names"
COPIES = 300
"""More than one batch."""
SMALL = 16 * 1024
FETCH = {"domain": "repository", "resource": "acme"}


@dataclass
class Bot:
    key: Person
    token: Person
    client: Person
    refresh_token: str

    async def fetches(self):
        found = {name: getattr(self, name) for name in ("key", "token", "client")}
        return {name for name, each in found.items() if (await each.get(NAMES)).status == 200}


@pytest.fixture
async def bot(hub, mara):
    await hub.user("bot")
    await hub.organization("acme", mara, bot="write")
    key = await hub.key("bot", "repository:acme")
    token = bearer(hub, "bot", await exchange(hub, key, "repository:acme"))
    await store_copies(hub.hub.store, stored_key(hub, key), COPIES)
    await store_copies(hub.hub.store, stored_rows(hub, Token, OWNER)[0], COPIES)
    issued = await authorize_device(hub, "bot", "api:read repository:acme")
    found = Bot(key, token, bearer(hub, "bot", issued), issued["refresh_token"])
    for _ in range(2):  # the second round is served from the response cache
        assert await found.fetches() == {"key", "token", "client"}
    return found


async def operate(hub, function, *arguments):
    return await hub.hub.store.transact(function, OPERATOR, *arguments, hub.hub.now())


async def rewrite(hub):
    await pending_revocations.rewrite_all(hub.hub.store, hub.hub.now)
    assert pending(hub) == []


def pending(hub):
    with hub.hub.store.view() as view:
        return [each for row in view.scan(Revocations) for each in row.pending]


def listed_keys(hub):
    with hub.hub.store.view() as view:
        return [key["name"] for key in access_review.of_user(view, "bot", hub.hub.now())["keys"]]


REJOIN = (organizations.add_member, "acme", "bot", "write")
REVOCATIONS = {
    # The operation, its reversal, the credentials that survive, and the number of keys listed.
    "suspend": ((suspension.suspend, "bot"), (suspension.resume, "bot"), {"key"}, COPIES + 2),
    "disable": ((users.disable, "bot"), (users.enable, "bot"), set(), 0),
    "sign out": ((sessions.sign_out, "bot"), None, {"key"}, COPIES + 2),
    "password": ((users.set_password, "bot", "hash"), None, {"key"}, COPIES + 2),
    "remove member": ((organizations.remove_member, "acme", "bot"), REJOIN, set(), 1),
    "revoke keys": ((keys.revoke_all, OWNER), None, {"client"}, 0),
    "delete": ((accounts.delete, "bot"), None, set(), 0),
}


@pytest.mark.parametrize("name", REVOCATIONS)
async def test_revocation_is_small_immediate_and_permanent(hub, bot, name):
    operation, reversal, surviving, listed = REVOCATIONS[name]
    sizes = record_sizes(hub.hub.store)
    await operate(hub, *operation)
    (size,) = sizes
    assert size < SMALL
    assert pending(hub)
    assert await bot.fetches() <= surviving
    if reversal:
        await operate(hub, *reversal)
    assert (await bot.fetches(), len(listed_keys(hub))) == (surviving, listed)

    await rewrite(hub)
    assert (await bot.fetches(), len(listed_keys(hub))) == (surviving, listed)
    assert max(sizes) < Transaction.SIZE_MAX / 4


@pytest.mark.parametrize("name", ["disable", "remove member"])
async def test_credentials_issued_during_the_rewrite_are_unaffected(hub, bot, name):
    operation, reversal, _, _ = REVOCATIONS[name]
    await operate(hub, *operation)
    await operate(hub, *reversal)
    key = await hub.key("bot", "repository:acme")
    token = bearer(hub, "bot", await exchange(hub, key, "repository:acme"))
    client = bearer(hub, "bot", await authorize_device(hub, "bot"))
    later = Bot(key, token, client, "")
    assert len(await later.fetches()) == 3
    await rewrite(hub)
    assert len(await later.fetches()) == 3

    await operate(hub, *operation)
    await operate(hub, *reversal)
    assert await later.fetches() == set()


async def test_refresh_does_not_restore_a_removed_scope(hub, bot):
    await operate(hub, organizations.remove_member, "acme", "bot")
    await operate(hub, *REJOIN)
    assert (await refresh(hub, bot.refresh_token)).value["scope"] == "api:read"


async def test_withdrawn_permission_stays_out_of_tokens_when_granted_again(hub, bot):
    name = stored_key(hub, bot.key).name
    await operate(hub, keys.grant, OWNER, name, {"domain": "api"})
    await operate(hub, keys.withdraw, OWNER, name, FETCH)
    await operate(hub, keys.grant, OWNER, name, FETCH)
    assert await bot.fetches() == {"key", "client"}
    await rewrite(hub)
    assert await bot.fetches() == {"key", "client"}


async def test_permission_granted_after_rejoining_is_retained(hub, bot):
    key = await hub.key("bot", "repository:acme", "api")
    await operate(hub, organizations.remove_member, "acme", "bot")
    await operate(hub, *REJOIN)
    assert (await key.get(NAMES)).status == 404
    await operate(hub, keys.grant, OWNER, stored_key(hub, key).name, FETCH)
    await rewrite(hub)
    assert (await key.get(NAMES)).status == 200


async def test_each_revoked_key_is_audited_once_with_its_author(hub, bot):
    asking = await hub.key("bot", "api")
    response = await asking.delete("/api/keys")
    assert response.status == 200
    assert response.value["revoke_at"] is not None
    await rewrite(hub)
    await rewrite(hub)
    with hub.hub.store.view() as view:
        records = [row for row in view.scan(AuditRecord) if row.action == "key.remove"]
    assert len(records) == len({row.params["name"] for row in records}) == COPIES + 3
    assert {(row.by, row.key, row.ip) for row in records} == {
        (OWNER, response.value["name"], "127.0.0.1")
    }


async def test_deleted_account_leaves_no_row(hub, bot):
    await operate(hub, accounts.delete, "bot")
    await rewrite(hub)
    assert stored_rows(hub, Key, OWNER) == stored_rows(hub, Token, OWNER) == []
    with hub.hub.store.view() as view:
        assert (orphans(view), view.count(Revocations)) == ([], 0)


async def test_revocation_during_a_rewrite_stays_pending(hub, bot, monkeypatch):
    await operate(hub, sessions.sign_out, "bot")
    complete = bulk_revocation.complete

    def revoke_first(tx, owner, generation):
        keys.revoke_all(tx, OPERATOR, OWNER, hub.hub.now())
        complete(tx, owner, generation)

    monkeypatch.setattr(bulk_revocation, "complete", revoke_first)
    await pending_revocations.rewrite_all(hub.hub.store, hub.hub.now)
    assert [each.kind for each in pending(hub)] == ["keys"]
    assert await bot.fetches() == set()


async def test_pending_revocation_survives_a_restore(hub, bot, tmp_path):
    await operate(hub, users.disable, "bot")
    await operate(hub, users.enable, "bot")
    valid = await hub.key("bot", "repository:acme")
    root = await restore_backup(
        await backup(hub, tmp_path / "backup.tar.gz"), tmp_path / "restored"
    )
    async with hubs.running(tmp_path / "restored", secret_key_base=root.decode()) as restored:

        async def statuses():
            people = (
                Person(restored, "bot", each.authorization) for each in (bot.key, bot.token, valid)
            )
            return [(await each.get(NAMES)).status for each in people]

        assert pending(restored)
        assert await statuses() == [404, 404, 200]
        await rewrite(restored)
        assert await statuses() == [404, 404, 200]


async def test_client_with_many_sessions_is_removed(hub, bot):
    def put_sessions(tx, start):
        session = next(tx.find(Session, "owner", OWNER))
        tx.put(OauthClient(client_id="editor", name="Editor"))
        for n in range(start, start + 1000):
            tx.put(replace(session, id=f"{n:032}", owner=f"user:u{n}", client="editor"))

    for start in range(0, 3000, 1000):
        await hub.hub.store.transact(put_sessions, start)
    root = await hub.user("root", admin=True, permissions=("admin",))
    sizes = record_sizes(hub.hub.store)
    assert (await root.post("/api/admin/clients/editor/remove", {})).value == {"sessions": 3000}
    assert max(sizes) < Transaction.SIZE_MAX / 4
    with hub.hub.store.view() as view:
        assert [row.client for row in view.scan(Session)] == [MIX]


async def test_authorization_codes_per_user_are_limited(hub, mara):
    def create(tx, name):
        client = oauth_clients.get_client(tx, MIX)
        authorization_codes.create(tx, name, client, "mara", ("api",), "", "", hub.hub.now())

    names = [f"{n:02}" for n in range(sessions.CODES_MAX + 5)]
    for name in names:
        await hub.hub.store.transact(create, name)
    with hub.hub.store.view() as view:
        assert [row.code_hash for row in view.scan(AuthorizationCode)] == names[5:]
