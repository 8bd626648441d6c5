"""A cached file without a signer, or with a revoked one, is served until it is confirmed again."""

import pytest

from hexhub.mirror.operator_tasks import trust_report
from hexhub.schema import FileAdmission
from scripts.signing_chain import ROOTS, key
from tests.hexhub.mirror.complete.fills import configure, follow, run_tasks, status
from tests.hexhub.mirror.release_checks import gate, open_world, poll, releases
from tests.hexhub.mirror.signing_checks import (
    FILES,
    PINE,
    RSA,
    TARBALL,
    get,
    rewrite_rows,
    run_confirmation,
    statuses,
    unconfirmed,
)
from tests.support import chained_upstream
from tests.support.chained_upstream import KEY_LISTS, Phase
from tests.support.locks import mix_lock
from tests.support.source_registry import FINGERPRINT

pytestmark = pytest.mark.extended

SIGNED = ["/names", PINE, "/versions"]


@pytest.fixture
async def world(tmp_path):
    async with open_world(tmp_path, serving=chained_upstream.serving, tls=False) as world:
        world.upstream.publish("pine", "1.0.0")
        yield world


async def levels(node):
    return [each.level for each in (await trust_report.build(node.hub.hub.mirror)).findings]


async def learn_of_revocation(world, node):
    await world.advance(seconds=6)
    assert await statuses(node, KEY_LISTS[1]) == [200]


@pytest.mark.parametrize("tls_only", [False, True])
async def test_stored_bytes_confirm_the_files_of_an_earlier_release_offline(world, tls_only):
    node = await world.start("hub")
    assert await statuses(node, *FILES) == [200] * 4
    await rewrite_rows(node, admission=FileAdmission(key=FINGERPRINT, tls_only=tls_only))
    node = await world.start("hub", offline="true")
    assert (await unconfirmed(node), await levels(node)) == (SIGNED, ["note"])
    assert await statuses(node, f"/repo{PINE}", TARBALL) == [200, 200]
    lock = mix_lock({"pine": "1.0.0"})
    report = (await node.hub.nobody.post("/api/check", data=lock)).value
    assert (report["outcome"], report["unconfirmed"]) == ("passed", ["pine 1.0.0"])
    text = (await node.hub.nobody.post("/api/check?format=text", data=lock)).body
    assert b"no confirmed signature" in text
    assert (await run_confirmation(node), await levels(node)) == ([], [])


async def test_files_with_only_rsa_are_downloaded_again_but_no_tarball(world):
    world.upstream.enter(Phase.RSA_ONLY)
    await configure(node := await world.start("hub", **RSA), complete=True)
    await run_tasks(node)
    world.upstream.enter(Phase.OUTAGE)
    node = await world.start("hub")
    assert (await run_confirmation(node), await statuses(node, *FILES)) == (SIGNED, [200] * 4)
    world.upstream.enter(Phase.NO_RSA)
    await world.advance(minutes=2)
    assert await run_confirmation(node) == []
    await follow(world, node)
    assert ((await status(node)).state, world.upstream.requests[TARBALL]) == ("complete", 1)


async def test_a_forged_release_is_no_evidence_of_a_rollback(world):
    upstream = world.upstream
    upstream.enter(Phase.RSA_ONLY)
    upstream.publish("pine", "6.6.6")
    node = await world.start("hub", **RSA)
    assert await statuses(node, *FILES) == [200] * 4
    upstream.remove("pine", "6.6.6")
    upstream.enter(Phase.NO_RSA)
    upstream.publish("pine", "1.0.0")
    upstream.freeze("/names")  # it has the later date, and the lists would explain the removal
    upstream.statuses["/versions"] = 500
    await world.advance(minutes=3)
    node = await world.start("hub")
    assert list(await releases(node.hub.nobody, f"/repo{PINE}")) == ["1.0.0"]


async def test_a_second_signature_confirms_a_file_after_a_revocation(world):
    world.upstream.replace_key("signing", (1, 2))
    node = await world.start("hub")
    assert await statuses(node, *FILES) == [200] * 4
    world.upstream.replace_key("signing", (3,))
    await learn_of_revocation(world, node)
    assert await unconfirmed(node) == SIGNED
    assert (await run_confirmation(node), world.upstream.requests[PINE]) == ([], 1)


async def test_a_revoked_signer_that_remains_for_a_day_is_a_problem(world):
    node = await world.start("hub")
    assert await statuses(node, *FILES) == [200] * 4
    world.upstream.replace_key("signing")
    world.upstream.statuses[PINE] = 500
    await learn_of_revocation(world, node)
    assert (await run_confirmation(node), await levels(node)) == ([PINE], ["note"])
    await world.advance(hours=25)
    await poll(node := await world.start("hub"))
    assert (await statuses(node, *FILES), await levels(node)) == ([200] * 4, ["bad"])
    # The lists are current and agree with the entry, which would confirm any other.
    assert await gate(node.hub.nobody, "pine", "1.0.0") == {"incomplete"}
    world.upstream.statuses.clear()
    await world.advance(minutes=2)
    assert (await run_confirmation(node), await levels(node)) == ([], [])


async def test_the_polled_lists_do_not_confirm_such_a_file(world):
    node = await world.start("hub")
    assert await statuses(node, *FILES) == [200] * 4
    world.upstream.replace_key("signing")
    await world.advance(minutes=3)
    await node.hub.hub.mirror.poller.poll()
    assert (await get(node, f"/repo{PINE}")).headers["X-Cache"] == "REVALIDATED"
    assert await unconfirmed(node) == []


async def test_other_roots_revoke_the_signers_that_their_lists_lack(world):
    assert await statuses(await world.start("hub"), *FILES) == [200] * 4
    (file := world.folder / "new.pem").write_bytes(ROOTS[0].pem)
    tier = world.upstream.keys.signing
    tier.signers, tier.statuses = [key("new")], {key("new"): 1}
    world.upstream.keys.renew_lists()
    node = await world.start("hub", hexhub_upstream_root_keys_file=str(file))
    await learn_of_revocation(world, node)
    assert await unconfirmed(node) == SIGNED
