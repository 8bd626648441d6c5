"""Seeded administrative events around trusted publishers, with and without jobs in between.

1. Running a job never changes a later result.
2. A stopped publisher restarts only if its own account regains access, or someone acts on that
   publisher by name.
3. A move into an organization drops each publisher that acts for a user outside it, whether that
   user, the operator or hub.yaml added it.
4. A pattern's job reaches exactly the packages and projects that its working publishers cover, whether it
   requests all permissions or one. A pattern covers one repository, and either packages or projects.
5. Only an organization's administrators add a pattern. It acts for the organization, never moves
   with a package, and admits no new owner of a source that the organization has pinned.

Each sequence runs in a transaction that is discarded, so all start from the same hub.
"""

from __future__ import annotations

import copy
from collections import Counter
from contextlib import suppress
from dataclasses import dataclass
from datetime import timedelta
from fnmatch import fnmatchcase
from itertools import count, product
from random import Random

import msgspec
import pytest
from msgspec.structs import replace

from hexhub import schema as s
from hexhub.actions.hub_config.webhook_cipher import WebhookCipher
from hexhub.domain.accounts import organizations, permissions, suspension
from hexhub.domain.accounts.publisher_authority import find_problems, owner_problem
from hexhub.domain.auth import job_keys, principals
from hexhub.domain.catalog import owners
from hexhub.domain.core.actors import Actor
from hexhub.domain.core.audit import OPERATOR, Origin
from hexhub.domain.hub_config import config_items, hub_config
from hexhub.domain.lifecycle import accounts, package_moves
from hexhub.domain.publishing import releases
from hexhub.domain.trusted_publishing import issuers, publishers, reassignment
from hexhub.domain.trusted_publishing.config_values import value_of
from hexhub.errors import Forbidden, Invalid, NotFound
from tests.hexhub.packages import package

USERS, ORGANIZATIONS = ("ann", "bob", "cyd", "root"), ("acme", "beta")
PUBLISH, STEPS = "publish", 24
PATTERNS = ("*", "c*", "core*", "fresh_*", "project:*", "project:c*")
TARGETS = tuple(
    product((s.PUBLIC, *ORGANIZATIONS), ("acorn", "birch", "cedar", "core", "fresh", "fresh_one"))
)
"""Each is tried as a package and as a project. `fresh_one` never exists."""
EVENTS = (
    *("suspend", "resume", "block", "sign_in", "add_owner", "remove_owner", "apply") * 3,
    *("transfer", "move", "export", "add", "remove", "join", "leave", "reassign") * 2,
    *("delete", "revoke", "edit", "prune", "first_release", "add_pattern", "add_pattern"),
)


@dataclass(frozen=True)
class Event:
    """What an event may restart."""

    text: str
    regains: str | None = None
    """The account that gained access."""
    named: frozenset = frozenset()
    """The source repositories of the publishers that someone acted on by name."""
    moved: tuple[str, str] | None = None
    outsiders: tuple[str, ...] = ()
    """How each working publisher was added that a move had to drop."""


@pytest.fixture(autouse=True)
def _unlimited_apply(monkeypatch):
    """The limit counts the whole transaction, which here has all earlier events and jobs."""
    monkeypatch.setattr(hub_config, "SIZE_MAX", 2**30)


class Discard(Exception):
    pass


class World:
    def __init__(self, tx, hub, seed):
        self.tx, self.hub, self.random = tx, hub.hub, Random(seed)
        self.now, self.serial = hub.hub.now(), count()
        self.sources, self.files, self.applied = [], [], set()
        self.release = next(tx.scan(s.Release))

    def step(self, name=None):
        self.now += timedelta(seconds=1)
        name = name or self.random.choice(EVENTS)
        written = self.tx.writes()
        try:
            return getattr(self, name)() or Event(name)
        except (Forbidden, Invalid, NotFound):
            assert self.tx.writes() == written, f"{name} wrote before it was refused"
            return Event("refused")

    def pick(self, table, **fields):
        rows = self.tx.scan(table)
        rows = [row for row in rows if all(getattr(row, k) == v for k, v in fields.items())]
        if not rows:
            raise NotFound
        return self.random.choice(rows)

    def user(self):
        return self.pick(s.User, username=self.random.choice(USERS))

    def origin(self):
        """The operator, or a hub administrator with `--hub`."""
        root = self.tx.get(s.User, "root")
        is_remote = self.random.random() < 0.4 and root and not root.disabled
        return Origin(Actor(user=root), operator=True) if is_remote else OPERATOR

    def do(self, change, *arguments, **options):
        return change(self.tx, OPERATOR, *arguments, now=self.now, **options)

    # Accounts

    def suspend(self):
        self.do(suspension.add, name := self.user().username, "administrator")
        return Event(f"suspend {name}")

    def resume(self):
        self.do(suspension.resume, name := self.pick(s.User, disabled=True).username)
        return Event(f"resume {name}", name)

    def block(self):
        name, lasting_at = self.user().username, self.random.choice([None, self.now])
        if self.tx.get(s.SsoBlock, name) is None:
            self.tx.put(s.SsoBlock(username=name, since=self.now, lasting_at=lasting_at))
        return Event(f"block {name}")

    def sign_in(self):
        self.tx.delete(marker := self.pick(s.SsoBlock))
        return Event(f"sign_in {marker.username}", marker.username)

    def delete(self):
        self.do(accounts.delete, name := self.user().username)
        return Event(f"delete {name}")

    def join(self):
        where, name = self.random.choice(ORGANIZATIONS), self.user().username
        is_member = self.tx.get(s.Membership, where, name)
        change = organizations.set_role if is_member else organizations.add_member
        self.do(change, where, name, self.random.choice(["read", "admin"]))
        return Event(f"join {where} {name}", name)

    def leave(self):
        row = self.pick(s.Membership, username=self.user().username)
        self.do(organizations.remove_member, row.organization, row.username)
        return Event(f"leave {row.organization} {row.username}")

    # Packages

    def add_owner(self):
        row, name = self.pick(s.Package), self.user().username
        owners_of = (each.acts_for for each in self.tx.scan(s.Publisher, row.repository, row.name))
        acting = [each.removeprefix("user:") for each in owners_of if each.startswith("user:")]
        name = self.random.choice([name, *acting[:1]])  # a former owner rarely returns by chance
        level = self.random.choice(["full", "full", "maintainer"])
        self.do(owners.put, row.repository, row.name, name, level, transfer=False)
        return Event(f"add_owner {row.name} {name} {level}", name)

    def remove_owner(self):
        row = self.pick(s.Owner)
        self.do(owners.remove, row.repository, row.package, row.username)
        return Event(f"remove_owner {row.package} {row.username}")

    def transfer(self):
        row = self.pick(s.Package, repository=s.PUBLIC)
        name = self.random.choice([*ORGANIZATIONS, self.user().username])
        self.do(owners.put, s.PUBLIC, row.name, name, "full", transfer=True)
        return Event(f"transfer {row.name} {name}", name)

    def move(self):
        row, target = self.pick(s.Package), self.random.choice([s.PUBLIC, *ORGANIZATIONS])
        outsiders = [
            each
            for each in self.tx.scan(s.Publisher, row.repository, row.name)
            if target != s.PUBLIC
            and each.acts_for.startswith("user:")
            and not self.tx.get(s.Membership, target, each.acts_for.removeprefix("user:"))
        ]
        working = [each for each in outsiders if not owner_problem(self.tx, each, self.now)]
        patterns = self.patterns()
        assert self.do(package_moves.move, row.repository, row.name, target).job is None
        assert self.patterns() == patterns
        adopted = [e for e in outsiders if self.tx.get(s.Publisher, target, row.name, e.id)]
        assert not adopted, f"{target} adopted {adopted}"
        origins = tuple(
            "hub.yaml" if each.id in self.applied else each.created_by.partition(":")[0]
            for each in working
        )
        return Event(f"move {row.name} {target}", moved=(row.repository, target), outsiders=origins)

    def patterns(self):
        return [row for row in self.tx.scan(s.Publisher) if "*" in row.package]

    def first_release(self):
        if any(row.name == "fresh" for row in self.tx.scan(s.Package)):
            raise NotFound
        name = self.user().username
        release = replace(self.release, repository=s.PUBLIC, package="fresh", publisher=name)
        self.do(releases.put, release, release.meta, "")
        return Event(f"first_release {name}", name)

    # Publishers

    def new_entry(self):
        fetches = self.random.sample(ORGANIZATIONS, self.random.randrange(3))
        return {"repository": f"source/{len(self.sources)}"}, fetches

    def add(self):
        row, (claims, fetches) = self.pick(s.Package), self.new_entry()
        origin = self.random.choice([self.origin(), *[Origin(Actor(user=self.user()))] * 2])
        arguments = (row.repository, row.name, "github", claims, None, None, fetches)
        publishers.add(self.tx, origin, *arguments, self.now)
        self.sources.append(claims["repository"])
        return Event(f"add {row.name} by {origin.by} {fetches}", named=frozenset(claims.values()))

    def add_pattern(self):
        """Half of the patterns reuse a source, whose other publishers may be stopped or pinned."""
        where = self.random.choice([s.PUBLIC, *ORGANIZATIONS * 2])
        pattern = self.random.choice(PATTERNS)
        (claims, fetches), user = self.new_entry(), self.user()
        if self.sources and self.random.random() < 0.5:
            claims = {"repository": self.random.choice(self.sources)}
        origin = self.random.choice([self.origin(), Origin(Actor(user=user))])
        arguments = (where, pattern, "github", claims, None, None, fetches)
        row = publishers.add(self.tx, origin, *arguments, self.now)
        assert origin.operator or organizations.role_of(self.tx, where, user.username) == "admin"
        assert where != s.PUBLIC
        if row.about not in self.sources:
            self.sources.append(row.about)
        return Event(f"add_pattern {where}/{pattern} by {origin.by}", named=frozenset([row.about]))

    def add_before_the_first_release(self):
        claims, fetches = self.new_entry()
        self.apply_file({"publishers": {"fresh": [{"claims": claims, "repositories": fetches}]}})
        self.sources.append(claims["repository"])
        return Event("add fresh", named=frozenset(claims.values()))

    def remove(self):
        row = self.pick(s.Publisher)
        self.do(publishers.remove, row.repository, row.package, row.id)
        return Event(f"remove {row.about}")

    def reassign(self):
        row, owner = self.pick(s.Publisher), self.random.choice([None, *USERS])
        where = (row.repository, row.package, row.id)
        fetches = [name for name in row.fetches if self.random.random() < 0.3]
        reassignment.reassign(self.tx, self.origin(), *where, owner, fetches, self.now)
        return Event(f"reassign {row.about} {owner}", named=frozenset([row.about]))

    def revoke(self):
        row, name = self.pick(s.Publisher), self.random.choice(ORGANIZATIONS)
        self.do(reassignment.revoke_fetch, row.repository, row.package, row.id, name)
        return Event(f"revoke {row.about} {name}")

    # hub.yaml

    def export(self):
        """Half of the files have the format of earlier releases, without owners and grantors."""
        whole = msgspec.to_builtins(hub_config.export_config(self.tx))
        file = {
            "publishers": whole.get("publishers", {}),
            "organizations": {
                name: {"publishers": part.get("publishers", {})}
                for name, part in whole["organizations"].items()
            },
        }
        if self.random.random() < 0.5:
            for entry in entries(file):
                entry.pop("owner", None), entry.pop("grantors", None)
        self.files.append(file)

    def apply(self):
        file = self.random.choice(self.files)
        # Only an entry with an owner names a publisher, and only one that its package lacks. After
        # a move there and back, that includes a publisher that no longer lists a repository.
        before = {
            (row.repository, row.package, row.about, *value_of(row).get("repositories", ()))
            for row in self.tx.scan(s.Publisher)
        }
        wanted = self.apply_file(file)
        named = (
            (*name[:2], entry["claims"]["repository"], *entry.get("repositories", ()))
            for name, entry in wanted["publisher"].items()
            if "owner" in entry
        )
        restored = frozenset(each[2] for each in named if each not in before)
        return Event(f"apply {self.files.index(file)}", named=restored)

    def edit(self):
        """Changing every entry at once names no publisher."""
        self.export()
        self.apply_file(self.files[-1])
        self.files.append(file := copy.deepcopy(self.files[-1]))
        for entry in entries(file):
            entry["environment"] = None if entry.get("environment") else "release"
        self.apply_file(file)

    def prune(self):
        """Delete the entries of the stopped publishers. Earlier files still have them."""
        self.export()
        self.apply_file(self.files[-1])
        stopped = {
            (row.repository, row.package, row.about)
            for row in self.tx.scan(s.Publisher)
            if any(find_problems(self.tx, row, self.now))
        }
        file = copy.deepcopy(self.files[-1])
        for where, part in ({s.PUBLIC: file} | file["organizations"]).items():
            for name, jobs in part["publishers"].items():
                jobs[:] = [
                    e for e in jobs if (where, name, e["claims"]["repository"]) not in stopped
                ]
        self.apply_file(file, prune=True)

    def apply_file(self, file, *, prune=False):
        wanted = hub_config.collect_items([config_items.to_hub_file(file)], self.now)
        self.now += timedelta(milliseconds=1)
        box = WebhookCipher(self.hub)
        before = {row.id for row in self.tx.scan(s.Publisher)}
        hub_config.apply(self.tx, self.origin(), wanted, box, self.now, prune=prune)
        self.applied |= {row.id for row in self.tx.scan(s.Publisher)} - before
        return wanted

    # Jobs

    def exchange(self, source, only=None, repository_id="1"):
        claims = {"repository": source, "repository_id": repository_id, "repository_owner_id": "1"}
        claims |= {"event_name": "push", "environment": "release"}
        secret = f"{next(self.serial):032}" * 2
        token = s.SpentToken(id=secret, expires_at=self.now)
        arguments = (issuers.GITHUB, claims, token, secret, self.now, None, only)
        publishers.exchange(self.tx, Origin(), *arguments)
        return principals.of_key(self.tx, job_keys.rows_of_secret(self.tx, secret[:32]), self.now)

    def run_job(self, source):
        """Return what a job can do: `publish`, and the repositories that it can fetch from."""
        job = self.exchange(source)
        if rows := [row for row in self.patterns() if row.about == source]:
            covered = self.covered_by(source)
            assert self.reached_by(job) == covered, source
            assert all(row.acts_for == f"org:{row.repository}" for row in rows)
            assert self.exchange(source, repository_id="2") is None
            where, name = TARGETS[next(self.serial) % len(TARGETS)]
            scoped = self.exchange(source, s.Permission(domain=PUBLISH, resource=f"{where}/{name}"))
            assert self.reached_by(scoped) == covered & {(where, name)}, (source, where, name)
        if job is None:
            return set()
        found = {name for name in ORGANIZATIONS if permissions.may_fetch(self.tx, job, name, None)}
        if rows or any(
            permissions.may_publish(self.tx, job, g.repository, g.package) for g in job.job
        ):
            found.add(PUBLISH)
        return found

    def covered_by(self, source):
        """The targets that a source's working publishers name, derived without the hub's matching."""
        rows = [row for row in self.tx.scan(s.Publisher) if row.about == source]
        return {
            (where, kind + name)
            for row in rows
            if not owner_problem(self.tx, row, self.now)
            for kind in ["project:" if row.package.startswith("project:") else ""]
            for where, name in TARGETS
            if where == row.repository and fnmatchcase(kind + name, row.package)
        }

    def reached_by(self, job):
        found = set()
        for where, name in TARGETS if job else ():
            if permissions.may_publish(self.tx, job, where, name):
                found.add((where, name))
            if permissions.allows(job, "project", f"{where}/{name}"):
                found.add((where, f"project:{name}"))
        return found

    def accounts_of(self, source):
        """For each ability of a source's publishers, the accounts that it depends on."""
        found = {}
        for row in (row for row in self.tx.scan(s.Publisher) if row.about == source):
            for ability in (PUBLISH, *row.fetches):
                used = (row.acts_for, row.grantors.get(ability, row.acts_for))
                found.setdefault(ability, set()).update(each.partition(":")[2] for each in used)
        return found


def entries(file):
    parts = (file, *file["organizations"].values())
    return [entry for part in parts for jobs in part["publishers"].values() for entry in jobs]


def run(tx, hub, seed, job_rate, trace):
    """Append each event and the results of the jobs that follow it. All jobs run at the end."""
    world, jobs = World(tx, hub, seed), Random(-seed)
    first = ("add_before_the_first_release", *["add"] * 5, "add_pattern", "export")
    names = (*first, *[None] * STEPS)
    for position, name in enumerate(names, 1):
        event = world.step(name)
        running = (e for e in world.sources if position == len(names) or jobs.random() < job_rate)
        results = {source: world.run_job(source) for source in running}
        trace.append((event, results, {source: world.accounts_of(source) for source in results}))
    raise Discard


async def trace_of(hub, seed, job_rate):
    trace = []
    with suppress(Discard):
        await hub.hub.store.transact_in_thread(run, hub, seed, job_rate, trace)
    return trace


def check_restarts(seed, trace, seen):
    able, own = {}, {}
    for position, (event, results, stored) in enumerate(trace):
        seen.update(f"outsider of {each}" for each in event.outsiders)
        for source, abilities in results.items():
            before = able.get(source, set())
            for ability in abilities - before:
                # An empty name is the owner of a package that has no release yet.
                waits_for = own.get((source, ability), ())
                is_first = "" in waits_for and event.text.startswith("first_release")
                is_renamed = event.moved and event.moved[0] in before and event.moved[1] == ability
                assert (
                    source in event.named or event.regains in waits_for or is_first or is_renamed
                ), f"{seed} {source} {ability}: {[each[0].text for each in trace[: position + 1]]}"
                seen[f"restart after {event.text.split()[0]}"] += 1
            seen[f"stop after {event.text.split()[0]}"] += bool(before - abilities)
            # The accounts of a stopped publisher are those with which it stopped.
            is_bound = event.text.startswith("first_release") or event.moved
            for ability, names in stored[source].items():
                waits_for = own.get((source, ability), ())
                if (
                    source in event.named
                    or PUBLISH in (abilities | before)
                    or (is_bound and "" in waits_for)
                ):
                    own[source, ability] = names
            able[source] = abilities


async def check(hub, seeds):
    keeper = await hub.user("keeper", admin=True)
    ann, bob, cyd, _ = [await hub.user(name, admin=name == "root") for name in USERS]
    await hub.organization("acme", keeper, ann="admin", bob="write", cyd="read")
    await hub.organization("beta", keeper, bob="admin", ann="read")
    assert (await ann.publish(package("acorn"))).status == 201
    assert (await ann.put("/api/packages/acorn/owners/bob", {"level": "full"})).status == 204
    assert (await bob.publish(package("birch"))).status == 201
    assert (await cyd.publish(package("cedar"))).status == 201
    assert (await ann.publish(package("core"), repository="acme")).status == 201
    hub.clock.stop()
    seen = Counter()
    for seed in seeds:
        complete = await trace_of(hub, seed, 1)
        check_restarts(seed, complete, seen)
        for job_rate in (0, 0.2):
            for full, sparse in zip(complete, await trace_of(hub, seed, job_rate), strict=True):
                expected = {source: full[1][source] for source in sparse[1]}
                assert sparse[:2] == (full[0], expected), (seed, [e[0].text for e in complete])
    return +seen


@pytest.mark.extended
async def test_jobs_and_side_effects_never_restart_a_publisher(hub):
    seen = await check(hub, range(1, 151))
    stops = ("suspend", "block", "remove_owner", "transfer", "move", "delete", "leave", "revoke")
    restarts = ("resume", "sign_in", "add_owner", "reassign", "apply", "first_release")
    assert "restart after add_pattern" in seen
    assert {f"stop after {each}" for each in stops} <= seen.keys()
    assert {f"restart after {each}" for each in restarts} <= seen.keys()
    assert {f"outsider of {each}" for each in ("user", "operator", "hub.yaml")} <= seen.keys()


@pytest.mark.long
@pytest.mark.parametrize("first", range(1, 2001, 250))
async def test_two_thousand_sequences(hub, first):
    assert await check(hub, range(first, first + 250))
