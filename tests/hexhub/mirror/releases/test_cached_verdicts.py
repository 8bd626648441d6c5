"""A response is cached for exactly as long as its verdict holds.

Each event has its own package. After a confirmed cache hit and the event, the responses at the
documented deadline must have changed, and must equal those of a hub without a response cache.
"""

import os
from dataclasses import dataclass
from datetime import timedelta

import pytest

from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.rules import upstream_names
from hexhub.formats.repository.registry_values import Severity
from hexhub.http.dispatch import Dispatcher
from hexhub.http.readers import supervisor
from tests.hexhub.domain.catalog.stored_advisories import put
from tests.hexhub.hubs import Person
from tests.hexhub.mirror.release_checks import add_rules, open_world, releases, settle
from tests.hexhub.mirror.releases.release_states import AGPL, VERSION, imported_advisory
from tests.hexhub.packages import package

COOLDOWN, ADVISORY, RETIRED = "cooldown 7d", "advisory high", "retired"
LICENSE, DENY = "license deny AGPL-*", "deny other"
AUTOMATIC = (COOLDOWN, ADVISORY, RETIRED, LICENSE)
RULES = (*AUTOMATIC, DENY)
NEXT_REQUEST, TWO_MINUTES, HOUR, DAY = 0, 120, 3600, 86400
READER_CLOCK = """
import pathlib, time
real, offset = time.time, pathlib.Path(__file__).with_name("offset")
time.time = lambda: real() + float(offset.read_text())
"""
BYSTANDERS = {"/repo": "public_bystander", "/repos/acme": "private_bystander"}
EVENTS = []


def event(*rules):
    def declare(function):
        EVENTS.append((function, rules or RULES))
        return function

    return declare


@dataclass
class Scene:
    world: object
    nodes: list
    clients: list
    """Of the hub under test, and of the reference."""
    authors: list
    handled: list
    polls: bool
    name: str = ""
    base: str = "/repo"

    @property
    def upstream(self):
        return self.world.upstream

    async def wait(self, seconds):
        """The last poll is as old as it can be at a deadline."""
        await self.world.advance(seconds=max(0, seconds - 30))
        for node in self.nodes if self.polls else ():
            await node.hub.hub.mirror.poller.poll()
        await self.world.advance(seconds=min(seconds, 30))

    async def observe(self, client):
        # The tarball comes first, because a request for the entry would invalidate it.
        tarball = await client.get(f"{self.base}/tarballs/{self.name}-{VERSION}.tar")
        return tarball.status, list(await releases(client, f"{self.base}/packages/{self.name}"))

    async def warm(self):
        for _ in range(3):
            self.before, reference = [await self.observe(each) for each in self.clients]
            await self.synchronize()
        assert self.before == reference, self.name

    async def confirm_hit(self):
        await self.warm()
        await self.wait(5)
        await self.warm()
        await self.world.advance(seconds=10)
        self.handled.clear()
        assert await self.observe(self.clients[0]) == self.before
        refused = self.before[0] != 200  # errors are never cached
        assert len(self.handled) == refused, (self.name, self.handled)

    async def synchronize(self):
        for node in self.nodes:
            await settle(node)
        for node in self.nodes:
            await node.hub.hub.store.barrier()

    async def assert_changed(self, seconds):
        await (self.wait(seconds) if seconds else self.synchronize())
        # A grant lasts a minute. Without a new one, the first request could not be a cache hit.
        for _ in range(2):
            await self.clients[0].get(f"{self.base}/packages/{BYSTANDERS[self.base]}")
        found, expected = [await self.observe(each) for each in self.clients]
        assert found == expected != self.before, self.name

    async def host(self, version, **metadata):
        self.base = "/repos/acme"
        for author in self.authors:
            body = package(self.name, version, **{"licenses": ["MIT"]} | metadata)
            assert (await author.publish(body, repository="acme")).status == 201
        await self.synchronize()


@event(ADVISORY)
async def first_advisory(scene):
    await scene.confirm_hit()
    scene.upstream.set_advisories(scene.name, VERSION, Severity.HIGH)
    await scene.assert_changed(TWO_MINUTES)


@event(ADVISORY)
async def further_advisory(scene):
    scene.upstream.set_advisories(scene.name, VERSION, Severity.LOW)
    await scene.confirm_hit()
    scene.upstream.set_advisories(scene.name, VERSION, Severity.LOW, Severity.HIGH)
    await scene.assert_changed(TWO_MINUTES)


@event(ADVISORY)
async def withdrawn_advisory(scene):
    scene.upstream.set_advisories(scene.name, VERSION, Severity.HIGH)
    await scene.confirm_hit()
    scene.upstream.set_advisories(scene.name, VERSION)
    for seconds in (TWO_MINUTES, DAY - 600):
        await scene.wait(seconds)
        await scene.warm()
    await scene.assert_changed(2 * HOUR)


@event(ADVISORY)
async def imported(scene):
    await scene.confirm_hit()
    for author in scene.authors:
        await put(author.hub, imported_advisory(f"pkg:hex/{scene.name}"))
    await scene.assert_changed(NEXT_REQUEST)


@event(RETIRED)
async def unlisted_retirement(scene):
    await scene.confirm_hit()
    scene.upstream.retire(scene.name, VERSION)
    await scene.assert_changed(HOUR)


@event(*AUTOMATIC)
async def removal(scene):
    await scene.confirm_hit()
    scene.upstream.remove(scene.name, VERSION)
    await scene.assert_changed(TWO_MINUTES)


@event(COOLDOWN)
async def end_of_cooldown(scene):
    scene.upstream.publish(scene.name, VERSION, age=timedelta(days=7, seconds=-900))
    await scene.wait(TWO_MINUTES)
    await scene.confirm_hit()
    await scene.assert_changed(900 - TWO_MINUTES - 15)


@event(LICENSE)
async def relicensed(scene):
    scene.upstream.publish(scene.name, VERSION, age=timedelta(minutes=1))
    await scene.confirm_hit()
    scene.upstream.publish(scene.name, VERSION, age=timedelta(minutes=1), licenses=AGPL)
    await scene.assert_changed(TWO_MINUTES)


@event(LICENSE)
async def license_of_older_release(scene):
    scene.upstream.publish(scene.name, "1.0.0", licenses=AGPL)
    await scene.confirm_hit()
    for client in scene.clients:
        assert (await client.get(f"/repo/tarballs/{scene.name}-1.0.0.tar")).status == 403
    await scene.assert_changed(NEXT_REQUEST)


@event()
async def new_rule(scene):
    await scene.confirm_hit()
    for author in scene.authors:
        await add_rules(author, f"deny {scene.name} == {VERSION}")
    await scene.assert_changed(NEXT_REQUEST)


@event()
async def reserved_name(scene):
    await scene.confirm_hit()
    for hub in (author.hub.hub for author in scene.authors):
        await hub.store.transact(upstream_names.reserve, OPERATOR, scene.name, hub.now())
    await scene.assert_changed(NEXT_REQUEST)


@event(COOLDOWN)
async def hosted_cooldown(scene):
    await scene.host("1.0.0")
    await scene.wait(HOUR)
    await scene.host(VERSION)
    await scene.wait(7 * DAY - 55)
    await scene.confirm_hit()
    await scene.assert_changed(41)


@event(RETIRED)
async def hosted_retirement(scene):
    await scene.host(VERSION)
    await scene.confirm_hit()
    path = f"/api/repos/acme/packages/{scene.name}/releases/{VERSION}/retire"
    for author in scene.authors:
        await author.post(path, {"reason": "security", "message": "a flaw"})
    await scene.assert_changed(NEXT_REQUEST)


@event(ADVISORY)
async def hosted_advisory(scene):
    await scene.host(VERSION)
    await scene.confirm_hit()
    for author in scene.authors:
        await put(author.hub, imported_advisory(f"pkg:hex/acme/{scene.name}"))
    await scene.assert_changed(NEXT_REQUEST)


@event(LICENSE)
async def hosted_relicensed(scene):
    await scene.host(VERSION)
    await scene.confirm_hit()
    for author in scene.authors:
        body = package(scene.name, VERSION, licenses=AGPL)
        await author.post("/api/repos/acme/publish?replace=true", data=body)
    await scene.assert_changed(NEXT_REQUEST)


@event()
async def revocation(scene):
    await scene.confirm_hit()
    for author in scene.authors:
        await author.delete("/api/keys")
    await scene.assert_changed(NEXT_REQUEST)


async def start_with_readers(world, monkeypatch, **settings):
    """Give the reader process the test's clock, so that its responses expire as in production."""
    folder, environment = world.folder, supervisor._environment()

    def set_offset():
        (folder / "new").write_text(str(world.upstream.ahead.total_seconds()))
        (folder / "new").replace(folder / "offset")

    set_offset()
    (folder / "sitecustomize.py").write_text(READER_CLOCK)
    environment["PYTHONPATH"] = os.pathsep.join([str(folder), environment.get("PYTHONPATH", "")])
    monkeypatch.setattr(supervisor, "_environment", lambda: environment)
    node = await world.start("hub", serving_mode="readers", **settings)
    node.hub.clock.moved = set_offset
    return node


@pytest.mark.extended
@pytest.mark.parametrize("rule", RULES)
@pytest.mark.parametrize(
    "topology",
    [
        "one node",
        *(
            pytest.param(each, marks=pytest.mark.release)
            for each in ("no polls", "readers", "second member")
        ),
    ],
)
async def test_a_cached_response_changes_with_its_verdict(tmp_path, monkeypatch, topology, rule):
    handled, handle, closed = [], Dispatcher._dispatch, {"anonymous_read": "false"}
    monkeypatch.setattr(
        Dispatcher,
        "_dispatch",
        lambda self, call: handled.append(call.request.path) or handle(self, call),
    )
    events = [function for function, rules in EVENTS if rule in rules]
    async with open_world(tmp_path) as world:
        for name in (each.__name__ for each in events if "hosted" not in each.__name__):
            for version in ("1.0.0", VERSION):
                world.upstream.publish(name, version)
        if topology == "second member":
            nodes = [
                await world.start_member(name, serving_mode="hot", **closed) for name in ("a", "b")
            ]
        elif topology == "readers":
            nodes = [await start_with_readers(world, monkeypatch, **closed)]
        else:
            nodes = [await world.start("hub", serving_mode="hot", **closed)]
        nodes.append(await world.start("reference", **closed))
        authors = [await node.hub.user("mara") for node in (nodes[0], nodes[-1])]
        for author in authors:
            await author.hub.organization("acme", author)
            for repository in ("hexpm", "acme"):
                await add_rules(author, rule, repository=repository)
        for repository, name in zip(("hexpm", "acme"), BYSTANDERS.values(), strict=True):
            assert (await authors[0].publish(package(name), repository=repository)).status == 201
            await add_rules(authors[0], f"allow {name}", repository=repository)
        clients = [Person(nodes[-2].hub, "mara", authors[0].authorization), authors[1]]

        for each in events:
            scene = Scene(
                world, nodes, clients, authors, handled, topology != "no polls", each.__name__
            )
            await scene.wait(TWO_MINUTES)
            await each(scene)


async def test_a_tarball_that_was_fetched_for_its_license_is_a_miss_once(tmp_path):
    async with open_world(tmp_path) as world:
        world.upstream.publish("pine", VERSION)
        node = await world.start("hub")
        await add_rules(node, LICENSE)
        await node.hub.nobody.get("/repo/packages/pine")
        for state in ("MISS", "HIT"):
            response = await node.hub.nobody.get(f"/repo/tarballs/pine-{VERSION}.tar")
            assert response.headers["X-Cache"] == state
