"""The gate passes nothing on old data, and a private copy hides no advisory."""

import pytest

from hexhub.formats.repository.registry_values import Severity
from tests.hexhub.hubs import Person
from tests.hexhub.mirror.release_checks import gate, open_world, poll
from tests.hexhub.packages import package
from tests.support.locks import mix_lock

LOCK = mix_lock({"oak": "1.0.0"})
COPY_LOCK = mix_lock({"acme/oak": "1.0.0"})


@pytest.fixture
async def world(tmp_path):
    async with open_world(tmp_path) as world:
        world.upstream.publish("oak", "1.0.0", body=package("oak", build_tools=["mix"]))
        yield world


async def test_a_pause_of_over_a_day_makes_the_check_incomplete(world):
    node = await world.start("hub")
    assert await gate(node.hub.nobody, "oak", "1.0.0") == {"passed"}
    await node("mirror", "pause")
    await world.advance(hours=23)
    assert (await node.hub.nobody.post("/api/check?fail=high", data=LOCK)).status == 200
    await world.advance(hours=2)
    refused = await node.hub.nobody.post("/api/check?fail=high", data=LOCK)
    assert (refused.status, refused.value["not_checked"][0]["reason"]) == (503, "unconfirmed")
    assert "--allow-incomplete" in refused.value["message"]
    waived = await node.hub.nobody.post("/api/check?fail=high&allow_incomplete=true", data=LOCK)
    assert waived.status == 200


async def test_an_offline_hub_passes_and_prints_the_date_of_its_data(world):
    await gate((await world.start("hub")).hub.nobody, "oak", "1.0.0")
    day = f"{world.upstream.now():%Y-%m}"
    await world.advance(days=30)
    node = await world.start("hub", hexhub_offline="true")
    report = await node.hub.nobody.post("/api/check?fail=high&format=text", data=LOCK)
    assert (report.status, f"after {day}" in report.body.decode()) == (200, True)


async def publish_copy(world, node, is_identical=True):
    mara = await node.hub.user("mara")
    await node.hub.organization("acme", mara)
    await node("package", "allow", "acme/oak")
    original = world.upstream.files["/tarballs/oak-1.0.0.tar"]
    body = original if is_identical else package("oak", description="A fork", build_tools=["mix"])
    assert (await mara.publish(body, repository="acme")).status == 201
    return mara


@pytest.mark.parametrize("is_identical", [True, False])
async def test_a_private_copy_and_a_fork_have_the_advisories(world, is_identical):
    node = await world.start("hub")
    mara = await publish_copy(world, node, is_identical)
    world.upstream.set_advisories("oak", "1.0.0", Severity.CRITICAL)
    await world.advance(minutes=10)
    await poll(node)
    assert await gate(mara, "acme/oak", "1.0.0") == {"advisory"}


@pytest.mark.parametrize("is_identical", [True, False])
async def test_a_private_copy_is_unconfirmed_after_a_day(world, is_identical):
    node = await world.start("hub")
    mara = await publish_copy(world, node, is_identical)
    assert await gate(mara, "acme/oak", "1.0.0") == {"passed"}
    await node("mirror", "pause")
    await world.advance(hours=23)
    assert (await mara.post("/api/check?fail=high", data=COPY_LOCK)).status == 200
    await world.advance(hours=2)
    assert (await mara.post("/api/check?fail=high", data=COPY_LOCK)).status == 503


@pytest.mark.parametrize("has_lists", [True, False])
async def test_a_pause_does_not_hide_the_advisory_of_a_private_copy(world, has_lists):
    world.upstream.set_advisories("oak", "1.0.0", Severity.CRITICAL)
    node = await world.start("hub")
    mara = await publish_copy(world, node)
    if has_lists:
        assert (await mara.get("/repo/versions")).status == 200
    await node("mirror", "pause")
    assert (await mara.post("/api/check?fail=high", data=COPY_LOCK)).status == 503


@pytest.mark.parametrize("has_upstream", [True, False])
async def test_the_project_list_marks_an_unconfirmed_or_unchecked_release(world, has_upstream):
    node = await world.start("hub", upstream_enabled=str(has_upstream))
    mara = await node.hub.user("mara")
    await node.hub.organization("acme", mara)

    async def is_incomplete():
        await mara.put("/api/orgs/acme/projects/shop/lock", data=LOCK)
        return (await mara.get("/api/orgs/acme/projects")).value[0]["incomplete"]

    if has_upstream:
        assert not await is_incomplete()
        await node("mirror", "pause")
        await world.advance(hours=25)
    assert await is_incomplete()


@pytest.mark.parametrize(
    ("cached", "is_identical", "status"),
    [("versions", True, 503), ("packages/oak", True, 422), ("packages/oak", False, 422)],
)
async def test_an_offline_hub_uses_any_cached_evidence(world, cached, is_identical, status):
    world.upstream.set_advisories("oak", "1.0.0", Severity.CRITICAL)
    mara = await publish_copy(world, await world.start("hub"), is_identical)
    assert (await mara.get(f"/repo/{cached}")).status == 200
    await world.advance(days=2)
    node = await world.start("hub", hexhub_offline="true")
    report = await node.hub.nobody.post(
        "/api/check?fail=high", data=COPY_LOCK, headers={"Authorization": mara.authorization}
    )
    assert report.status == status


@pytest.mark.parametrize(
    ("older", "newer", "status"),
    [("/versions", "/packages/oak", 422), ("/packages/oak", "/versions", 503)],
)
async def test_an_offline_copy_is_reported_if_one_file_predates_it(world, older, newer, status):
    node = await world.start("hub", upstream_read_ahead="0")
    mara = await publish_copy(world, node)
    body = package("oak", "1.1.0")
    assert (await mara.publish(body, repository="acme")).status == 201
    assert (await mara.get(older)).status == 200
    world.upstream.publish("oak", "1.1.0", body=body)
    world.upstream.set_advisories("oak", "1.1.0", Severity.CRITICAL)
    await world.advance(minutes=10)
    assert (await mara.get(newer)).status == 200
    node = await world.start("hub", hexhub_offline="true")
    mara = Person(node.hub, "mara", mara.authorization)
    lock = mix_lock({"acme/oak": "1.1.0"})
    assert (await mara.post("/api/check?fail=high", data=lock)).status == status


@pytest.mark.parametrize(
    ("advisory", "change", "expected"),
    [
        (None, None, None),
        ("0.9.0", None, None),
        ("1.0.0", None, "unconfirmed"),  # the lists would not show a further advisory
        (None, "release", "unconfirmed"),
        (None, "advisory", "upstream_unavailable"),
        (None, "outage", "unconfirmed"),
    ],
)
async def test_agreeing_lists_confirm_an_entry_that_cannot_be_revalidated(
    world, advisory, change, expected
):
    upstream = world.upstream
    upstream.publish("oak", "0.9.0")
    upstream.publish("ash", "1.0.0")
    if advisory:
        upstream.set_advisories("oak", advisory, Severity.LOW)
    await world.advance(days=2)
    node = await world.start("hub")

    async def check():
        return (await node.hub.nobody.post("/api/check?fail=high", data=LOCK)).value

    await check()
    await world.advance(days=10)
    if change == "release":
        upstream.publish("oak", "1.1.0")
    elif change == "advisory":
        upstream.set_advisories("oak", "1.0.0", Severity.CRITICAL)
    assert await gate(node.hub.nobody, "ash", "1.0.0") == {"passed"}  # updates the lists
    await world.advance(seconds=25 * 3600 if change == "outage" else 30)
    upstream.statuses |= dict.fromkeys(("/packages/oak", "/names", "/versions"), 503)
    before, report = upstream.requests["/packages/oak"], await check()
    assert [each["reason"] for each in report["not_checked"]] == ([expected] if expected else [])
    assert (report["outcome"] == "passed") == (expected is None)
    assert upstream.requests["/packages/oak"] > before
