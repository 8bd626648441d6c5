"""Serving vendor repositories: access, signatures, name privacy, outages and the lock check."""

import hashlib
from datetime import timedelta

import pytest
from msgspec.structs import replace

from hexhub.domain.accounts import organizations
from hexhub.domain.core.actors import Actor
from hexhub.domain.core.audit import OPERATOR, Origin
from hexhub.domain.operations import mirror_settings, secret_rotation, upstreams
from hexhub.domain.operations.cached_files import with_path
from hexhub.errors import Invalid
from hexhub.formats.crypto import signing_key
from hexhub.formats.repository import registry as wire
from hexhub.schema import CachedFile, CachedFileUse, NamedUpstream, User
from tests.hexhub.browser import Browser
from tests.hexhub.hubs import Person
from tests.hexhub.mirror.vendor_locks import CHECKSUM, MIX_LOCK, REBAR_LOCK
from tests.hexhub.packages import Requirement, package
from tests.hexhub.vendors import ENTRY, LICENSE, PRO, TARBALL, with_vendor
from tests.support.polling import eventually

pytestmark = pytest.mark.extended

BASES = ("/upstreams/oban", "/repos/oban", "/repo/repos/oban")
CURL = {"User-Agent": "curl/8.0"}
HEX_CLIENT = "78ea6566-89fd-481e-a1d6-7d9d78eacca8"


@pytest.fixture
async def world(tmp_path, upstream_keys):
    async with with_vendor(tmp_path, upstream_keys[0]) as world:
        await world.add()
        yield world


async def test_files_keep_the_vendor_signature_except_below_repo(world):
    for base in BASES[:2]:
        for path in (ENTRY, TARBALL, "names", "versions"):
            response = await world.mara.get(f"{base}/{path}")
            assert response.body == world.vendor.files[f"/{path}"]
            assert response.headers["Cache-Control"].startswith("private")
    hub_key = signing_key.load_public_key(world.hub.hub.keys.public_key_pem)
    for path, decode in ((ENTRY, wire.decode_package), ("names", wire.decode_names)):
        body = (await world.mara.get(f"/repo/repos/oban/{path}")).body
        assert decode(wire.unseal(body, hub_key, size_max=1000)).repository == "oban"
    served = await world.mara.get("/upstreams/oban/public_key")
    assert served.body == world.vendor.files["/public_key"]


async def test_only_credentials_of_the_organization_can_fetch_even_from_the_cache(world):
    hub = world.hub
    other = await hub.user("lena")
    await hub.organization("globex", other)
    refused = [hub.nobody, other, await hub.key("mara", "api"), await hub.user("root", admin=True)]
    allowed = [world.mara, await hub.key("acme", "repository:acme", organization=True)]
    for path in (f"{base}/{each}" for base in BASES for each in (ENTRY, TARBALL, "names")):
        assert [(await each.get(path)).status for each in allowed * 3] == [200] * 6
        assert [(await each.get(path)).status for each in refused] == [404] * 4
    assert (await other.get("/upstreams/oban/public_key", **CURL)).status == 404
    mismatch = await other.get("/upstreams/oban/public_key", **{"User-Agent": "Hex/2.2.2 (Elixir)"})
    assert mismatch.body == hub.hub.keys.public_key_pem
    assert (await world.node("upstream", "set", "oban", "--org", "globex")).code == 0
    assert (await world.fetch()).status == 404
    assert (await other.get(f"/upstreams/oban/{TARBALL}")).status == 200
    await hub.disable("lena")
    assert (await other.get(f"/upstreams/oban/{TARBALL}")).status == 404


async def test_only_its_organizations_packages_may_depend_on_an_upstream(tmp_path, upstream_keys):
    async with with_vendor(tmp_path, upstream_keys[0], dependency_check="upstream") as world:
        await world.add()
        await world.hub.organization("zenith", world.mara)
        jobs = package("jobs", requirements={"oban_pro": Requirement("~> 1.0", repository="oban")})
        for repository, status in (("hexpm", 422), ("zenith", 422), ("acme", 201)):
            assert (await world.mara.publish(jobs, repository=repository)).status == status
        with world.hub.hub.store.view() as view:
            row = view.get(NamedUpstream, "oban")
        as_organization = replace(row, url=f"{row.url}/repos/oban")
        await world.hub.hub.store.transact(lambda tx: tx.put(as_organization))
        assert (await world.mara.publish(jobs, repository="acme", replace=True)).status == 422
        key = signing_key.load_public_key(world.hub.hub.keys.public_key_pem)
        body = (await world.mara.get("/repos/acme/packages/jobs")).body
        (release,) = wire.decode_package(wire.unseal(body, key, size_max=1000)).releases
        assert [(each.repository, each.package) for each in release.dependencies] == [
            ("oban", "oban_pro")
        ]


async def test_upstreams_path_serves_no_other_repository(world):
    assert (await world.mara.publish(package("core"), repository="acme")).status == 201
    for path in ("acme/packages/core", "hexpm/packages/jason", "acme/public_key", "%00/names"):
        assert (await world.mara.get(f"/upstreams/{path}", **CURL)).status == 404


async def test_hex_can_authorize_the_upstream_like_an_organization(world):
    key = await world.hub.key("acme", "repository:acme", organization=True)
    assert (await key.get("/api/auth?domain=repository&resource=oban")).status == 200
    form = {"grant_type": "client_credentials", "client_id": HEX_CLIENT, "scope": "repository:oban"}

    async def exchange(person):
        body = form | {"client_secret": person.authorization}
        return await world.hub.nobody.post("/api/oauth/token", body)

    token = Person(world.hub, None, f"Bearer {(await exchange(key)).value['access_token']}")
    assert (await token.get(f"/repo/repos/oban/{TARBALL}")).body == PRO
    outsider = await world.hub.user("lena")
    assert (await exchange(outsider)).value["error"] == "invalid_scope"
    assert (await outsider.get("/api/auth?domain=repository&resource=oban")).status == 403


@pytest.mark.parametrize("refusal", [401, 402, 403, 404])
async def test_expired_license_leaves_cached_files_and_is_not_evicted_by_the_quota(world, refusal):
    assert (await world.fetch()).status == 200
    world.vendor.secret, world.vendor.refusal = "renewed", refusal
    world.hub.clock.ahead = timedelta(days=30)
    world.mirror.quota.limit = 1
    (quota,) = (task for task in world.mirror.tasks() if task.name == "mirror_quota/oban")
    await quota.step()
    assert (await world.fetch(ENTRY)).headers["X-Cache"] == "STALE"
    assert (await world.fetch()).body == PRO
    assert (await world.mara.get("/packages/jason")).status == 200
    assert (await world.node("upstream", "set", "oban", *world.key_file("renewed"))).code == 0
    assert (await world.fetch(ENTRY)).headers["X-Cache"] != "STALE"
    await quota.step()
    assert (await world.fetch(ENTRY)).status == 200


async def test_quota_evicts_only_the_packages_that_the_license_still_covers(world):
    world.vendor.add(package("oban_web"))
    world.vendor.build()
    await world.fetch()
    await world.fetch("tarballs/oban_web-1.0.0.tar")
    world.vendor.statuses["/tarballs/oban_web-1.0.0.tar"] = 403
    world.mirror.quota.limit = 1
    await next(task for task in world.mirror.tasks() if task.name == "mirror_quota/oban").step()
    assert world.mirror.index.get(TARBALL) is None
    assert world.mirror.index.tarballs("oban_web")


async def test_vendor_names_are_neither_served_publicly_nor_sent_to_the_public_upstream(world):
    await world.fetch()
    for path in (ENTRY, TARBALL, f"repo/{ENTRY}", f"api/{ENTRY}", "docs/oban_pro-1.0.0.tar.gz"):
        assert (await world.mara.get(f"/{path}")).status == 404
    for text in ("oban_pro", "oban_pr", "Oban"):
        assert await world.hub.hub.mirror.names.leaks_private_name(text)
    assert (await world.mara.get("/packages/Oban_pro")).status == 404
    assert world.public.count("ban_pro") == 0


async def test_vendor_cannot_hide_a_public_package_and_reservations_do_not_hide_its_own(world):
    world.vendor.add(package("jason", "9.0.0"))
    world.vendor.build()
    assert (await world.node("package", "reserve", "oban_*")).code == 0
    assert (await world.fetch("packages/jason")).status == 200
    assert (await world.mara.get("/packages/jason")).body == world.public.files["/packages/jason"]
    assert (await world.fetch()).body == PRO


async def test_hosted_names_are_not_sent_to_a_vendor(world):
    assert (await world.mara.publish(package("core"), repository="acme")).status == 201
    assert (await world.fetch("packages/core")).status == 404
    assert world.vendor.count("core") == 0


@pytest.mark.parametrize("lock", [MIX_LOCK, REBAR_LOCK], ids=["mix", "rebar3"])
async def test_lock_check_reports_a_vendor_retirement_only_to_the_organization(world, lock):
    world.vendor.add(PRO, retired="leaks tokens")
    world.vendor.build()
    await world.fetch()
    report = await world.mara.put("/api/orgs/acme/projects/shop/lock", data=lock.encode())
    assert b"leaks tokens" in report.body
    sbom = await world.mara.get("/api/orgs/acme/projects/shop/sbom")
    (component,) = sbom.value["components"]
    assert (
        component["externalReferences"][0]["url"] == f"{world.hub.hub.url}/upstreams/oban/{TARBALL}"
    )
    outsider = await world.hub.user("lena")
    hidden = await outsider.post("/api/check", data=lock.encode())
    assert b"no_access" in hidden.body
    assert b"leaks tokens" not in hidden.body
    assert world.public.count("oban_pro") == 0


async def test_project_page_has_no_link_to_a_vendor_package(world):
    password, browser = "correct horse battery", Browser(world.hub)
    lena = await world.hub.user("lena", password=password)
    await world.hub.organization("globex", lena)
    assert (await world.node("upstream", "set", "oban", "--org", "globex")).code == 0
    await lena.put("/api/orgs/globex/projects/shop/lock", data=MIX_LOCK.encode())
    await browser.sign_in("lena", password)
    page = (await browser.get("/orgs/globex/projects/shop")).answer.body.decode()
    assert "oban_pro" in page
    assert "/packages/oban/" not in page


async def check_rebar_lock(world, lock=REBAR_LOCK):
    return await world.mara.post("/api/check?fail=high", data=lock.encode())


@pytest.mark.parametrize("paused", [False, True])
async def test_gate_fails_for_a_wrong_vendor_checksum_in_a_rebar_lock(world, paused):
    await world.fetch()
    assert (await world.mara.get("/names")).status == 200
    hub, settings = world.hub.hub, mirror_settings.MirrorSettings(paused=paused)
    await hub.store.transact(mirror_settings.put, OPERATOR, settings, hub.now())
    world.hub.clock.ahead = timedelta(hours=1)
    report = await check_rebar_lock(world, REBAR_LOCK.replace(CHECKSUM, "ab" * 32))
    assert report.status == 422
    assert b"the locked checksum differs" in report.body


async def test_gate_is_incomplete_for_a_rebar_lock_while_the_vendor_is_down(world):
    await world.fetch("names")
    world.vendor.statuses[f"/{ENTRY}"] = 500
    assert (await check_rebar_lock(world)).status == 503


async def test_gate_finds_a_package_that_the_cached_vendor_list_lacks(world):
    await world.fetch("names")
    added = package("oban_new", "1.0.0")
    world.vendor.add(added, retired="leaks tokens")
    world.vendor.build()
    world.hub.clock.ahead = timedelta(minutes=1)
    lock = REBAR_LOCK.replace("oban_pro", "oban_new")
    lock = lock.replace(CHECKSUM, hashlib.sha256(added).hexdigest())
    assert b"leaks tokens" in (await check_rebar_lock(world, lock)).body
    assert world.public.count("oban_new") == 0


@pytest.mark.parametrize("is_copy", [True, False])
async def test_release_in_both_repositories_is_public_unless_its_checksum_differs(world, is_copy):
    world.public.add(PRO if is_copy else package("oban_pro", "1.0.0"), retired="leaks tokens")
    world.public.build()
    await world.fetch()
    assert (await check_rebar_lock(world)).status == (422 if is_copy else 200)


async def test_removal_deletes_every_row_and_ignores_a_late_download(world):
    await world.fetch()
    store, old = world.hub.hub.store, world.mirror
    row = old.index.get(TARBALL)
    for number in range(1500):
        old.index.put(with_path(row, f"tarballs/pine-1.0.{number}.tar"))
    assert await old.index.flush()
    assert (await world.node("upstream", "remove", "oban", "--yes")).code == 0
    old.index.put(row)
    assert await old.index.flush()
    with store.view() as view:
        assert view.count(CachedFile) == view.count(CachedFileUse) == view.count(NamedUpstream) == 0
    assert (await world.fetch()).status == 404


async def test_key_survives_a_root_secret_rotation_before_the_restart(world):
    hub, new = world.hub.hub, b"n" * 64
    await hub.store.transact(secret_rotation.rewrap, hub.keys.root, new, lambda: bytes(12))
    with hub.store.view() as view:
        assert list(secret_rotation.unreadable(view, new)) == []
        assert LICENSE.encode() not in view.get(NamedUpstream, "oban").auth_key
    assert hub.upstreams.get("oban").key == LICENSE
    assert (await world.fetch()).body == PRO


async def test_background_tasks_follow_the_upstreams(world):
    hub = world.hub.hub
    async with hub.tasks.running([hub.upstreams.task(hub.tasks)]):
        await eventually(lambda: world.mirror.index.get("names") is not None)
        assert "mirror_poll/oban" in hub.tasks.statuses
        await hub.store.transact(upstreams.remove, OPERATOR, "oban", hub.now())
        await eventually(lambda: not any("/" in name for name in hub.tasks.statuses))


async def test_pause_applies_to_vendors(world):
    hub, before = world.hub.hub, world.vendor.requests.total()
    paused = mirror_settings.MirrorSettings(paused=True)
    await hub.store.transact(mirror_settings.put, OPERATOR, paused, hub.now())
    assert (await world.fetch()).status == 503
    assert world.vendor.requests.total() == before


async def test_only_an_operator_reuses_the_name_of_a_removed_upstream(world):
    hub = world.hub.hub
    with hub.store.view() as view:
        mara = Origin(Actor(user=view.get(User, "mara")))
    assert (await world.node("upstream", "remove", "oban", "--yes")).code == 0
    with pytest.raises(Invalid):
        await hub.store.transact(organizations.create, mara, "Oban", "mara", hub.now())
    await world.add()
    assert (await world.node("upstream", "remove", "oban", "--yes")).code == 0
    created = await hub.store.transact(organizations.create, OPERATOR, "oban", "mara", hub.now())
    assert created.name == "oban"


async def test_project_counts_omit_vendor_packages_that_the_viewer_cannot_read(world):
    world.vendor.add(PRO, retired="leaks tokens")
    world.vendor.build()
    lena = await world.hub.user("lena")
    await world.hub.organization("globex", world.mara, lena="read")
    await world.mara.put("/api/orgs/globex/projects/shop/lock", data=MIX_LOCK.encode())
    for viewer, count in ((world.mara, 1), (lena, 0)):
        (listed,) = (await viewer.get("/api/orgs/globex/projects")).value
        assert (sum(listed["findings"].values()), listed["incomplete"]) == (count, not count)
        (day,) = (await viewer.get("/api/orgs/globex/projects/shop")).value["history"]
        assert day["high"] + day["low"] == count


async def test_an_sbom_has_the_license_of_an_uncached_vendor_release(world):
    await world.mara.put("/api/orgs/acme/projects/shop/lock", data=MIX_LOCK.encode())
    (component,) = (await world.mara.get("/api/orgs/acme/projects/shop/sbom")).value["components"]
    assert component["licenses"]
