"""Random SCIM requests, sign-ins, provider changes, roles and hub.yaml applies, against a model."""

import os
from contextlib import AsyncExitStack
from dataclasses import dataclass, field, replace
from random import Random

import pytest

from hexhub.domain.accounts import organizations
from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.sso import group_roles, providers
from hexhub.schema import Mail, User
from hexhub.services.sso import sso_group_roles, sso_rechecks
from tests.hexhub.browser import Browser
from tests.hexhub.packages import package
from tests.hexhub.sites.scim.directory import USER, running_directory
from tests.support.provider import providing

pytestmark = pytest.mark.extended

SEEDS = range(int(os.environ.get("DIRECTORY_MODEL_SEEDS", "4")))
STEPS = 80
REQUIRED = "staff"
GROUPS = (REQUIRED, "developers", "operators")
ROLES = {"developers": ("acme", "write"), "operators": ("", "admin")}
SETTINGS = {
    "hexhub_oidc_required_group": REQUIRED,
    "hexhub_oidc_recheck": "1m",
    "rate_limits": "false",
}


@dataclass
class Person:
    """What the directory and the provider have told the hub about one user."""

    name: str
    mailbox: str
    """The user's real address. `known_mailbox` is the last one that the hub was told."""
    known_mailbox: str | None = None
    scim_id: str | None = None
    key: object = None
    is_linked: bool = False
    is_deprovisioned: bool = False
    is_excluded: bool = False
    has_lapsed: bool = False
    listed: set = field(default_factory=set)
    claimed: set = field(default_factory=set)
    withdrawn: set = field(default_factory=set)
    linked_url: str | None = None
    signed_in_url: str | None = None
    must_link: bool = False
    """Whether only a replaced provider knows the account. The next two fields are from it."""
    earlier_groups: set = field(default_factory=set)
    earlier_scim_id: str | None = None
    manual_role: str | None = None
    entry: str | None = None
    """The name or address by which hub.yaml lists the user."""
    is_bound: bool = False

    @property
    def groups(self):
        return self.listed | self.claimed | self.earlier_groups

    @property
    def is_suspended(self):
        return self.is_deprovisioned or self.is_excluded

    def report_mailbox(self):
        """The hub learns the user's address, and grants a role that is waiting for it."""
        self.known_mailbox = self.mailbox
        if not self.is_bound and self.entry in (self.name, self.mailbox):
            self.is_bound, self.manual_role = True, "read"

    def withdraw(self, groups):
        self.listed, self.claimed = self.listed - groups, self.claimed - groups
        self.withdrawn |= groups

    def claim(self, groups):
        """Apply a token's groups, and return whether the user is admitted."""
        was_member, self.claimed = REQUIRED in self.groups, groups - self.withdrawn
        if REQUIRED not in self.groups:
            self.has_lapsed, self.is_excluded = True, self.is_excluded or was_member
        return REQUIRED in self.groups


class Scenario:
    def __init__(self, scim, spare, random, admin, stack):
        self.admin, self.stack, self.prefix, self.was_replaced = admin, stack, "", False
        self.scim, self.spare, self.random, self.hub = scim, spare, random, scim.hub
        self.store, self.sso = scim.hub.hub.store, scim.hub.hub.auth.sso
        self.people = [Person(name, f"{name}@acme.example") for name in ("ada", "ben", "cleo")]
        self.mapped, self.group_ids = set(), {}

    def subject(self, who):
        return self.prefix + who.name

    async def administer(self, method, path, **body):
        response = await self.admin.request(method, f"/api/admin{path}", json=body)
        assert response.status < 300, response.body
        return response.value

    def some_groups(self):
        return {
            each for each in GROUPS if self.random.random() < (0.8 if each == REQUIRED else 0.5)
        }

    async def provision(self, who):
        if who.scim_id is None and not who.must_link:
            await self.delete_earlier_user(who)
            who.scim_id = await self.scim.add(
                who.name, self.subject(who), emails=[{"value": who.mailbox}]
            )
            who.is_deprovisioned = False
            who.report_mailbox()

    async def delete_earlier_user(self, who):
        if who.earlier_scim_id:
            assert (
                await self.scim.send_request("DELETE", f"/Users/{who.earlier_scim_id}")
            ).status == 204
            who.earlier_scim_id = None

    async def set_active(self, who):
        if who.scim_id:
            who.is_deprovisioned = self.random.random() < 0.4
            await self.patch(f"/Users/{who.scim_id}", value={"active": not who.is_deprovisioned})

    async def delete(self, who):
        if who.scim_id:
            assert (await self.scim.send_request("DELETE", f"/Users/{who.scim_id}")).status == 204
            who.withdraw(who.listed)
            who.scim_id, who.is_deprovisioned, who.claimed = None, True, set()

    async def change_mailbox(self, who):
        who.mailbox = f"{who.name}{self.random.randrange(10**6)}@acme.example"
        if who.scim_id:  # without `externalId` and `active`, which must remain
            value = {"schemas": [USER], "userName": who.name, "emails": [{"value": who.mailbox}]}
            assert (
                await self.scim.send_request("PUT", f"/Users/{who.scim_id}", value)
            ).status == 200
            who.report_mailbox()

    async def join_group(self, who):
        if who.scim_id:
            group, members = self.random.choice(GROUPS), [{"value": who.scim_id}, {"value": "gone"}]
            await self.patch(f"/Groups/{self.group_ids[group]}", "add", "members", value=members)
            who.listed.add(group)
            who.withdrawn.discard(group)

    async def leave_group(self, who):
        if who.listed:
            group, path = (
                self.random.choice(sorted(who.listed)),
                f'members[value eq "{who.scim_id}"]',
            )
            await self.patch(f"/Groups/{self.group_ids[group]}", "remove", path)
            who.withdraw({group})
            if group == REQUIRED:
                who.is_excluded, who.has_lapsed = True, who.is_linked

    async def sign_in(self, who):
        if who.must_link:
            return await self.link(who)
        groups = self.some_groups()
        claims = {"groups": sorted(groups), "email": who.mailbox, "email_verified": True}
        browser, page = await self.scim.sign_in(who.name, self.subject(who), **claims)
        is_admitted = REQUIRED in (groups - who.withdrawn) | who.listed
        assert (page.status != 403) == (is_admitted and not who.is_deprovisioned), page.text
        if is_admitted:
            who.is_linked, who.is_excluded, who.has_lapsed = True, False, False
            who.signed_in_url = self.scim.acme.url
            who.linked_url = who.linked_url or who.signed_in_url
            who.report_mailbox()
        if who.is_linked and not (is_admitted and who.is_deprovisioned):
            who.claim(groups)
        return browser if page.status == 303 else None

    async def reauthenticate(self, who):
        """Like Dex, the provider revokes a user's refresh token when it issues another."""
        if browser := await self.sign_in(who):
            provider, claims = self.scim.acme, self.scim.acme.person
            provider.tokens[:] = [
                each for each in provider.tokens if provider.owners[each]["sub"] != claims["sub"]
            ]
            query = self.random.choice(("?again", "?trial"))
            _, page = await self.scim.sign_in(who.name, claims["sub"], browser, query, **claims)
            assert page.status in (200, 303), page.text

    async def link(self, who):
        """The new directory adopts the user's earlier SCIM user, deletes it, or ignores it."""
        if who.is_suspended:
            await self.administer("POST", f"/users/{who.name}/resume")
        subject, claims = self.subject(who), {"email": who.mailbox, "email_verified": True}
        if who.earlier_scim_id:
            path = f"/Users/{who.earlier_scim_id}"
            is_same = (await self.scim.send_request("GET", path)).value["externalId"] == subject
            if self.random.random() < 0.5:
                value = {"externalId": subject, "active": True, "emails": [{"value": who.mailbox}]}
                await self.patch(path, value=value)
                who.scim_id, who.earlier_scim_id = who.earlier_scim_id, None
            elif is_same:
                await self.delete_earlier_user(who)
        assert (await self.scim.link(who.name, subject, groups=[], **claims)).status == 403
        groups = self.some_groups() | {REQUIRED}
        page = await self.scim.link(who.name, subject, groups=sorted(groups), **claims)
        assert page.status == 303, page.text
        who.must_link = who.is_deprovisioned = who.is_excluded = who.has_lapsed = False
        who.linked_url = who.signed_in_url = self.scim.acme.url
        who.is_linked, who.earlier_groups, who.key = True, set(), None
        who.claimed = groups - who.withdrawn
        who.report_mailbox()

    async def recheck(self, _):
        provider = self.scim.acme
        provider.person = {"sub": "nobody"}
        for who in self.people:
            groups = self.some_groups()
            for owner in provider.owners.values():
                if owner["sub"] == self.subject(who):
                    owner |= {"groups": sorted(groups), "email": who.mailbox}
            if who.is_linked and not who.has_lapsed:
                who.claim(groups)
                who.report_mailbox()
        self.hub.clock.advance(120)
        await sso_rechecks.run_once(
            self.store, self.sso, self.hub.hub.keys.root, self.hub.hub.now()
        )

    async def reset_password(self, who):
        self.hub.clock.advance(3600 / 4)  # the limits on resets apply per hour
        with self.store.view() as view:
            before = set(map(repr, view.scan(Mail)))
        await Browser(self.hub).send("/password/reset", "/password/reset", username=who.name)
        with self.store.view() as view:
            sent = [each for each in view.scan(Mail) if repr(each) not in before]
        is_allowed = REQUIRED in who.groups and not (who.is_suspended or who.has_lapsed)
        assert [each.to for each in sent] == [who.known_mailbox] * is_allowed

    async def toggle_mapping(self, _):
        group, now = self.random.choice(sorted(ROLES)), self.hub.hub.now()
        if group in self.mapped:
            rows = await self.store.transact(group_roles.remove, OPERATOR, group, None, now)
            await sso_group_roles.apply_removal(self.store, rows, now)
        else:
            await self.store.transact(group_roles.put, OPERATOR, group, *ROLES[group], now)
            await sso_group_roles.apply_to_all(self.store, now)
        self.mapped ^= {group}

    async def move_provider(self, who):
        """Until the command, a request for a known user fails and changes nothing."""
        old, new = self.scim.acme, self.spare
        new.tokens, new.owners, new.now = old.tokens, old.owners, old.now
        self.scim.acme, self.spare = new, old
        self.sso.settings = replace(self.sso.settings, issuer=new.url)
        with self.store.view() as view:
            is_undecided = old.url in providers.undecided(view, new.url)
        if is_undecided and who.scim_id:
            assert (await self.scim.send_request("DELETE", f"/Users/{who.scim_id}")).status == 503
        if is_undecided and who.known_mailbox and not who.must_link:
            assert (await self.scim.sign_in(who.name, self.subject(who), groups=GROUPS))[
                1
            ].status == 503
        now = self.hub.hub.now()
        await self.store.transact(providers.move, OPERATOR, new.url, None, now, same=True)

    async def replace_provider(self, _):
        """The new provider may use the same subjects, and the rows may be those of 0.5.0."""
        if not self.was_replaced and self.random.random() < 0.5:
            await self.scim.drop_new_fields()
        new, self.spare = [await self.stack.enter_async_context(providing()) for _ in range(2)]
        new.now, self.scim.acme, self.was_replaced = self.hub.clock.now, new, True
        self.prefix += self.random.choice(("", "new-"))
        self.sso.settings = replace(self.sso.settings, issuer=new.url)
        moved = await self.administer("POST", "/sso/move", new_provider=True)
        dependent = [who.name for who in self.people if "operators" in who.groups & self.mapped]
        assert moved["administrators"] == dependent
        for who in self.people:
            if who.is_linked or who.scim_id:
                who.withdrawn = set()
            who.earlier_groups, who.listed, who.claimed = who.groups, set(), set()
            who.earlier_scim_id, who.scim_id = who.scim_id or who.earlier_scim_id, None
            who.must_link, who.is_linked = who.known_mailbox is not None, False

    async def prune_providers(self, _):
        preview, affected = await self.administer("POST", "/sso/prune", dry_run=True), []
        assert (await self.administer("POST", "/sso/prune"))["users"] == preview["users"]
        for who in self.people:
            has_moved = who.is_linked and self.scim.acme.url not in (
                who.linked_url,
                who.signed_in_url,
            )
            if has_moved and not (who.scim_id or who.is_suspended):
                who.is_excluded = who.has_lapsed = True
                affected.append(who.name)
            elif who.earlier_groups:
                who.earlier_groups = set()
                affected.append(who.name)
        assert [each["username"] for each in preview["users"]] == affected

    async def toggle_manual_role(self, who):
        if who.manual_role:
            await self.administer("DELETE", f"/orgs/acme/members/{who.name}")
            who.manual_role = None
        elif who.known_mailbox:
            who.manual_role = self.random.choice(("read", "admin"))
            await self.administer("POST", "/orgs/acme/members", name=who.name, role=who.manual_role)

    async def edit_hub_yaml(self, who):
        """Add or delete one entry. The others keep the address with which they were added."""
        if who.entry:
            who.manual_role = None if who.is_bound else who.manual_role
            who.entry, who.is_bound = None, False
        else:
            by_name = who.is_suspended or self.random.random() < 0.2
            who.entry = who.name if by_name else who.known_mailbox or who.mailbox
            who.is_bound = who.known_mailbox is not None
        members = {"mara": "admin"} | {each.entry: "read" for each in self.people if each.entry}
        files = [{"organizations": {"acme": {"members": members}}}]
        await self.administer("PUT", "/setup", files=files, prune=True)
        assert await self.administer("PUT", "/setup", files=files, prune=True) == []
        for each in self.people:
            each.manual_role = "read" if each.is_bound else each.manual_role

    async def patch(self, url, op="replace", path=None, **more):
        response = await self.scim.change(
            url, {"op": op, **({"path": path} if path else {}), **more}
        )
        assert response.status in (200, 204), response.body

    async def check(self, who):
        with self.store.view() as view:
            user, role = view.get(User, who.name), organizations.role_of(view, "acme", who.name)
        assert (user is not None) == (who.known_mailbox is not None)
        if user is None:
            return
        roles = who.groups & self.mapped
        assert (user.disabled, user.admin) == (who.is_suspended, "operators" in roles)
        by_group = "developers" in roles and who.manual_role != "admin"
        assert role == ("write" if by_group else who.manual_role)
        if not who.is_suspended:
            assert user.verified_addresses == (who.known_mailbox,)
            who.key = who.key or await self.hub.key(who.name, "repositories")
        if who.key:
            status = (await who.key.get("/repos/acme/tarballs/core-1.0.0.tar")).status
            assert (status == 200) == (role is not None and not who.is_suspended)


WEIGHTS = {
    Scenario.provision: 4,
    Scenario.set_active: 2,
    Scenario.delete: 1,
    Scenario.change_mailbox: 2,
    Scenario.join_group: 4,
    Scenario.leave_group: 2,
    Scenario.sign_in: 4,
    Scenario.recheck: 2,
    Scenario.reset_password: 3,
    Scenario.toggle_mapping: 2,
    Scenario.move_provider: 1,
    Scenario.replace_provider: 1,
    Scenario.prune_providers: 1,
    Scenario.reauthenticate: 2,
    Scenario.toggle_manual_role: 1,
    Scenario.edit_hub_yaml: 3,
}


@pytest.mark.parametrize("seed", SEEDS)
async def test_access_follows_the_directory(tmp_path, seed):
    async with (
        running_directory(tmp_path, **SETTINGS) as scim,
        providing() as spare,
        AsyncExitStack() as stack,
    ):
        await scim.forget_first_release()
        random = Random(seed)
        mara = await scim.hub.user("mara", admin=True, permissions=("api", "admin"))
        scenario = Scenario(scim, spare, random, mara, stack)
        await scim.hub.organization("acme", mara)
        await mara.publish(package("core"), repository="acme")
        scenario.group_ids = {name: await scim.group(name) for name in GROUPS}
        for step in random.choices(list(WEIGHTS), list(WEIGHTS.values()), k=STEPS):
            who = random.choice(scenario.people)
            print(step.__name__, who)
            await step(scenario, who)
            for each in scenario.people:
                await scenario.check(each)
