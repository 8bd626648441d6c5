"""People join, leave and return, while their logins, addresses and directory IDs change.

The model knows only who is employed, and whom hub.yaml's entries mean. A leaver has no working
credential, an employee is never locked out, and only the intended person has a listed role.
"""

from __future__ import annotations

import json
from collections import Counter
from dataclasses import dataclass
from itertools import count
from random import Random

import pytest

from hexhub.actions.accounts import sso_status
from hexhub.actions.hub_config import hub_config
from hexhub.domain.accounts import organizations
from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.lifecycle import accounts
from hexhub.domain.sso import identities
from hexhub.formats.configuration import hub_config_file
from tests.hexhub.hubs import Person as Client
from tests.hexhub.sites.api.ci_jobs import operate
from tests.hexhub.sites.scim.directory import running_directory


@dataclass(eq=False)
class Person:
    subject: str
    login: str
    external_id: str
    row: str | None = None
    account: str | None = None
    key: Client | None = None
    is_linked: bool = False
    is_employed: bool = True
    can_return: bool = True
    deleted_account: str | None = None


class Company:
    def __init__(self, scim, seed):
        self.scim, self.hub, self.random = scim, scim.hub, Random(seed)
        self.people, self.listed, self.numbers = [], set(), count()

    def name(self):
        return f"user{next(self.numbers)}"

    def pick(self, condition):
        return self.random.choice([each for each in self.people if condition(each)] or [None])

    async def patch(self, person, **value):
        changed = await self.scim.change(f"/Users/{person.row}", {"op": "replace", "value": value})
        assert changed.status < 300, changed.body

    async def provision(self, person):
        person.row = await self.scim.add(person.login, person.external_id)

    async def adopt(self, person, account):
        person.account = account
        person.key = await self.hub.key(account, "api")

    async def sign_in(self, person):
        browser, page = await self.scim.sign_in(person.login, person.subject, email_verified=True)
        assert page.status == 303, person
        if (form := page.location) == "/login/sso/account":
            assert (await browser.send(form, form, username=self.name())).status == 303, person
        with self.hub.hub.store.view() as view:
            issuer = self.hub.hub.auth.sso.settings.issuer
            account = identities.find(view, issuer, person.subject).username
        assert account not in [each.account for each in self.people if each is not person]
        assert person.account in (None, account)
        person.is_linked = True
        if person.account is None:
            await self.adopt(person, account)

    async def apply(self):
        members = {"root": "admin"} | dict.fromkeys(self.listed, "write")
        text = json.dumps({"organizations": {"acme": {"members": members}}})
        files = [hub_config_file.read(text, secrets=True)]
        await hub_config.apply(self.hub.hub, OPERATOR, files, self.hub.hub.now(), prune=True)

    async def hire(self):
        kind, subject = self.random.choice(("password", "sso", "scim")), self.name()
        is_wrong = kind != "scim" and self.random.random() < 0.5
        self.people.append(person := Person(subject, self.name(), subject + "?" * is_wrong))
        self.listed.add(person.login)
        await self.apply()
        if kind == "password":
            await self.hub.user(person.login, address=f"{person.login}@acme.example")
            await self.adopt(person, person.login)
        elif kind == "sso":
            await self.sign_in(person)
        await self.provision(person)
        if kind == "scim":
            await self.sign_in(person)
        return person

    async def rename(self):
        if person := self.pick(lambda each: each.row):
            person.login = self.name()
            address = f"{person.login}@acme.example"
            emails = self.random.choice(([], [{"primary": True, "value": address}]))
            await self.patch(person, userName=address, emails=emails)
        return person

    async def correct_external_id(self):
        person = self.pick(
            lambda p: p.row and "?" in p.external_id and (p.is_employed or p.is_linked)
        )
        if person and person.account:
            self.hub.clock.advance(8 * 86_400)  # otherwise, it could follow a reused login
            person.external_id = person.subject
            await self.patch(person, externalId=person.subject)
        return person

    async def leave(self):
        if person := self.pick(lambda each: each.row):
            person.is_employed = False
            if self.random.random() < 0.7:
                await self.patch(person, active=False)
            else:
                await self.scim.send_request("DELETE", f"/Users/{person.row}")
                person.row = None
        return person

    async def rehire(self):
        if person := self.pick(lambda each: each.can_return and not each.is_employed):
            person.is_employed = True
            if person.account is None:
                person.external_id = person.subject
            if person.row:
                await self.patch(person, active=True, externalId=person.external_id)
            else:
                await self.provision(person)
            if person.account is None:
                await operate(self.hub, accounts.resume, person.deleted_account)
            if person.is_linked or person.account is None:
                await self.sign_in(person)
        return person

    async def delete_account(self, person=None):
        if person := person or self.pick(lambda each: each.account and not each.is_employed):
            await operate(self.hub, accounts.delete, person.account)
            person.account, person.deleted_account = None, person.account
            await self.apply()
        return person

    async def reuse_login(self):
        """Okta gives the newcomer the leaver's SCIM user, in one request or two."""
        if leaver := self.pick(lambda each: each.can_return and not each.is_employed):
            person = Person(subject := self.name(), leaver.login, subject, leaver.row)
            leaver.row, leaver.can_return = None, False
            if person.row is None:
                await self.provision(person)
            else:
                if self.random.random() < 0.5:
                    await self.patch(person, active=True)
                await self.patch(person, active=True, externalId=subject)
            await self.check()
            if not leaver.is_linked or "?" in leaver.external_id:
                # The manual's steps to free an address that identifies a leaver.
                if leaver.account:
                    await self.delete_account(leaver)
                await operate(self.hub, accounts.resume, leaver.deleted_account)
                leaver.is_linked = False
            self.people.append(person)
            await self.sign_in(person)
        return leaver

    async def prune_entry(self):
        if self.listed:
            self.listed.remove(self.random.choice(sorted(self.listed)))
        await self.apply()
        return True

    async def check(self):
        for person in self.people:
            works = (await person.key.get("/api/packages")).status == 200
            assert works == person.is_employed, person
            with self.hub.hub.store.view() as view:
                role = person.account and organizations.role_of(view, "acme", person.account)
            assert bool(role) == (person.account in self.listed), person

    async def check_sign_ins(self):
        for person in (each for each in self.people if each.is_linked):
            if person.is_employed:
                await self.sign_in(person)
            else:
                assert (await self.scim.sign_in(person.login, person.subject))[1].status == 403
        employed = {f"{each.login}@acme.example" for each in self.people if each.is_employed}
        status = await sso_status.load(self.hub.hub)
        assert {each.name for each in status.unmatched_scim_users} <= employed
        assert status.address_conflicts == []


STEPS = (
    *(Company.hire, Company.rename, Company.correct_external_id, Company.leave, Company.leave),
    *(Company.rehire, Company.delete_account, Company.reuse_login, Company.prune_entry),
)


@pytest.mark.parametrize(
    "seeds",
    [pytest.param(4, marks=pytest.mark.extended), pytest.param(100, marks=pytest.mark.release)],
)
async def test_access_follows_the_person(tmp_path, seeds):
    done = Counter()
    for seed in range(seeds):
        async with running_directory(tmp_path / str(seed), rate_limits="false") as scim:
            await scim.hub.user("root", admin=True)
            company = Company(scim, seed)
            for step in (Company.hire, Company.hire, *company.random.choices(STEPS, k=30)):
                print(seed, step.__name__, result := await step(company))
                done[step] += bool(result)
                await company.check()
            await company.check_sign_ins()
    assert all(done[step] for step in STEPS)
