"""A lasting block ends only with a sign-in or an exemption, and a confirmed user can always return.

The model follows each account through time. Administrators loosen and tighten the requirement,
and the provider fails or is replaced. Each user has a key and a personal trusted publisher.
"""

import re
from collections import Counter
from contextlib import AsyncExitStack
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from random import Random

import pytest

from hexhub.domain.accounts import organizations
from hexhub.domain.trusted_publishing import issuers
from hexhub.services.sso import sso_blocks
from tests.hexhub.browser import Browser
from tests.hexhub.cli.automation.config_files import write_config
from tests.hexhub.cli.commands import operated
from tests.hexhub.hubs import Person
from tests.hexhub.packages import package
from tests.hexhub.sites.api.ci_jobs import PUBLISHERS, Job, operate
from tests.hexhub.sites.scim.directory import PASSWORD, Directory
from tests.support import provider
from tests.support.issuer import issuing

DAY, WAIT_MIN = timedelta(days=1), timedelta(days=14)
TARBALL = "/repos/acme/tarballs/core-1.0.0.tar"


@dataclass
class Account:
    name: str
    key: Person
    confirmed_at: datetime | None = None
    lasting_at: datetime | None = None
    is_exempt: bool = False


class Company:
    def __init__(self, node, stack, folder, seed, seen):
        self.node, self.hub, self.stack, self.folder = node, node.hub, stack, folder
        self.random, self.seen = Random(seed), seen
        self.accounts, self.days, self.is_down = [], 7, False

    async def start(self, sso):
        hub = self.hub
        hub.clock.stop()
        sso.now, self.directory = hub.clock.now, Directory(hub, sso)
        self.ci = Job(hub, await self.stack.enter_async_context(issuing()))
        await operate(hub, issuers.add, "ci", self.ci.issuer.url, "github")
        await hub.organization("acme", root := await hub.user("root"))
        await root.publish(package("core"), repository="acme")
        await self.add_publisher(root, PUBLISHERS, "acme/core")
        for name in ("ana", "ben", "cyd"):
            await hub.user(name, password=PASSWORD, address=f"{name}@acme.example")
            await operate(hub, organizations.add_member, "acme", name, "write")
            key = await hub.key(name, "api", "repositories")
            await key.publish(package(f"of_{name}"))
            await self.add_publisher(key, f"/api/packages/of_{name}/publishers", f"{name}/app")
            self.accounts.append(Account(name, key))
        await self.node("sso", "require", "7d")
        self.first_end = hub.clock.now() + 7 * DAY
        for account in self.accounts[:2]:
            await self.sign_in(account)
        hub.clock.advance(7 * DAY.total_seconds())

    async def add_publisher(self, owner, path, source):
        body = {"issuer": "ci", "claims": {"repository": source}, "repositories": ["acme"]}
        assert (await owner.post(path, body)).status == 201

    def is_lasting(self, account):
        return account.lasting_at is not None and account.lasting_at <= self.hub.clock.now()

    def is_blocked(self, account):
        if self.is_lasting(account):
            return True
        if account.is_exempt or not self.days:
            return False
        own = account.confirmed_at + self.days * DAY if account.confirmed_at else self.first_end
        return max(self.first_end, own) <= self.hub.clock.now()

    def blocked(self):
        return {each.name for each in self.accounts if self.is_blocked(each)}

    async def sign_in(self, account):
        """The user needs no administrator, even with a lasting block or a replaced link."""
        if self.is_down:
            return
        self.seen["return"] += self.is_lasting(account)
        await (browser := Browser(self.hub)).sign_in(account.name, PASSWORD)
        _, page = await self.directory.sign_in(account.name, account.name, browser)
        if page.location.startswith("/login/sso/link"):
            page = await browser.send(page.location, "/login/sso/link")
        assert page.status == 303
        now = self.hub.clock.now()
        account.confirmed_at, account.lasting_at = now, None
        for other in self.accounts:
            if self.is_blocked(other) and other.lasting_at is None:
                other.lasting_at = now + max(self.days * DAY, WAIT_MIN)

    async def toggle_outage(self, account):
        self.is_down = self.directory.acme.away = not self.is_down

    async def wait(self, account):
        self.hub.clock.advance(self.random.choice((3, 8, 15, 40)) * DAY.total_seconds())

    async def change_duration(self, account):
        before, self.days = self.blocked(), self.random.choice((0, 0, 7, 7, 20, 90))
        duration = f"{self.days}d" if self.days else "off"
        commands = [("sso", "require", duration)]
        if self.random.random() < 0.5:
            file = write_config(self.folder, f"sso: {{require: '{duration}'}}")
            commands = [("apply", "--dry-run", "-f", file), ("apply", "-f", file)]
        readmitted = before - self.blocked()
        for command in commands:
            result = await self.node(*command)
            listed = re.search(r"regain access[^:]*: ([^.]*)", result.out + result.err)
            assert set(listed[1].split(", ") if listed else ()) - {"root"} == readmitted
        self.seen["readmitted"] += len(readmitted)

    async def replace_provider(self, account):
        new, sso = await self.stack.enter_async_context(provider.providing()), self.hub.hub.auth.sso
        new.now, self.is_down = self.hub.clock.now, False
        sso.settings, self.directory.acme = replace(sso.settings, issuer=new.url), new
        assert (await self.node("sso", "move", "--new-provider")).code == 0
        self.seen["replaced"] += bool(self.days and len(self.blocked()) < len(self.accounts))

    async def toggle_exemption(self, account):
        await self.node("sso", "exempt", account.name, *["--remove"] * account.is_exempt)
        account.is_exempt, account.lasting_at = not account.is_exempt, None

    async def job_fetches(self, source):
        response = await self.ci.exchange(repository=source)
        if response.status != 200:
            return False
        return (await Person(self.hub, None, response.value["token"]).get(TARBALL)).status == 200

    async def check(self):
        await sso_blocks.record(self.hub.hub.store, self.hub.clock.now())
        assert await self.job_fetches("acme/core")
        for account in self.accounts:
            if not (is_blocked := self.is_blocked(account)):
                account.lasting_at = None
            assert (await account.key.get(TARBALL)).status == (403 if is_blocked else 200), account
            assert await self.job_fetches(f"{account.name}/app") != is_blocked, account
            self.seen["survived"] += is_blocked and not self.days
        self.hub.clock.advance(1)


STEPS = (
    *(Company.sign_in, Company.wait, Company.change_duration) * 3,
    *(Company.toggle_outage, Company.replace_provider, Company.toggle_exemption),
)


@pytest.mark.parametrize(
    "seeds",
    [pytest.param(3, marks=pytest.mark.extended), pytest.param(12, marks=pytest.mark.release)],
)
async def test_a_lasting_block_ends_only_with_a_sign_in_or_an_exemption(tmp_path, seeds):
    seen = Counter()
    for seed in range(seeds):
        (folder := tmp_path / str(seed)).mkdir()
        async with AsyncExitStack() as stack:
            sso = await stack.enter_async_context(provider.providing())
            settings = provider.settings(sso) | {"rate_limits": "false"}
            node = await stack.enter_async_context(operated(folder, **settings))
            await (company := Company(node, stack, folder, seed, seen)).start(sso)
            for step in company.random.choices(STEPS, k=40):
                account = company.random.choice(company.accounts)
                print(seed, step.__name__, account.name)
                await step(company, account)
                await company.check()
            assert not node.hub.faults
    assert all(seen[each] for each in ("return", "readmitted", "replaced", "survived")), seen
