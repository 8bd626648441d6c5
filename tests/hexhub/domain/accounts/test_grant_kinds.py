"""Every stored secret is declared, and all reports agree on a departed administrator's grants."""

import re
from pathlib import Path

import pytest

import hexhub
from hexhub.domain.accounts import emails, grant_kinds, offboarding, sessions, suspension, users
from hexhub.domain.core import scim_token, settings
from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.lifecycle import access_review
from hexhub.schema import AuditRecord, Key, Link, Mail, Provenance, Setting, User, schema
from hexhub.services.mail.text import render_email
from tests.hexhub.packages import package
from tests.hexhub.sites.scim.directory import running_directory

SECRET_NAME = re.compile(r"(^|_)(secrets?|token|password|verifier|nonce|hash(es)?)$|_key$")
NOT_CREDENTIALS = {
    "audit.hash": "links the audit log's chain",
    "kept.payload_hash": "identifies a public registry file",
    "staged.secrets": "the locations of scan findings",
    "settings.signing_key": "the hub's own, and never disclosed",
    "settings.hashing_key": "the hub's own, and never disclosed",
    "upstreams.auth_key": "signs the hub in to a vendor, and is never disclosed",
    "upstreams.public_key": "verifies a vendor's files",
}


def stored_names():
    """Every `table.field`, and every string constant of a module that stores settings."""
    names = {f"{table.name}.{name}" for table in schema for name in table.record.__struct_fields__}
    for path in Path(hexhub.__file__).parent.rglob("*.py"):
        if "Setting(name=" in (text := path.read_text()) or "settings.put_once" in text:
            names |= {f"settings.{name}" for name in re.findall(r'(?m)^[A-Z_]+ = "(\w+)"', text)}
    return names


def test_every_stored_secret_is_declared():
    names = stored_names()
    declared = {name for kind in grant_kinds.KINDS for name in kind.secrets}
    secrets = {name for name in names if SECRET_NAME.search(name.partition(".")[2])}
    assert secrets - declared == NOT_CREDENTIALS.keys(), "declare it in grant_kinds.KINDS"
    assert declared | {kind.creator for kind in grant_kinds.KINDS} <= names
    for kind in grant_kinds.KINDS:
        assert (kind.find is None) == (kind.on_offboarding is grant_kinds.ENDS)


@pytest.fixture
async def scim(tmp_path):
    async with running_directory(tmp_path) as directory:
        yield directory


async def operate(hub, change, *arguments):
    return await hub.hub.store.transact(change, OPERATOR, *arguments, hub.hub.now())


def rows(hub, table):
    with hub.hub.store.view() as view:
        return list(view.scan(table))


def concerns(hub):
    with hub.hub.store.view() as view:
        return {
            each.grant.label: each.reason for each in access_review.concerns(view, hub.clock.now())
        }


async def administer(admin, path, **body):
    response = await admin.post(f"/api/admin{path}", body)
    assert response.status < 300, response.body
    return response.value


async def test_all_reports_list_the_same_grants(scim):
    hub, mara = scim.hub, await scim.hub.user("mara", admin=True)
    olaf = await hub.user("olaf", admin=True, permissions=("admin",))
    await hub.organization("acme", mara)
    await mara.publish(package("acorn"))
    await administer(olaf, "/keys", name="deploy", org="acme", permissions=[{"domain": "api"}])
    await administer(olaf, "/keys", name="laptop", user="mara", permissions=[{"domain": "api"}])
    await administer(olaf, "/publishers/hexpm/acorn", issuer="github", claims={"repository": "o/a"})
    await administer(
        olaf, "/clients", name="app", redirect_uris=["https://a.example"], scopes=["api"]
    )
    await administer(olaf, "/sso/scim-token")
    await administer(olaf, "/users/mara/password")
    assert concerns(hub) == {}

    await operate(hub, suspension.suspend, "olaf")

    of_hub = [
        'key "laptop"',
        'publisher "o/a for hexpm/acorn"',
        'token "SCIM"',
        'OAuth client "app"',
    ]
    expected = {None: of_hub, "acme": ['key "deploy"']}
    events = {
        r.organization: r.params for r in rows(hub, AuditRecord) if r.action == "user.offboard"
    }
    assert {name: params["remaining"] for name, params in events.items()} == expected
    assert events[None]["canceled_password_links"] == 1
    assert rows(hub, Link) == []
    everything = {*of_hub, 'key "deploy"'}
    assert concerns(hub).keys() == everything
    with hub.hub.store.view() as view:
        listed = access_review.of_user(view, "olaf", hub.clock.now())["grants"]
    assert {f'{grant["kind"]} "{grant["name"]}"' for grant in listed} == everything
    mails = [row for row in rows(hub, Mail) if row.template == "member_keys_left"]
    assert [row.username for row in mails] == ["mara", "mara"]
    text = "".join(render_email(row.template, row.values, "https://hub").text for row in mails)
    assert all(label in text for label in everything)
    assert "https://hub/admin/users" in text


@pytest.mark.extended
async def test_the_scim_token_cannot_reactivate_its_creator(scim):
    hub, mara = scim.hub, await scim.hub.user("mara", admin=True, permissions=("admin",))
    user = await scim.add("olaf", "1")
    await operate(hub, users.set_admin, "olaf", True)
    olaf = await hub.key("olaf", "admin")
    scim.token = (await administer(olaf, "/sso/scim-token"))["token"]

    async def set_active(active):
        return await scim.change(f"/Users/{user}", {"op": "replace", "value": {"active": active}})

    await set_active(False)
    refused = await set_active(True)
    assert (refused.status, b"hexhub user resume olaf" in refused.body) == (400, True)
    assert (await olaf.get("/api/admin/users")).status == 401
    assert [row.key for row in rows(hub, AuditRecord) if row.action == "user.suspend"] == ["scim"]
    scim.token = (await administer(mara, "/sso/scim-token"))["token"]
    assert (await set_active(True)).status == 204
    assert (await olaf.get("/api/admin/users")).status == 200


async def test_a_token_from_an_older_member_has_an_unknown_creator(scim):
    store = scim.hub.hub.store
    await store.transact(lambda tx: tx.put(Setting(name=settings.SCIM_TOKEN, value=b"other")))
    with store.view() as view:
        assert scim_token.current(view).created_by == ""
    assert concerns(scim.hub) == {'token "SCIM"': "still works, but its creator is unknown"}


async def demote_on_an_older_member(hub):
    def demote(tx):
        user = tx.get(User, "olaf")
        tx.put(User(username="olaf", created_at=user.created_at, updated_at=user.updated_at))

    await hub.hub.store.transact(demote)


async def demote_and_promote(hub):
    for admin in (False, True):
        await operate(hub, users.set_admin, "olaf", admin)


@pytest.mark.extended
@pytest.mark.parametrize(
    "change",
    [
        lambda hub: operate(hub, users.disable, "olaf"),
        demote_and_promote,
        demote_on_an_older_member,
        lambda hub: operate(hub, users.set_password, "mara", "hash"),
        lambda hub: operate(hub, sessions.sign_out, "mara"),
    ],
)
async def test_a_password_link_is_canceled(hub, change):
    await hub.user("mara", admin=True)
    olaf = await hub.user("olaf", admin=True, permissions=("admin",))
    path = (await administer(olaf, "/users/mara/password"))["link"].removeprefix(hub.hub.url)
    assert (await hub.nobody.get(path)).status == 200
    await change(hub)
    assert (await hub.nobody.get(path)).status == 404


async def test_a_reset_link_ends_with_the_address_that_received_it(hub, mara):
    store, now = hub.hub.store, hub.hub.now()
    await store.transact(emails.add, OPERATOR, "mara", "new@example.org", now, verified=True)
    await hub.nobody.post("/api/users/mara/reset")
    assert [link.purpose for link in rows(hub, Link)] == ["password"]
    await operate(hub, emails.choose_primary, "mara", "new@example.org")
    assert rows(hub, Link) == []


def add_key(tx, number, owner, now, **fields):
    fields = {"lookup": f"{number:032}", "name": f"key{number}", "made_by": "user:olaf"} | fields
    tx.put(Key(verifier="", owner=owner, permissions=(), created_at=now, updated_at=now, **fields))


async def test_offboarding_reads_only_the_keys_that_the_user_granted(hub, mara):
    await hub.user("olaf")
    await hub.organization("acme", mara, olaf="admin")
    store, now = hub.hub.store, hub.hub.now()
    await store.transact(add_key, 0, "org:acme", now)
    await store.transact(add_key, 1, "org:acme", now, provenance=Provenance(kind="ci"))
    await store.transact(add_key, 2, "org:acme", now, revoke_at=now)
    await store.transact(add_key, 3, "org:acme", now, made_by="user:mara")

    def offboard(tx, organization):
        report = offboarding.offboard(tx, OPERATOR, "olaf", now, organization)
        ranges = [each for each in tx.commit().ranges if each.start.startswith(b"keys")]
        return report.key_names, [(each.start, each.rows) for each in ranges]

    for organization in (None, "acme"):
        expected = (["key0"], [(b"keys.grant\0user:olaf\0", 1)])
        assert await store.transact(offboard, organization) == expected
