"""Two mirrors in one node, whose upstreams have a package of the same name, share no state."""

import dataclasses
import hashlib
import tarfile
from dataclasses import dataclass
from datetime import timedelta
from types import SimpleNamespace

import pytest
from msgspec.structs import replace

from hexhub.actions.hub_config import upstreams
from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.lifecycle import removals
from hexhub.domain.rules.known_package import State
from hexhub.errors import BadUpstreamResponse, NotFound
from hexhub.formats.repository import registry as wire
from hexhub.mirror.cache.fetch_coordinator import FetchCoordinator, PeerHandlers
from hexhub.mirror.client.response_body import Fetched
from hexhub.mirror.mirror import Mirror
from hexhub.schema import CachedFile, CachedFileUse
from hexhub.sites.web.admin import mirror_cache
from tests.hexhub import faults, hubs
from tests.hexhub.cli.checked_commands import succeed
from tests.hexhub.cli.commands import Node, operated
from tests.hexhub.mirrors import mirror_settings
from tests.hexhub.packages import package
from tests.hexhub.storage.maintenance import (
    backdate,
    path_of,
    run_task,
    storage_checks_only as storage_checks_only,
)
from tests.support.clock import ManualClock
from tests.support.polling import eventually

pytestmark = pytest.mark.extended

TARBALL = "tarballs/pine-1.0.0.tar"
PATHS = ["names", "packages/pine", TARBALL, "versions"]
PUBLIC_BODY, VENDOR_BODY = package("pine", "1.0.0", "public"), package("pine", "1.0.0", "vendor")


@dataclass
class Mirrors:
    node: Node
    upstream: hubs.TestHub
    public: Mirror
    vendor: Mirror

    async def flush(self):
        for mirror in (self.public, self.vendor):
            await eventually(lambda: not mirror.cache.under_way)  # noqa: B023
            assert await mirror.index.flush()


def paths(mirror):
    return [row.path for row in mirror.index.all()]


@pytest.fixture
async def both(tmp_path, upstream_keys):
    """The vendor is the organization `acme` on the same upstream hub."""
    async with (
        hubs.running(tmp_path / "upstream", signing_key_file=str(upstream_keys[0])) as upstream,
        faults.fault_proxy(upstream.url) as between,
        operated(
            tmp_path / "hub",
            **mirror_settings(between, upstream_keys),
        ) as node,
    ):
        author = await upstream.user("author")
        await upstream.organization("acme", author)
        assert (await author.publish(PUBLIC_BODY)).status == 201
        assert (await author.publish(VENDOR_BODY, repository="acme")).status == 201
        hub = node.hub.hub
        public = hub.mirror
        await node.hub.organization("team", await node.hub.user("mara"))
        request = upstreams.Request(
            url=f"{upstream.url}/repos/acme",
            organization="team",
            public_key=upstream_keys[1].read_text(),
            key=author.authorization,
        )
        await upstreams.add(hub, OPERATOR, "acme", request)
        vendor = hub.upstreams.mirror("acme")
        for mirror in (public, vendor):
            await mirror.tarball("pine", "1.0.0")
            await mirror.verified.lists(timedelta())
        mirrors = Mirrors(node, upstream, public, vendor)
        await mirrors.flush()
        yield mirrors


async def test_each_mirror_has_its_own_rows_and_the_public_keys_are_plain_paths(both):
    assert (await both.node.hub.nobody.get(f"/{TARBALL}")).body == PUBLIC_BODY
    copy = await both.vendor.tarball("pine", "1.0.0")
    assert (copy.state, await both.vendor.verified.read(copy.row)) == ("hit", VENDOR_BODY)
    assert paths(both.public) == paths(both.vendor) == PATHS
    # The first use is not recorded if it is written while the file is still being stored.
    both.vendor.index.record_use(TARBALL, both.vendor.now() + timedelta(hours=2))
    await both.flush()
    with both.node.hub.hub.store.view() as view:
        keys = [row.path for row in view.scan(CachedFile)]
        assert view.get(CachedFileUse, f"~acme/{TARBALL}") is not None
    assert keys == [*PATHS, *(f"~acme/{path}" for path in PATHS)]


async def test_listings_and_exports_contain_no_file_of_the_other_upstream(both, tmp_path):
    node, key = both.node, f"~acme/{TARBALL}"
    assert [row["path"] for row in await succeed(node, "list")] == PATHS
    totals = await mirror_cache.totals_by_package(node.hub.hub)
    assert {name: each.files for name, each in totals.items()} == {"": 2, "pine": 2}
    await succeed(node, "export", str(tmp_path / "export.tar"))
    with tarfile.open(tmp_path / "export.tar") as archive:
        files = {each.name: archive.extractfile(each).read() for each in archive}
    assert {name for name in files if name.startswith("files/")} == {f"files/{p}" for p in PATHS}
    assert files[f"files/{TARBALL}"] == PUBLIC_BODY
    assert both.public.index.get(key) is None
    with node.hub.hub.store.view() as view:
        assert list(both.public.index.scan(view, "~acme/")) == []
    with pytest.raises(NotFound):
        await both.public.repair(key)


async def test_the_use_of_a_file_is_recorded_if_a_flush_precedes_its_row(both):
    copies, path = both.public.index, "tarballs/pine-2.0.0.tar"
    row, now = replace(copies.get(TARBALL), path=path), both.public.now()
    copies.begin_store(row)
    copies.record_use(path, now)
    assert await copies._write_pending()
    copies.put(row)
    await both.flush()
    assert copies.recorded_use(path) == now


@pytest.mark.parametrize("limited", ["public", "vendor"])
async def test_quota_and_garbage_collection_affect_only_their_upstream(both, limited):
    (mirror, body), (other, other_body) = sorted(
        [(both.public, PUBLIC_BODY), (both.vendor, VENDOR_BODY)],
        key=lambda each: each[0] is not getattr(both, limited),
    )
    for each in (mirror, other):
        each.index.record_use(TARBALL, each.now())
    assert await mirror.eviction.files_to_evict(len(body)) == []
    mirror.eviction.evict(await mirror.eviction.files_to_evict(0))
    await both.flush()
    assert (TARBALL in paths(mirror), paths(other)) == (False, PATHS)
    assert (mirror.index.recorded_use(TARBALL), bool(other.index.recorded_use(TARBALL))) == (
        None,
        True,
    )
    folder = both.node.hub.folder / "data/storage"
    backdate(folder)
    await run_task(both.node.hub, "storage_sweep")
    assert (path_of(folder, body).exists(), path_of(folder, other_body).exists()) == (False, True)


async def test_eviction_invalidates_only_its_own_rows_and_responses(both):
    invalidated = []
    both.vendor.index.on_change = invalidated.append
    await succeed(both.node, "evict", "pine")
    assert (paths(both.public), paths(both.vendor)) == (["names", "versions"], PATHS)
    assert invalidated == []
    both.vendor.cache.evict(TARBALL)
    assert set(invalidated) == {f"~acme/{TARBALL}", "~acme/tarballs/pine"}


async def test_removal_affects_only_its_upstream(both):
    upstream = both.upstream.hub
    arguments = ("acme", "pine", "malware", upstream.now())
    await upstream.store.transact(removals.remove_package, OPERATOR, *arguments)
    both.node.hub.clock.ahead += timedelta(minutes=5)
    states = [(await m.releases.lookup("pine", "1.0.0")).state for m in (both.vendor, both.public)]
    assert states == [State.REMOVED, State.PRESENT]
    await both.flush()
    assert (both.vendor.index.removed, both.public.index.removed) == ({TARBALL}, set())
    assert both.public.index.get(TARBALL).checksum == hashlib.sha256(PUBLIC_BODY).digest()


async def test_file_signed_for_the_other_repository_is_rejected(both):
    body = await both.public.verified.read(both.public.index.get("packages/pine"))
    verified = await both.public.trust.admit("packages/pine", lambda: body, len(body), None)
    file = dataclasses.replace(Fetched.small(body, None), verified=verified)
    assert isinstance(await both.public.verified.decode_fetched(file, "pine"), wire.RegistryPackage)
    with pytest.raises(BadUpstreamResponse, match="repository is 'hexpm', not 'acme'"):
        await both.vendor.verified.decode_fetched(file, "pine")


async def test_tasks_and_peer_services_have_distinct_names(both):
    public, vendor = ({task.name for task in each.tasks()} for each in (both.public, both.vendor))
    assert ("mirror_poll" in public, "mirror_poll/acme" in vendor) == (True, True)
    assert public.isdisjoint(vendor)
    services = []
    streams = SimpleNamespace(serve=lambda name, handler: services.append(name))
    for mirror in (both.public, both.vendor):
        FetchCoordinator(streams, "a", list, ManualClock(), mirror.upstream.name).serve(
            PeerHandlers(mirror.fetch_for_peer)
        )
    assert services == ["mirror", "mirror/acme"]
