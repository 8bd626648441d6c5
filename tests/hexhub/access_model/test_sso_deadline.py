"""One duration after the provider stops confirming a person, none of their credentials works.

The model knows only when the provider last confirmed each account. The directory sends arbitrary
requests, and people have several accounts. Each check is repeated, so that it reaches the cache.
"""

import re
from collections import Counter
from dataclasses import dataclass
from datetime import timedelta
from random import Random

import pytest

from hexhub.domain.accounts import organizations, users
from hexhub.domain.sso import requirement
from hexhub.services.sso import sso_rechecks
from tests.hexhub import grants
from tests.hexhub.browser import Browser
from tests.hexhub.packages import docs, package
from tests.hexhub.sites.api.ci_jobs import operate
from tests.hexhub.sites.scim.directory import PASSWORD, USER, running_directory

DURATION, MOMENT = timedelta(hours=8), timedelta(seconds=10)
TARBALL, DOCS = "/repos/acme/tarballs/core-1.0.0.tar", "/repos/acme/docs/core/1.0.0/index.html"
PATHS = (
    *(TARBALL, DOCS, "/repos/acme/packages/core", "/api/repos/acme/packages/core"),
    *("/git/acme/core/info/refs?service=git-upload-pack", "/setup/profile", "/metrics"),
)


class Account:
    """An administrator's account, with one credential of each kind."""

    def __init__(self, hub, name, deadline):
        self.hub, self.name, self.deadline = hub, name, deadline
        self.is_linked = False

    async def create(self):
        hub, name = self.hub, self.name
        await hub.user(name, password=PASSWORD, address=f"{name}@acme.example", admin=True)
        await operate(hub, organizations.add_member, "acme", name, "write")
        self.key = await hub.key(name, "api", "repositories", "admin")
        await self.renew()
        page = await self.browser.send("/follow/acme/core", "/follow/acme/core", kind="feed")
        self.feed = re.search(rf"{hub.hub.url}(\S+?\?key=\w+)", page.text)[1]

    async def renew(self):
        """Replace the short-lived credentials, so that only the requirement can stop them."""
        hub, self.browser = self.hub, Browser(self.hub)
        await self.browser.sign_in(self.name, PASSWORD)
        self.client = await grants.authorize_device(hub, self.name)
        self.exchanged = await grants.exchange(hub, self.key, "api repositories")
        page = await self.browser.get(DOCS)
        token = re.search(r"/~[\w.-]+", page.text if page.status == 200 else page.location)[0]
        self.docs = DOCS.replace("/index", f"{token}/index")

    async def try_everything(self):
        """Return whether each credential works on each interface."""
        hub, found = self.hub, {}
        exchange = {"grant_type": "client_credentials", "client_id": grants.MIX, "scope": "api"}
        found["exchange"] = await hub.nobody.post(
            "/api/oauth/token", exchange | {"client_secret": self.key.authorization}
        )
        found["refresh"] = await grants.refresh(hub, self.client["refresh_token"])
        if found["refresh"].status == 200:
            self.client = found["refresh"].value
        tokens = (grants.bearer(hub, self.name, each) for each in (self.client, self.exchanged))
        for kind, client in enumerate((self.key, *tokens)):
            for path in PATHS * 2:
                found[kind, path] = await client.get(path, Git_Protocol="version=2")
            found[kind, "mcp"] = await client.post(
                "/mcp", {"jsonrpc": "2.0", "id": 1, "method": "ping"}
            )
        found["admin"] = await self.key.get("/api/admin/users")
        found["netrc"] = await hub.basic("git", self.key.authorization).get(TARBALL)
        found["password"] = await hub.basic(self.name, PASSWORD).get("/api/users/me")
        for path in (self.feed, self.docs) * 2:
            found[path] = await hub.nobody.get(path)
        for path in ("/dashboard/keys", "/packages/acme/core", "/admin/users"):
            found[path] = await self.browser.get(path)
        return {name: each.status == 200 for name, each in found.items()}

    def is_suspended(self):
        with self.hub.hub.store.view() as view:
            return users.find(view, self.name).disabled


@dataclass
class Person:
    subject: str
    accounts: list
    is_employed: bool = True


class Company:
    def __init__(self, scim, seed, checks):
        self.scim, self.hub, self.random = scim, scim.hub, Random(seed)
        self.people, self.rows, self.checks = [], [], checks

    async def start(self):
        hub = self.hub
        hub.clock.stop()
        # On a whole second, the cache's timestamps equal the rounded datetimes.
        hub.clock.advance(1 - hub.clock.timestamp() % 1)
        await hub.organization("acme", root := await hub.user("root", admin=True))
        await root.publish(package("core"), repository="acme")
        await root.post("/api/repos/acme/packages/core/releases/1.0.0/docs", data=docs())
        await operate(hub, requirement.put, DURATION)
        for name in ("ana", "ben"):
            accounts = [Account(hub, name + end, hub.clock.now() + DURATION) for end in ("", "2")]
            for account in accounts:
                await account.create()
            self.people.append(Person(name, accounts))

    async def sign_in(self, person):
        account = person.accounts[0]
        if not person.is_employed or account.is_suspended():
            return
        browser = Browser(self.hub)
        await browser.sign_in(account.name, PASSWORD)
        _, page = await self.scim.sign_in(account.name, person.subject, browser)
        if page.status == 303 and not account.is_linked:
            page = await browser.send(page.location, "/login/sso/link")
        if page.status == 303:
            account.is_linked, account.deadline = True, self.hub.clock.now() + DURATION

    async def recheck(self, person):
        await self.wait(person)
        hub = self.hub.hub
        await sso_rechecks.run_once(hub.store, hub.auth.sso, hub.keys.root, hub.now())
        for each in self.people:
            if each.is_employed and each.accounts[0].is_linked:
                each.accounts[0].deadline = hub.now() + DURATION

    async def leave(self, person):
        person.is_employed, sso = False, self.scim.acme
        sso.tokens = [each for each in sso.tokens if sso.owners[each]["sub"] != person.subject]

    async def provision(self, person):
        login = self.random.choice(person.accounts).name
        claim = self.random.choice((person.subject, f"{login}?"))
        user = {"schemas": [USER], "userName": f"{login}@acme.example", "externalId": claim}
        created = await self.scim.send_request("POST", "/Users", user)
        if created.status == 201:
            self.rows.append(created.value["id"])

    async def reactivate(self, person):
        for row in self.rows:
            for active in (False, True):
                await self.scim.change(
                    f"/Users/{row}", {"op": "replace", "value": {"active": active}}
                )

    async def enable_again(self, person):
        for duration in (None, DURATION):
            await operate(self.hub, requirement.put, duration)

    async def wait(self, person, length=DURATION / 2):
        """Stop just before and at each deadline, while tokens and cached responses are fresh."""
        clock = self.hub.clock
        end = clock.now() + length
        deadlines = {each.deadline for one in self.people for each in one.accounts}
        for stop in sorted({end, *deadlines, *(each - MOMENT for each in deadlines)}):
            if clock.now() < stop <= end:
                clock.advance((stop - clock.now()).total_seconds())
                await self.check()

    async def check(self):
        accounts = [each for person in self.people for each in person.accounts]
        active = [each for each in accounts if self.hub.clock.now() < each.deadline]
        for account in sorted(accounts, key=active.count):  # a renewal could empty the cache
            if works := account in active:
                await account.renew()
            found = await account.try_everything()
            assert found == dict.fromkeys(found, works), account.name
            self.checks[works, account.is_linked] += 1


STEPS = (
    *(Company.sign_in, Company.sign_in, Company.recheck, Company.leave, Company.provision),
    *(Company.reactivate, Company.enable_again, Company.wait),
)


@pytest.mark.parametrize(
    ("serving_mode", "seeds"),
    [
        pytest.param("hot", 1, marks=pytest.mark.extended),
        pytest.param("hot", 8, marks=pytest.mark.release),
        pytest.param("readers", 1, marks=pytest.mark.release),
    ],
)
async def test_no_credential_outlasts_the_last_confirmation(tmp_path, serving_mode, seeds):
    checks, settings = Counter(), {"rate_limits": "false", "hexhub_metrics": "token"}
    for seed in range(seeds):
        async with running_directory(
            tmp_path / str(seed), serving_mode=serving_mode, **settings
        ) as scim:
            await (company := Company(scim, seed, checks)).start()
            for step in (Company.sign_in, *company.random.choices(STEPS, k=10)):
                person = company.random.choice(company.people)
                print(seed, step.__name__, person.subject)
                await step(company, person)
            await company.wait(None, DURATION)
    assert len(checks) == 4
