"""A hex.pm organization's key is exchanged for a token only if it is refused, and then only once."""

import asyncio
import json
from datetime import timedelta

import pytest

from hexhub.cli.framework.node import Options
from hexhub.mirror.client.organization_key import find_api
from tests.hexhub.cli.diagnostics.route_checks import check_upstreams
from tests.hexhub.packages import package
from tests.hexhub.vendors import LICENSE, with_vendor
from tests.support.source_registry import FINGERPRINT, Registry

pytestmark = [pytest.mark.subject("mirror"), pytest.mark.extended]

EXCHANGE, NAMES = "/api/oauth/token", [f"lib{number}" for number in range(8)]


@pytest.fixture
async def world(tmp_path, upstream_keys):
    """The hub's public upstream hosts the organization globex."""
    globex = Registry("globex", "/repos/globex")
    globex.secret, globex.tokens = LICENSE, []
    for name in NAMES:
        globex.add(package(name))
    set_owner(globex, "organization")
    with globex.build().serve() as url:
        async with with_vendor(tmp_path, upstream_keys[0], upstream_url=url) as world:
            world.vendor, world.url = globex, url
            yield world


def set_owner(registry, kind):
    registry.files["/api/auth"] = json.dumps({"key": {"owner": {"type": kind}}}).encode()


def add(world, **changes):
    return world.try_add(name="globex", url=f"{world.url}/repos/globex", **changes)


async def findings(world):
    options = Options(data_dir=world.node.data_dir, config_file=None)
    return await asyncio.to_thread(lambda: list(check_upstreams(options)))


async def fetch(world, *names):
    requests = (world.mara.get(f"/upstreams/globex/packages/{name}") for name in names)
    return {each.status for each in await asyncio.gather(*requests)}


async def test_an_accepted_key_is_never_exchanged(world):
    world.vendor.tokens = None
    assert (await add(world)).err == ""
    assert await fetch(world, *NAMES) == {200}
    assert world.vendor.requests[EXCHANGE] == 0


async def test_the_test_the_mirror_and_doctor_share_one_token_until_it_expires(world):
    added = await add(world)
    assert (added.code, added.err) == (0, "")
    assert await fetch(world, *NAMES[:4]) == {200}
    assert [each.level for each in await findings(world)] == ["ok"]
    assert world.vendor.requests[EXCHANGE] == 1
    world.vendor.tokens.clear()
    world.hub.clock.ahead = timedelta(minutes=31)
    assert await fetch(world, *NAMES[4:]) == {200}
    assert world.vendor.requests[EXCHANGE] == 2


async def test_a_wrong_key_is_exchanged_once_and_an_outage_is_no_refusal(world):
    for _ in range(2):
        assert "the key is wrong" in (await add(world, key="wrong")).err
    assert world.vendor.requests[EXCHANGE] == 1
    for count, status in enumerate((503, 429, 403), start=2):
        world.vendor.statuses[EXCHANGE] = status
        for failed in (await add(world), await add(world)):
            assert (failed.code, "key is wrong" in failed.err, LICENSE in failed.err) == (
                5,
                False,
                False,
            )
            assert f"cannot exchange the key at {world.url} (status {status})" in failed.err
        assert world.vendor.requests[EXCHANGE] == count
        world.hub.clock.ahead += timedelta(minutes=1)
    del world.vendor.statuses[EXCHANGE]
    assert (await add(world)).code == 0


@pytest.mark.parametrize(
    ("kind", "text"), [("user", "key is personal, and"), (None, "did not report")]
)
async def test_a_key_that_may_be_personal_is_reported(world, kind, text):
    set_owner(world.vendor, kind)
    added = await add(world)
    assert (added.code, text in added.err, "January 21, 2027" in added.err) == (0, True, True)
    note, result = await findings(world)
    assert (note.level, text in note.message, result.level) == ("note", True, "ok")


@pytest.mark.parametrize(("requested_s", "pause_s"), [(120, 120), (86_400, 300)])
async def test_no_exchange_is_sent_before_retry_after(world, requested_s, pause_s):
    world.vendor.exchange_replies = [(429, {"Retry-After": requested_s}, b"")]
    for ahead_s in (0, pause_s - 60):
        world.hub.clock.ahead = timedelta(seconds=ahead_s)
        assert "(status 429)" in (await add(world)).err
    assert world.vendor.requests[EXCHANGE] == 1
    world.hub.clock.ahead = timedelta(seconds=pause_s)
    assert (await add(world)).code == 0


async def run_import(world, key=LICENSE):
    await world.hub.organization("globex", world.mara)
    return await world.node(
        *("import", "hub", world.url, "--fingerprint", FINGERPRINT, *world.key_file(key)),
        *("--organization", "globex", "--repository", "globex", "--user", "mara"),
        XDG_CACHE_HOME=str(world.folder),
    )


@pytest.mark.parametrize("status", [403, 405, 501, 302, 200])
async def test_an_import_reports_a_wrong_key_if_the_server_has_no_exchange(world, status):
    world.vendor.exchange_replies = [(status, {}, b"<!doctype html><p>Sign in")]
    done = await run_import(world, "wrong")
    assert (done.code != 0, "HTTP 401" in done.err, "exchange" in done.err) == (True, True, False)
    assert world.vendor.requests[EXCHANGE] == 1


async def test_an_import_waits_for_a_rate_limited_exchange(world):
    world.vendor.exchange_replies = [(429, {"Retry-After": 1}, b"")]
    done = await run_import(world)
    assert done.code == 0, done
    assert f"rate limited by {world.url.removeprefix('http://')}; retrying in 1 s" in done.err
    assert world.vendor.requests[EXCHANGE] == 2


@pytest.mark.parametrize("command", [add, run_import])
async def test_a_token_that_a_refusal_quotes_is_redacted(world, command):
    world.vendor.statuses["/repos/globex/names"], world.vendor.quotes_credential = 403, True
    failed = await command(world)
    (token,) = world.vendor.tokens
    assert ("refused Bearer [redacted]" in failed.err, token in failed.err) == (True, False), failed


async def test_an_import_reuses_its_token_and_sends_the_key_to_the_api(world):
    done = await run_import(world)
    assert done.code == 0, done
    assert (await world.mara.get("/repos/globex/tarballs/lib7-1.0.0.tar")).body == package("lib7")
    assert world.vendor.requests[EXCHANGE] == 1


def test_a_key_leaves_its_origin_only_from_the_repository_of_hexpm_to_its_api():
    proxied = {"repo": "https://proxy.example.com", "api": "https://hex.pm/api"}
    assert find_api("https://repo.hex.pm", proxied) == "https://hex.pm/api"
    assert find_api("https://proxy.example.com", proxied) is None
    assert find_api("https://vendor.example.com", proxied) is None
