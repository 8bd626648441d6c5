"""Offboarding, access reviews, and revocations that a handler cannot forget."""

from __future__ import annotations

import json
import shlex

import msgspec
import pytest

from cluster import Transaction
from hexhub.domain.accounts import organizations, pending_members, sessions, suspension, users
from hexhub.domain.auth import keys
from hexhub.domain.catalog import publishing_rules
from hexhub.domain.core import audit, scim_token
from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.lifecycle import accounts
from hexhub.domain.operations import announcements, networks
from hexhub.domain.sso import group_roles
from hexhub.schema import (
    AcceptedAdvisory,
    AuditRecord,
    Delivery,
    Hook,
    Identity,
    Invitation,
    Mail,
    StagedRelease,
)
from hexhub.services.mail.text import render_email
from tests.hexhub.browser import Browser
from tests.hexhub.cli.commands import operated
from tests.hexhub.governed import private_and_public
from tests.hexhub.hubs import Person
from tests.hexhub.packages import package
from tests.hexhub.sites.api.example_secrets import WITH_SECRET
from tests.support.node import ROOT
from tests.support.packages import tarball

ORG = "/api/orgs/acme"
PASSWORD = "a good password"
INVITED = {"email": "home@example.net", "role": "admin"}


@pytest.fixture
async def node(tmp_path, core, transport):
    """A hub where vera, an administrator of acme, has created one grant of each kind."""
    async with operated(
        tmp_path, transport, hexhub_hook_hosts="127.0.0.1", secret_scan="warn"
    ) as node:
        hub = node.hub
        node.mara = await hub.user("mara", admin=True, password=PASSWORD)
        vera = await hub.user("vera")
        await hub.organization("acme", node.mara, vera="admin")
        await core.create(node.mara, "0.0.1")
        requests = {
            f"{ORG}/keys": {"name": "<b>ci", "permissions": [{"domain": "organization"}]},
            f"{ORG}/invitations": INVITED,
            f"{ORG}/hooks": {"url": f"{hub.url}/receiver", "events": ["release.retire"]},
            f"{core.api}/publishers": {
                "issuer": "github",
                "claims": {"repository": "vera/core"},
            },
        }
        key, *others = [(await vera.post(path, body)).value for path, body in requests.items()]
        assert [each.get("created_by") for each in others] == ["user:vera"] * 3, others
        node.key, node.link = Person(hub, None, key["secret"]), others[0]["link"]
        yield node
        assert not hub.undocumented()


async def operate(node, change, *arguments):
    hub = node.hub.hub
    return await hub.store.transact(change, OPERATOR, *arguments, hub.now())


def rows(node, table):
    with node.hub.hub.store.view() as view:
        return list(view.scan(table))


async def link_works(node, link):
    return (await Browser(node.hub).get(link.removeprefix(node.hub.hub.url))).status == 200


async def review(node, about="grants"):
    findings = json.loads((await node("doctor", "--json")).out)["findings"]
    return [each for each in findings if each["check"] == about]


@pytest.mark.extended
@pytest.mark.parametrize(
    "departure",
    [
        (organizations.remove_member, "acme", "vera"),
        (suspension.suspend, "vera"),
        (users.disable, "vera"),
        (accounts.delete, "vera"),
    ],
    ids=lambda departure: departure[0].__name__,
)
@private_and_public
async def test_every_departure_offboards(node, departure, core):
    await node.key.post(f"{ORG}/invitations", INVITED | {"email": "by-key@example.net"})
    await node.mara.post(f"{ORG}/invitations", INVITED | {"email": "kept@example.net"})
    await operate(node, publishing_rules.change, "acme", "", {"approvals": 1})
    await node.mara.publish(package("core"), repository=core.repository)
    approved = msgspec.structs.replace(*rows(node, StagedRelease), approvals=("vera",), needed=2)
    await node.hub.hub.store.transact(lambda tx: tx.put(approved))

    await operate(node, *departure)

    assert [row.address for row in rows(node, Invitation)] == ["kept@example.net"]
    assert rows(node, StagedRelease)[0].approvals == ()
    (mail,) = [row for row in rows(node, Mail) if row.template == "member_keys_left"]
    assert mail.to == "mara@example.org"
    report = json.loads((await node("user", "access", "vera", "--json")).out)
    assert [grant["kind"] for grant in report["grants"]] == ["key", "publisher", "webhook"]
    assert all(grant["name"] in mail.values["name"] for grant in report["grants"])
    assert (await node.key.get(f"{ORG}/members")).status == 200


async def test_an_invitation_needs_its_senders_current_authority(node):
    assert await link_works(node, node.link)
    await operate(node, organizations.set_role, "acme", "vera", "write")
    assert not await link_works(node, node.link)
    link = (await node.key.post(f"{ORG}/invitations", INVITED)).value["link"]
    assert await link_works(node, link)
    await operate(node, keys.revoke, "org:acme", "<b>ci")
    assert not await link_works(node, link)
    assert (await node.mara.get(f"{ORG}/invitations")).value == []


@pytest.mark.extended
@private_and_public
async def test_doctor_lists_remaining_grants_until_the_printed_commands_are_run(node):
    assert await review(node) == []
    removed = await node("org", "member", "remove", "acme", "vera")
    assert "Canceled invitations: home@example.net" in removed.out
    await node.key.post(f"{ORG}/invitations", INVITED)
    findings = await review(node)
    assert len(findings) == 4
    for finding in reversed(findings):
        assert "vera is no longer a member" in finding["message"]
        command = finding["fix"].partition(": hexhub ")[2]
        assert command in removed.err or "invitation" in command
        words = shlex.split(command)
        confirm = ["--yes"] if "--yes" in (await node(*words, "--help")).out else []
        done = await node(*words, *confirm)
        assert done.code == 0, done
    assert await review(node) == []


async def test_the_command_and_the_page_list_a_users_access(node):
    await node.mara.publish(package("acorn"))
    await node.mara.put("/api/packages/acorn/owners/acme", {"transfer": True})
    browser = Browser(node.hub)
    await browser.sign_in("mara", PASSWORD)
    page = (await browser.open("/admin/users/vera/access")).text
    printed = (await node("user", "access", "vera")).out
    for expected in ("hexpm/acorn", "repositories", "vera/core", "home@example.net as admin"):
        assert expected in page
        assert expected in printed
    assert "<b>ci" not in page
    assert "browser" in (await node("user", "access", "mara")).out
    assert (await node("user", "access", "unknown")).code == 3
    assert (await browser.open("/admin/users/unknown/access")).status == 404


async def test_a_plain_transaction_waits_exactly_when_it_changes_access(node):
    store, waits = node.hub.hub.store, []
    store.on_revoked = waits.append
    for expected, *change in (
        (1, organizations.set_role, "acme", "vera", "read"),
        (1, organizations.set_role, "acme", "vera", "read"),
        (1, organizations.set_role, "acme", "vera", "write"),
        (1, users.set_admin, "vera", True),
        (1, users.set_admin, "vera", False),
        (1, keys.grant, "org:acme", "<b>ci", {"domain": "api"}),
        (0, announcements.put, "Maintenance at noon", "warn"),
        (0, users.enable, "vera"),
        (1, keys.withdraw, "org:acme", "<b>ci", {"domain": "api"}),
        (1, keys.revoke, "org:acme", "<b>ci"),
        (1, organizations.remove_member, "acme", "vera"),
        # A repeated revocation writes nothing, but the first may be unconfirmed.
        *2 * [(1, users.set_admin, "vera", False)],
        *2 * [(1, keys.revoke_all, "org:acme")],
        *2 * [(1, sessions.sign_out, "vera")],
        *2 * [(1, users.disable, "vera")],
        *2 * [(1, scim_token.replace, None)],
        *2 * [(1, networks.put, "192.0.2.0/24", networks.BLOCKED, "")],
    ):
        await operate(node, *change)
        assert len(waits) == expected, change
        waits.clear()
    for run in (store.transact, store.transact_in_thread, store.revoke):
        await run(lambda tx: tx.mark_revocation())
    assert len(waits) == 3


async def test_a_lapsed_identity_and_a_withdrawn_acceptance_are_revocations(hub):
    store, waits, now = hub.hub.store, [], hub.hub.now()
    store.on_revoked = waits.append
    identity = Identity(
        id="1",
        issuer="https://sso.example.org",
        subject="1",
        username="vera",
        created_at=now,
        signed_in_at=now,
    )
    acceptance = AcceptedAdvisory(
        organization="acme",
        project="",
        advisory="CVE-1",
        reason="unused",
        expires_on="2030-01-02",
        accepted_by="vera",
        accepted_at=now,
    )
    for row, change in ((identity, {"lapsed_at": now}), (acceptance, {"expires_on": "2030-01-01"})):
        waits.clear()
        for expected, write, value in (
            (0, Transaction.put, row),
            (0, Transaction.put, row),
            (1, Transaction.put, msgspec.structs.replace(row, **change)),
            (2, Transaction.delete, row),
        ):
            await store.transact(write, value)
            assert len(waits) == expected, (write, value)


def test_handlers_do_not_decide_what_is_a_revocation():
    source = ROOT / "hexhub"
    callers = [path for path in source.rglob("*.py") if "store.revoke" in path.read_text()]
    assert callers == [source / "sites/scim/tables.py"], "see domain/auth/revocations.py"


async def test_webhook_events_of_one_transaction_keep_their_order(node):
    (hook,) = rows(node, Hook)

    def queued(tx, origin, now):
        tx.put(msgspec.structs.replace(hook, events=("*",)))
        origins = [origin] * 20
        written = [
            audit.record(tx, each, "notice.clear", {}, now, organization="acme") for each in origins
        ]
        return written, list(tx.find(Delivery, "due", "acme", hook.id))

    written, due = await operate(node, queued)
    assert [(row.by, row.n) for row in due] == [(row.by, row.n) for row in written]


@pytest.mark.extended
@pytest.mark.parametrize("source", ["file", "group"])
async def test_pruning_and_losing_a_group_offboard(node, tmp_path, source):
    hub, file = node.hub.hub, tmp_path / "hub.yaml"
    olaf = await node.hub.user("olaf")

    async def set_member(member):
        listed = ", olaf: admin" if member and source == "file" else ""
        members = f"{{mara: admin, vera: admin{listed}}}"
        file.write_text(
            f"groups: {{leads: ['acme:admin']}}\norganizations:\n  acme:\n    members: {members}\n"
        )
        applied = await node("apply", "-f", str(file), "--prune")
        assert applied.code == 0, applied
        groups = ["leads"] if member and source == "group" else []
        await hub.store.transact(group_roles.apply, "olaf", groups, "scim", hub.now())

    await set_member(True)
    sent = await olaf.post(f"{ORG}/invitations", INVITED | {"email": "olaf@example.net"})
    assert sent.status == 201
    await set_member(False)
    assert [row.address for row in rows(node, Invitation)] == [INVITED["email"]]


async def test_a_removal_that_leaves_access_is_not_confirmed(node):
    hub = node.hub
    await operate(node, group_roles.put, "staff", "acme", "read")
    await operate(node, group_roles.put, "staff", "", "admin")
    await hub.hub.store.transact(
        group_roles.apply, "vera", ["staff"], group_roles.OIDC, hub.hub.now()
    )
    browser = Browser(hub)
    await browser.sign_in("mara", PASSWORD)
    page = await browser.get("/admin/users")
    form = {"csrf": page.form("/admin/users/new").fields["csrf"], "who": "vera", "role": ""}

    await operate(node, users.set_admin, "vera", True)
    output = await node("user", "admin", "vera", "--remove")
    assert (output.code, "still an administrator" in output.out) == (5, True)
    await operate(node, users.set_admin, "vera", True)
    assert "still an administrator" in (await browser.post("/admin/users/vera/demote", form)).text
    assert "from a group" in (await browser.post("/admin/users/vera/demote", form)).text

    output = await node("org", "member", "remove", "acme", "vera")
    assert (output.code, "still a member" in output.out) == (5, True)
    for path in ("/orgs/acme/members/vera", "/admin/organizations/acme/members"):
        await operate(node, organizations.add_member, "acme", "vera", "write")
        assert "still a member" in (await browser.post(path, form)).text
    await operate(node, organizations.add_member, "acme", "vera", "write")
    response = await node.mara.delete(f"{ORG}/members/vera")
    assert (response.status, "still a member" in response.headers["x-hex-message"]) == (204, True)


async def test_a_demotion_that_a_group_overrides_is_not_confirmed(node):
    hub = node.hub.hub
    await operate(node, group_roles.put, "staff", "acme", "admin")
    await hub.store.transact(group_roles.apply, "vera", ["staff"], group_roles.OIDC, hub.now())
    browser = Browser(node.hub)
    await browser.sign_in("mara", PASSWORD)
    csrf = (await browser.get("/admin/users")).form("/admin/users/new").fields["csrf"]
    for path in ("/orgs/acme/members/vera", "/admin/organizations/acme/members"):
        page = await browser.post(path, {"csrf": csrf, "who": "vera", "role": "read"})
        assert "still has the admin role" in page.text
    output = await node("org", "member", "role", "acme", "vera", "read")
    assert (output.code, "still has the admin role" in output.out) == (5, True)
    response = await node.mara.post(f"{ORG}/members/vera", {"role": "read"})
    assert "still has the admin role" in response.headers["x-hex-message"]


@pytest.mark.extended
async def test_removing_a_non_member_reports_that_nothing_changed(node):
    await node.hub.user("olaf")
    await operate(node, pending_members.add_pending, "acme", "nina", "read")
    await node.hub.user("gone")
    assert (await node("user", "delete", "gone", "--yes")).code == 0
    for who, (code, reason) in {
        "verra": (5, "no user has that name"),
        "olaf": (0, "is not a member"),
        "Olaf": (0, "is not a member"),
        "gone": (0, "is not a member"),
        "hidden@example.org": (5, "Use the username"),
        "nina": (5, "is a pending member"),
    }.items():
        output = await node("org", "member", "remove", "acme", who)
        assert output.code == code, output
        assert "No member was removed" in output.out
        assert reason in output.out
    output = await node("org", "member", "remove", "acme", "verra", "--json")
    assert (output.code, json.loads(output.out)["may_have_access"]) == (5, True)


@pytest.mark.extended
@pytest.mark.parametrize("departure", ["group", "suspension"])
async def test_email_about_a_private_package_bypasses_a_departed_owner(node, departure):
    hub, core = node.hub.hub, "/api/repos/acme/packages/core"
    await node.hub.user("olaf")
    await operate(node, group_roles.put, "staff", "acme", "write")
    await hub.store.transact(group_roles.apply, "olaf", ["staff"], group_roles.OIDC, hub.now())
    await node.mara.publish(package("core"), repository="acme")
    assert (await node.mara.put(f"{core}/owners/olaf", {})).status == 204
    if departure == "group":
        await hub.store.transact(group_roles.apply, "olaf", [], group_roles.OIDC, hub.now())
    else:
        await operate(node, suspension.suspend, "olaf")
    before = rows(node, Mail)

    await node.mara.publish(tarball("core", "1.1.0", WITH_SECRET), repository="acme")
    await node.mara.put(f"{core}/owners/vera", {})

    sent = {(row.username, row.template) for row in rows(node, Mail) if row not in before}
    assert sent == {
        ("mara", "release_published"),
        ("mara", "secrets_found"),
        ("vera", "secrets_found"),
        ("vera", "owner_added"),
    }


@pytest.mark.extended
@private_and_public
@pytest.mark.parametrize("way", ["command", "api", "page", "admin page", "group"])
async def test_removing_a_member_ends_or_reports_their_ownership(node, core, way):
    hub, command = node.hub.hub, "hexhub package remove-owner hexpm/core olaf"
    olaf = await node.hub.user("olaf")
    await olaf.publish(package("birch"))
    if way == "group":
        await operate(node, group_roles.put, "staff", "acme", "write")
        await hub.store.transact(group_roles.apply, "olaf", ["staff"], "scim", hub.now())
    else:
        await operate(node, organizations.add_member, "acme", "olaf", "write")
    assert (await node.mara.put(f"{core.api}/owners/olaf", {})).status == 204
    assert await review(node, "packages") == []

    if way == "command":
        output = (await node("org", "member", "remove", "acme", "olaf")).err
    elif way == "api":
        output = (await node.mara.delete(f"{ORG}/members/olaf")).headers.get("x-hex-message", "")
    elif way == "group":
        await hub.store.transact(group_roles.apply, "olaf", [], "scim", hub.now())
        sent = [row for row in rows(node, Mail) if row.template == "member_keys_left"]
        output = "".join(render_email(row.template, row.values, hub.url).text for row in sent)
    else:
        browser = Browser(node.hub)
        await browser.sign_in("mara", PASSWORD)
        csrf = (await browser.get("/admin/users")).form("/admin/users/new").fields["csrf"]
        path = "/orgs/acme/members/olaf" if way == "page" else "/admin/organizations/acme/members"
        done = await browser.post(path, {"csrf": csrf, "who": "olaf", "role": ""})
        output = (await browser.get(done.location)).text

    assert (command in output) is core.is_public
    assert "birch" not in output
    if core.is_public:
        (event,) = [row for row in rows(node, AuditRecord) if row.action == "user.offboard"]
        assert (event.organization, event.params["remaining_ownerships"]) == (
            "acme",
            ["hexpm/core"],
        )
        assert command in (await node("user", "access", "olaf")).out
        (note,) = await review(node, "packages")
        assert (note["level"], command in note["fix"]) == ("note", True)
        assert (await core.publish(olaf, package("core", "1.1.0"))).status == 201
        assert (await node(*command.split()[1:])).code == 0
    assert (await core.publish(olaf, package("core", "1.2.0"))).status in (403, 404)
    assert await review(node, "packages") == []


@pytest.mark.extended
@private_and_public
async def test_doctor_lists_the_public_packages_that_inherit_rules(node, core):
    await operate(node, publishing_rules.change, "acme", "", {"approvals": 1})
    notes = [each["message"] for each in await review(node, "packages")]
    expected = "since 0.5.0, the publishing rules of acme (approvals) also apply to its public packages: hexpm/core"
    assert notes == ([expected] if core.is_public else [])
