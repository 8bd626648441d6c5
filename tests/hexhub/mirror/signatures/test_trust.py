"""Admission by the key chain or by a single key, and the effect of a changed key or setting."""

import asyncio
import json

import pytest
from aiohttp.web import Response
from structlog.testing import capture_logs

from hexhub import config
from hexhub.cli.server.key_chain_check import check_key_chain
from hexhub.errors import CannotStart
from hexhub.formats.crypto import signing_key
from hexhub.formats.repository import envelope
from hexhub.mirror.operator_tasks import trust_report, upstream_check
from scripts.signing_chain import HEADER, ROOTS, key
from tests.hexhub.mirror.release_checks import NO_ROOTS, gate, open_world, releases, settle
from tests.hexhub.mirror.signing_checks import (
    FILES,
    NO_KEYS,
    PINE,
    RSA,
    TARBALL,
    add_upstream,
    get,
    pose_as_hexpm,
    rewrite_rows,
    run_confirmation,
    statuses,
    unconfirmed,
)
from tests.support import chained_upstream
from tests.support.chained_upstream import KEY_LISTS, Phase
from tests.support.hex_upstream import payload_of
from tests.support.source_registry import KEY

OAK = "/packages/oak"


@pytest.fixture
async def world(tmp_path):
    async with open_world(tmp_path, serving=chained_upstream.serving) as world:
        for name in ("pine", "oak"):
            world.upstream.publish(name, "1.0.0")
        yield world


async def findings(node):
    return (await trust_report.build(node.hub.hub.mirror)).findings


async def probe(world, **settings):
    """Run the check of `doctor` and of the dry run, which needs no node."""
    environment = world.upstream.environment(world.folder) | settings
    loaded = config.load(environment, checkout=world.folder)
    return await asyncio.to_thread(lambda: list(check_key_chain(loaded)))


async def refusal(node, path):
    response = await get(node, path)
    return response.status, response.body.decode()


@pytest.mark.parametrize("mode", ["signature", "tls"])
async def test_hexpm_is_verified_with_its_root_keys_and_never_with_rsa(world, monkeypatch, mode):
    pose_as_hexpm(monkeypatch)
    upstream = world.upstream
    settings = NO_KEYS | {"upstream_repo_url": upstream.url, "hexhub_upstream_verify": mode}
    node = await world.start("hub", **settings)
    upstream.files[OAK] = envelope.seal(payload_of(upstream.files[OAK]), KEY)
    assert (await statuses(node, *FILES), await findings(node)) == ([200] * 4, [])
    assert await gate(node.hub.nobody, "pine", "1.0.0") == {"passed"}
    status, text = await refusal(node, OAK)
    assert (status, "untrusted_signature" in text, "local time" in text) == (502, True, True)
    checked = await upstream_check.run_checks(node.hub.hub.mirror)
    assert upstream.keys.signing.signers[0].id[:16] in checked[0].summary


async def test_a_probe_that_cannot_complete_is_no_success(world):
    assert [each.level for each in await probe(world)] == ["ok"]
    world.upstream.statuses["/names"] = 404
    assert [each.severity for each in await probe(world)] == ["unchecked"]


def test_the_former_value_tls_has_a_warning(tmp_path):
    loaded = config.load({"HEXHUB_UPSTREAM_VERIFY": "tls"}, checkout=tmp_path)
    assert (loaded.verify_mode, "unset it" in loaded.warnings[0]) == ("signature", True)


async def test_a_failure_names_the_key(world):
    node, stranger = await world.start("hub"), key("stranger")
    world.upstream.keys.signing.signers = [stranger]
    world.upstream.enter(Phase.BOTH)
    status, text = await refusal(node, PINE)
    assert (status, f"key ID {stranger.id[:16]}" in text) == (502, True)


@pytest.mark.parametrize("is_changed", [False, True], ids=["304", "200"])
async def test_a_replay_with_an_expired_header_is_no_admission_and_no_validation(world, is_changed):
    node, upstream = await world.start("hub"), world.upstream
    first = await get(node, PINE)
    if is_changed:
        upstream.publish("pine", "1.1.0")
    replayed = upstream.keys.header(payload_of(upstream.files[PINE]))
    upstream.keys.header_s = -1
    await world.advance(hours=25)
    stale = await get(node, PINE)
    assert (stale.body, stale.headers[HEADER]) == (first.body, first.headers[HEADER])
    assert stale.headers["X-Cache"] == "STALE"
    assert await statuses(node, f"/repo{PINE}", TARBALL) == [200, 200]
    assert await gate(node.hub.nobody, "pine", "1.0.0") == {"incomplete"}
    status, text = await refusal(node, OAK)
    assert (status, "freshness_expired" in text, "local time" in text) == (503, True, True)
    assert ["freshness_expired" in each.message for each in await findings(node)] == [True]
    assert "Retry-After" not in (await get(node, OAK)).headers  # or mix would print only a timeout
    upstream.extra_headers = {HEADER: replayed}
    await world.advance(minutes=1)
    assert (await get(node, PINE)).body == first.body


@pytest.mark.extended
@pytest.mark.parametrize("fault", ["older", "text", "one root"])
async def test_faulty_lists_never_replace_the_stored_ones(world, fault):
    upstream, node = world.upstream, await world.start("hub")
    older = {path: upstream.content(path) for path in (*KEY_LISTS, OAK)}
    upstream.replace_key("signing")
    current = [(await get(node, path)).body for path in KEY_LISTS]
    upstream.stale = older if fault == "older" else {OAK: older[OAK]}
    if fault == "text":
        upstream.stale[KEY_LISTS[1]] = b"Access denied"
    elif fault == "one root":
        upstream.keys.root_signers = ROOTS[:1]
        upstream.keys.renew_lists()
    for _ in range(2):  # longer than any rollback of a registry file is refused
        await world.advance(days=2)
        node = await world.start("hub")
        assert await statuses(node, PINE, OAK) == [200, 502]
        assert [(await get(node, path)).body for path in KEY_LISTS] == current
    check = "key_list_rollback" if fault == "older" else "untrusted_key_list"
    assert f"cannot be updated ({check}" in (await findings(node))[1].message


@pytest.mark.extended
async def test_expired_lists_prevent_admission_but_not_serving(world):
    node = await world.start("hub")
    assert await statuses(node, *FILES, "/names") == [200] * 5
    world.upstream.freeze(*KEY_LISTS)
    await world.advance(days=24)
    await get(node, PINE)
    assert "valid only until" in (await findings(node))[0].message
    await world.advance(days=16)
    assert await statuses(node, *FILES, *KEY_LISTS) == [200] * 6
    status, text = await refusal(node, OAK)
    assert (status, "key_list_expired" in text) == (502, True)
    world.upstream.enter(Phase.OUTAGE)
    assert await statuses(await world.start("hub"), *FILES, *KEY_LISTS) == [200] * 6


async def test_the_lists_are_requested_once_in_five_minutes(world):
    node = await world.start("hub")
    for count in (1, 2):
        assert await statuses(node, *FILES, OAK) == [200] * 5
        assert [world.upstream.requests[path] for path in KEY_LISTS] == [count] * 2
        await world.advance(minutes=5)


@pytest.mark.parametrize("tier", ["intermediate", "signing", "freshness"])
async def test_a_new_key_is_found_without_a_failed_request(world, tier):
    node = await world.start("hub")
    assert await statuses(node, PINE) == [200]
    world.upstream.replace_key(tier)
    assert await statuses(node, OAK) == [200]


@pytest.mark.parametrize(
    ("phase", "mode", "check"),
    [
        (Phase.RSA_ONLY, "rsa", "key_list_unavailable"),
        (Phase.NO_RSA, "no-freshness", "untrusted_freshness"),
    ],
)
async def test_a_proxy_without_the_lists_or_the_header_needs_its_setting(world, phase, mode, check):
    world.upstream.enter(phase)
    world.upstream.sends_header, setting = False, f"HEXHUB_UPSTREAM_VERIFY={mode}"
    node = await world.start("hub")
    (found,) = await probe(world)
    assert (found.level, setting in found.fix, check in found.message) == ("bad", True, True)
    assert {each.level for each in await probe(world, HEXHUB_UPSTREAM_VERIFY=mode)} <= {"ok"}
    status, text = await refusal(node, PINE)
    assert (status, setting in text, check in text) == (502, True, True)
    node = await world.start("hub", hexhub_upstream_verify=mode)
    assert await statuses(node, *FILES, *FILES) == [200] * 8
    assert world.upstream.requests[PINE] == 2
    assert [(each.level, setting in each.next_step) for each in await findings(node)] == [
        ("note", True)
    ]
    reported = json.loads((await node("doctor", "--json")).out)["findings"]
    assert [each["level"] for each in reported if setting in each["fix"]] == ["note"]


@pytest.mark.parametrize("mode", ["rsa", "no-freshness"])
async def test_failing_lists_or_expired_headers_never_freeze_a_mirror_unnoticed(world, mode):
    upstream, setting = world.upstream, f"HEXHUB_UPSTREAM_VERIFY={mode}"
    if mode == "rsa":
        upstream.statuses |= dict.fromkeys(KEY_LISTS, 502)
    else:
        upstream.keys.header_s = -1
    node = await world.start("hub", upstream_retry_delay="1")
    status, text = await refusal(node, PINE)
    assert (status, setting in text) == (503, True)
    assert any(setting in each.next_step for each in await findings(node))
    await node("doctor")  # `status` prints stored results
    assert "cannot be verified" in (await node("status")).out
    assert b'hexhub_mirror_circuit{state="open"} 1' in (await get(node, "/metrics")).body
    (found,) = await probe(world)
    assert (found.level, setting in found.fix) == ("bad", True)


async def test_the_first_file_after_an_outage_does_not_wait_for_the_next_list_update(world):
    world.upstream.statuses |= dict.fromkeys(KEY_LISTS, 503)
    node = await world.start("hub", upstream_retry_delay="1")
    await node.hub.hub.mirror.trust.chain.update()
    world.upstream.statuses.clear()
    assert await statuses(node, PINE) == [200]


async def test_a_file_is_still_checked_without_the_header(world):
    world.upstream.files[OAK] = envelope.seal(payload_of(world.upstream.files[OAK]), KEY)
    node = await world.start("hub", hexhub_upstream_verify="no-freshness")
    assert await statuses(node, PINE, OAK) == [200, 502]
    assert (await get(node, PINE)).headers[HEADER] in world.upstream.issued[PINE]


@pytest.mark.extended
async def test_the_chain_retains_the_name_checksum_and_rollback_checks(world):
    node, files = await world.start("hub"), world.upstream.files
    files[OAK], files[TARBALL] = files[PINE], b"other content"
    world.upstream.publish("pine", "1.1.0")
    assert await statuses(node, PINE, OAK, TARBALL) == [200, 502, 502]
    files[PINE] = files[OAK]
    await world.advance(minutes=10)
    assert list(await releases(node.hub.nobody, f"/repo{PINE}")) == ["1.0.0", "1.1.0"]


@pytest.mark.extended
@pytest.mark.parametrize("kind", ["public", "hex.pm", "vendor"])
async def test_an_organization_has_the_chain_of_its_server_but_a_vendor_does_not(
    world, monkeypatch, kind
):
    upstream, sent = world.upstream, []
    if kind == "hex.pm":
        pose_as_hexpm(monkeypatch)
    node = await world.start(
        "hub", **NO_KEYS | {"upstream_enabled": "false"} if kind == "hex.pm" else {}
    )
    upstream.enter(Phase.BOTH)
    named = upstream.add_organization("paid", "secret")
    if kind == "vendor":
        named.url = named.url.replace("127.0.0.1", "localhost")
    for name in ("pine", "yew"):
        named.publish(name, "1.0.0")

    async def record(request):
        if "/keys/" in request.path:
            sent.append((request.path, request.headers.get("Authorization")))
        return upstream.file_response(request, request.path)

    upstream.outage = record
    (world.folder / "key").write_text("secret")
    mara = await add_upstream(world, node, named, "--key-file", str(world.folder / "key"))
    upstream.enter(Phase.NO_RSA)
    named.files["/packages/yew"] = envelope.seal(payload_of(named.files["/packages/yew"]), KEY)
    found = [
        (await mara.get(f"/repo/repos/paid/packages/{each}")).status for each in ("pine", "yew")
    ]
    assert found == ([502, 200] if kind == "vendor" else [200, 502])
    assert await statuses(node, "/keys/signing") == [200]
    assert set(sent) == {(path, None) for path in KEY_LISTS}


@pytest.mark.extended
async def test_adding_root_keys_discards_no_cached_file(world):
    world.upstream.enter(Phase.BOTH)
    node = await world.start("hub", **NO_ROOTS)
    assert await statuses(node, *FILES) == [200] * 4
    assert await statuses(await world.start("hub", offline="true"), *FILES) == [200] * 4
    node, before = await world.start("hub"), world.upstream.requests.copy()
    assert await unconfirmed(node) == ["/names", PINE, "/versions"]
    assert await run_confirmation(node) == []
    assert set(world.upstream.requests - before) == set(KEY_LISTS)


@pytest.mark.parametrize(
    ("content", "threshold", "problem"),
    [
        (b"", None, "no PEM public key"),
        (signing_key.public_key_pem(KEY), None, "key 1 is not an ECDSA key"),
        (ROOTS[0].pem * 2, "2", "number of different keys in .* is 1"),
    ],
    ids=["empty", "RSA", "repeated"],
)
async def test_unusable_root_keys_stop_the_start(world, content, threshold, problem):
    (file := world.folder / "roots.pem").write_bytes(content)
    settings = {
        "hexhub_upstream_root_keys_file": str(file),
        "hexhub_upstream_root_threshold": threshold,
    }
    with pytest.raises(CannotStart, match=problem):
        await world.start("hub", **settings)


@pytest.mark.extended
async def test_the_threshold_applies(world):
    assert await statuses(await world.start("hub", hexhub_upstream_root_threshold="3"), PINE) == [
        502
    ]
    assert await statuses(await world.start("hub"), PINE) == [200]


@pytest.mark.extended
@pytest.mark.parametrize("is_recorded", [True, False], ids=["recorded", "earlier release"])
async def test_a_new_single_key_invalidates_earlier_admissions(world, is_recorded):
    world.upstream.enter(Phase.RSA_ONLY)
    node, key = await world.start("hub", **NO_ROOTS), signing_key.generate()
    (file := world.folder / "new.pem").write_bytes(signing_key.public_key_pem(key))
    new = NO_ROOTS | {"upstream_public_key_file": str(file)}
    dropped = {"pine": "/tarballs/pine-6.6.6.tar", "yew": "/tarballs/yew-6.6.6.tar"}
    for name in dropped:
        world.upstream.publish(name, "6.6.6")
    assert await statuses(node, *FILES, "/names", *dropped.values()) == [200] * 7
    await (settle(node) if is_recorded else rewrite_rows(node, admission=None))
    node = await world.start("hub", **new, offline="true")
    assert set(await statuses(node, *FILES)) == {503 if is_recorded else 502}
    assert await statuses(await world.start("hub", offline="true", **NO_ROOTS), *FILES) == [200] * 4
    for name in dropped:
        world.upstream.remove(name, "6.6.6")
    for path in (PINE, "/names", "/versions"):
        world.upstream.files[path] = envelope.seal(payload_of(world.upstream.files[path]), key)
    node = await world.start("hub", **new)
    assert await statuses(node, *reversed(FILES)) == [200] * 4
    assert world.upstream.requests[TARBALL] == 1
    for _ in range(2):
        assert await statuses(node, *dropped.values()) == [404, 404]
        await world.advance(minutes=10)
    assert (await node("mirror", "export", str(world.folder / "export.tar"))).code == 0


@pytest.mark.extended
async def test_a_lost_entry_is_restored_from_a_response_with_an_expired_header(world):
    node = await world.start("hub")
    assert await statuses(node, PINE) == [200]
    await settle(node)
    checksum = node.hub.hub.mirror.index.get(PINE[1:]).checksum
    node, world.upstream.keys.header_s = await world.start("hub"), -1
    next(node.hub.folder.rglob(f"*{checksum.hex()[4:]}")).unlink()
    assert await statuses(node, f"/repo{PINE}") == [200]


@pytest.mark.extended
async def test_import_hub_verifies_hexpm_with_its_chain(world, monkeypatch):
    pose_as_hexpm(monkeypatch)
    node, upstream = await world.start("hub", upstream_enabled="false", **NO_KEYS), world.upstream
    await node.hub.user("mara")
    command = ["import", "hub", upstream.url, "--user", "mara", "--no-owners"]
    command += ["--fingerprint", signing_key.fingerprint(KEY)]
    command += ["--ca-file", str(world.folder / "upstream-ca.pem")]
    upstream.enter(Phase.RSA_ONLY)
    refused = await node(*command)
    assert (refused.code, "key_list_unavailable" in refused.err) == (7, True)
    upstream.enter(Phase.NO_RSA)
    upstream.sends_header = False
    refused = await node(*command)
    assert (refused.code, "untrusted_freshness" in refused.err) == (7, True)
    upstream.sends_header = True
    done = await node(*command)
    assert (done.code, await statuses(node, TARBALL)) == (0, [200]), done


async def test_a_web_filters_page_is_no_signature_failure(world):
    async def page(request):
        return Response(text="<html>", content_type="text/html")

    node, world.upstream.outage = await world.start("hub"), page
    assert await statuses(node, "/names") == [502]
    assert node.hub.hub.mirror.signature_failures.current() == {}


@pytest.mark.extended
@pytest.mark.parametrize(
    ("url", "settings", "levels"),
    [
        ("https://repo.hex.pm", {}, []),
        ("https://proxy.example", {}, []),
        ("http://repo.hex.pm", {}, ["bad"]),
        ("https://repo.hex.pm", RSA, ["note"]),
        ("https://proxy.example", RSA, ["note", "note"]),
    ],
)
async def test_an_upstream_that_could_forge_files_is_reported(
    world, monkeypatch, url, settings, levels
):
    pose_as_hexpm(monkeypatch)
    node = await world.start("hub", upstream_repo_url=url, **settings)
    assert [each.level for each in await findings(node)] == levels


async def test_the_probe_prints_nothing_itself(world):
    """A log line would make the output of `doctor --json` invalid."""
    world.upstream.statuses["/keys/signing"] = 404
    with capture_logs() as logged:
        (finding,) = await probe(world)
    assert (finding.level, logged) == ("bad", [])


@pytest.mark.parametrize(("phase", "levels"), [(Phase.BOTH, []), (Phase.NO_RSA, ["bad"])])
async def test_the_probe_detects_the_end_of_the_rsa_signature(world, phase, levels):
    world.upstream.enter(phase)
    assert [each.level for each in await probe(world, HEXHUB_UPSTREAM_VERIFY="rsa")] == levels
