"""Expired keys are deleted, and are not read until then."""

from datetime import timedelta

import pytest

from cluster import Transaction
from cluster.table import Table
from hexhub.domain.accounts import organizations, suspension
from hexhub.domain.auth import expiry, keys
from hexhub.domain.lifecycle import access_review
from hexhub.domain.sso import group_roles
from hexhub.domain.trusted_publishing import issuers
from hexhub.schema import Key, KeyUse, Publisher, UserGroups, schema
from hexhub.services.accounts import pending_revocations
from hexhub.services.retention import expired_rows
from hexhub.services.sso import sso_group_roles
from tests.hexhub.busy_accounts import record_sizes, store_copies, stored_key, stored_rows
from tests.hexhub.packages import package
from tests.hexhub.sites.api.ci_jobs import PUBLISHERS, ci, operate

__all__ = ["ci"]


async def delete_expired(hub, ahead):
    hub.clock.ahead = ahead
    await expired_rows.delete_expired(hub.hub.store, hub.hub.now())


def count_reads(monkeypatch, record):
    """Return a list that receives each row of this table that is decoded."""
    rows, decode = [], Table.decode

    def counting(table, value):
        row = decode(table, value)
        if table is schema.of(record):
            rows.append(row)
        return row

    monkeypatch.setattr(Table, "decode", counting)
    return rows


async def test_job_key_is_deleted_but_provenance_and_audit_records_remain(hub, mara, ci):
    job = await ci.key()
    assert (await job.publish(package("core"), repository="acme")).status == 201
    use = KeyUse(lookup=stored_key(hub, job).lookup, used_at=hub.hub.now(), ip="", user_agent="")
    await hub.hub.store.transact(keys.record_uses, [use])
    paths = ("/api/repos/acme/packages/core/releases/1.0.0", "/api/orgs/acme/audit-logs")
    before = [(await mara.get(path)).value for path in paths]
    assert before[0]["provenance"]["commit"]

    await delete_expired(hub, timedelta(minutes=89))
    assert stored_key(hub, job) is not None
    await delete_expired(hub, timedelta(minutes=91))
    assert stored_key(hub, job) is None
    with hub.hub.store.view() as view:
        assert view.get(KeyUse, use.lookup) is None
    assert [(await mara.get(path)).value for path in paths] == before


async def test_revoked_and_expired_keys_are_deleted_after_90_days(hub, mara):
    revoked = await hub.key("mara", "api")
    await operate(hub, keys.revoke, "user:mara", stored_key(hub, revoked).name)
    expired = await hub.key("mara", "api", revoke_at=hub.hub.now() + hub.minute)
    await delete_expired(hub, expiry.KEYS_KEPT_FOR - timedelta(days=1))
    assert len(stored_rows(hub, Key, "user:mara")) == 3
    await delete_expired(hub, expiry.KEYS_KEPT_FOR + timedelta(days=1))
    assert stored_rows(hub, Key, "user:mara") == [stored_key(hub, mara)]
    assert [(await each.get("/api/keys")).status for each in (revoked, expired)] == [401, 401]


async def test_key_that_added_a_publisher_is_retained_with_it(hub, mara, ci):
    await operate(hub, keys.revoke_all, "user:mara")
    await delete_expired(hub, 2 * expiry.KEYS_KEPT_FOR)
    assert stored_key(hub, mara) is not None
    await operate(hub, issuers.remove, "ci")
    await delete_expired(hub, 2 * expiry.KEYS_KEPT_FOR)
    assert stored_key(hub, mara) is None


@pytest.mark.extended
@pytest.mark.parametrize(
    "operation",
    [
        (issuers.remove, "ci"),
        (suspension.suspend, "nils"),
        (organizations.remove_member, "acme", "nils"),
        (keys.revoke_all, "org:acme"),
    ],
    ids=lambda operation: operation[0].__name__,
)
async def test_revocation_reads_no_expired_job_key(hub, ci, monkeypatch, operation):
    await hub.user("nils")
    await operate(hub, organizations.add_member, "acme", "nils", "write")
    await store_copies(hub.hub.store, stored_key(hub, await ci.key()), 100)
    hub.clock.ahead = timedelta(hours=1)
    read = count_reads(monkeypatch, Key)
    await operate(hub, *operation)
    assert [key for key in read if key.provenance] == []


async def test_issuer_with_many_running_jobs_is_removed(hub, mara, ci):
    job = await ci.key()
    await store_copies(hub.hub.store, stored_key(hub, job), 2000)
    sizes = record_sizes(hub.hub.store)
    await operate(hub, issuers.remove, "ci")
    assert (await job.get("/repos/acme/names")).status == 404
    assert (await mara.get("/api/orgs/acme/keys")).value == []

    await operate(hub, issuers.add, "ci", ci.issuer.url, "github")
    body = {"issuer": "ci", "claims": {"repository": "acme/core"}}
    assert (await mara.post(PUBLISHERS, body)).status == 201
    later = await ci.key(jti="later")
    await pending_revocations.rewrite_all(hub.hub.store, hub.hub.now)
    assert [(await each.get("/repos/acme/names")).status for each in (job, later)] == [404, 200]
    assert sum(not key.revoked(hub.hub.now()) for key in stored_rows(hub, Key, "org:acme")) == 1
    assert max(sizes) < Transaction.SIZE_MAX / 4


async def test_unmapping_a_group_reads_only_its_users(hub, mara, ci, monkeypatch):
    store, now = hub.hub.store, hub.hub.now
    for name in ("staff", "contractors"):
        await hub.user(name)
        await operate(hub, group_roles.put, name, "acme", "read")
        await sso_group_roles.apply(store, name, [name], group_roles.OIDC, now())
    removed = await operate(hub, group_roles.remove, "contractors", None)
    groups, publishers = count_reads(monkeypatch, UserGroups), count_reads(monkeypatch, Publisher)
    assert await sso_group_roles.apply_removal(store, removed, now()) == 1
    assert ({row.username for row in groups}, publishers) == ({"contractors"}, [])
    with store.view() as view:
        assert access_review.of_user(view, "contractors", now())["organizations"] == []
        assert organizations.role_of(view, "acme", "staff") == "read"
