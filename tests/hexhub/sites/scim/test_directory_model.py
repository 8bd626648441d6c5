"""Random SCIM requests, sign-ins, resets, re-checks, mappings and moves, against a short model."""

import os
from dataclasses import dataclass, field, replace
from random import Random

import pytest

from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.sso import group_roles, providers
from hexhub.schema import Mail, User
from hexhub.tasks import sso_group_roles, sso_rechecks
from tests.hexhub.browser import Browser
from tests.hexhub.packages import package
from tests.hexhub.sites.scim.directory import USER, directing
from tests.support.provider import providing

SEEDS = range(int(os.environ.get("DIRECTORY_MODEL_SEEDS", "4")))
STEPS = 60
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

    @property
    def groups(self):
        return self.listed | self.claimed

    @property
    def is_suspended(self):
        return self.is_deprovisioned or self.is_excluded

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
    def __init__(self, scim, spare, random):
        self.scim, self.spare, self.random, self.hub = scim, spare, random, scim.hub
        self.store, self.sso = scim.hub.hub.store, scim.hub.hub.auth.sso
        self.people = [Person(name, f"{name}@acme.example") for name in ("ada", "ben", "cleo")]
        self.mapped, self.group_ids = set(), {}

    def some_groups(self):
        return {
            each for each in GROUPS if self.random.random() < (0.8 if each == REQUIRED else 0.5)
        }

    async def provision(self, who):
        if who.scim_id is None:
            who.scim_id = await self.scim.add(who.name, who.name, emails=[{"value": who.mailbox}])
            who.is_deprovisioned, who.known_mailbox = False, who.mailbox

    async def set_active(self, who):
        if who.scim_id:
            who.is_deprovisioned = self.random.random() < 0.4
            await self.patch(f"/Users/{who.scim_id}", value={"active": not who.is_deprovisioned})

    async def delete(self, who):
        if who.scim_id:
            assert (await self.scim.ask("DELETE", f"/Users/{who.scim_id}")).status == 204
            who.withdraw(who.listed)
            who.scim_id, who.is_deprovisioned, who.claimed = None, True, set()

    async def change_mailbox(self, who):
        who.mailbox = f"{who.name}{self.random.randrange(10**6)}@acme.example"
        if who.scim_id:  # without `externalId` and `active`, which must remain
            value = {"schemas": [USER], "userName": who.name, "emails": [{"value": who.mailbox}]}
            assert (await self.scim.ask("PUT", f"/Users/{who.scim_id}", value)).status == 200
            who.known_mailbox = who.mailbox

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
        groups = self.some_groups()
        claims = {"groups": sorted(groups), "email": who.mailbox, "email_verified": True}
        _, page = await self.scim.sign_in(who.name, who.name, **claims)
        is_admitted = REQUIRED in (groups - who.withdrawn) | who.listed
        assert (page.status != 403) == (is_admitted and not who.is_deprovisioned), page.text
        if is_admitted:
            who.is_linked, who.is_excluded, who.has_lapsed = True, False, False
            who.known_mailbox = who.mailbox
        if who.is_linked and not (is_admitted and who.is_deprovisioned):
            who.claim(groups)

    async def recheck(self, _):
        provider = self.scim.acme
        provider.person = {"sub": "nobody"}
        for who in self.people:
            groups = self.some_groups()
            for owner in provider.owners.values():
                if owner["sub"] == who.name:
                    owner |= {"groups": sorted(groups), "email": who.mailbox}
            if who.is_linked and not who.has_lapsed:
                who.claim(groups)
                who.known_mailbox = who.mailbox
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
            assert (await self.scim.ask("DELETE", f"/Users/{who.scim_id}")).status == 503
        if is_undecided and who.known_mailbox:
            assert (await self.scim.sign_in(who.name, who.name, groups=GROUPS))[1].status == 503
        now = self.hub.hub.now()
        await self.store.transact(providers.move, OPERATOR, new.url, None, now, same=True)

    async def patch(self, url, op="replace", path=None, **more):
        response = await self.scim.change(
            url, {"op": op, **({"path": path} if path else {}), **more}
        )
        assert response.status in (200, 204), response.body

    async def check(self, who):
        with self.store.view() as view:
            user = view.get(User, who.name)
        assert (user is not None) == (who.known_mailbox is not None)
        if user is None:
            return
        roles = who.groups & self.mapped
        assert (user.disabled, user.admin) == (who.is_suspended, "operators" in roles)
        if not who.is_suspended:
            assert user.verified_addresses == (who.known_mailbox,)
            who.key = who.key or await self.hub.key(who.name, "repositories")
        if who.key:
            status = (await who.key.get("/repos/acme/tarballs/core-1.0.0.tar")).status
            assert (status == 200) == ("developers" in roles and not who.is_suspended)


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
}


@pytest.mark.parametrize("seed", SEEDS)
async def test_access_follows_the_directory(tmp_path, seed):
    async with directing(tmp_path, **SETTINGS) as scim, providing() as spare:
        random = Random(seed)
        scenario, mara = Scenario(scim, spare, random), await scim.hub.user("mara", admin=True)
        await scim.hub.organization("acme", mara)
        await mara.publish(package("core"), repository="acme")
        scenario.group_ids = {name: await scim.group(name) for name in GROUPS}
        for step in random.choices(list(WEIGHTS), list(WEIGHTS.values()), k=STEPS):
            who = random.choice(scenario.people)
            print(step.__name__, who)
            await step(scenario, who)
            for each in scenario.people:
                await scenario.check(each)
