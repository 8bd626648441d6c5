"""Admission by signature or by TLS, and what a change of the key or the setting invalidates."""

import msgspec
import pytest
from aiohttp.web import Response

from hexhub.formats.crypto import signing_key
from hexhub.formats.repository import envelope
from hexhub.formats.repository.registry_values import Severity
from hexhub.mirror.client.response_info import HUB_HEADER
from hexhub.mirror.operator_tasks import trust_report, upstream_check
from hexhub.mirror.signatures import verification
from tests.hexhub.mirror.release_checks import gate, open_world, releases, settle
from tests.hexhub.mirror.signing_checks import (
    PINE,
    SETTING,
    TARBALL,
    TLS,
    add_upstream,
    get,
    marked,
    reload_tls,
    statuses,
)
from tests.support import chained_upstream
from tests.support.chained_upstream import Phase
from tests.support.locks import mix_lock
from tests.support.source_registry import KEY

pytestmark = pytest.mark.extended

FILES = (PINE, f"/repo{PINE}", TARBALL, "/versions")


@pytest.fixture
async def world(tmp_path):
    async with open_world(tmp_path, serving=chained_upstream.serving) as world:
        world.upstream.publish("pine", "1.0.0")
        yield world


async def test_tls_marks_only_the_files_that_fail_the_signature(world):
    node = await world.start("hub", **TLS)
    assert (await statuses(node, *FILES), await marked(node)) == ([200] * 4, [])
    world.upstream.enter(Phase.NO_RSA)
    world.upstream.publish("pine", "1.1.0")
    world.upstream.set_advisories("pine", "1.0.0", Severity.HIGH)
    await world.advance(minutes=10)
    assert await statuses(node, *FILES, "/tarballs/pine-1.1.0.tar") == [200] * 5
    assert await marked(node) == ["/names", PINE, "/tarballs/pine-1.1.0.tar", "/versions"]
    assert await gate(node.hub.nobody, "pine", "1.0.0") == {"advisory"}
    lock = mix_lock({"pine": "1.1.0"})
    report = (await node.hub.nobody.post("/api/check", data=lock)).value
    assert (report["outcome"], report["tls_only"]) == ("passed", ["pine 1.1.0"])
    assert (
        SETTING.encode() in (await node.hub.nobody.post("/api/check?format=text", data=lock)).body
    )
    assert SETTING in (await upstream_check.run_checks(node.hub.hub.mirror))[1].summary


async def test_tls_retains_the_name_checksum_and_rollback_checks(world):
    node, files = await world.start("hub", **TLS), world.upstream.files
    world.upstream.enter(Phase.NO_RSA)
    world.upstream.publish("oak", "1.0.0")
    files["/packages/oak"], files[TARBALL] = files[PINE], b"other content"
    world.upstream.publish("pine", "1.1.0")
    assert await statuses(node, PINE, "/packages/oak", TARBALL) == [200, 502, 502]
    files[PINE] = files["/packages/oak"]
    await world.advance(minutes=10)
    assert list(await releases(node.hub.nobody, f"/repo{PINE}")) == ["1.0.0", "1.1.0"]


def redirect(upstream, *hosts):
    """Redirect each request through these host names of the same server."""

    async def respond(request):
        hop = int(request.query.get("hop", 0))
        if hop == len(hosts):
            return upstream.file_response(request, request.path)
        target = request.url.with_host(hosts[hop]).with_query(hop=hop + 1)
        return Response(status=302, headers={"Location": str(target)})

    upstream.outage = respond


@pytest.mark.parametrize(
    ("hosts", "status"),
    [(["127.0.0.1"], 200), (["localhost"], 502), (["localhost", "127.0.0.1"], 502)],
)
async def test_another_host_can_neither_supply_nor_confirm_an_unsigned_file(world, hosts, status):
    node = await world.start("hub", **TLS)
    world.upstream.freeze("/names")
    world.upstream.enter(Phase.NO_RSA)
    assert await statuses(node, PINE) == [200]
    redirect(world.upstream, *hosts)
    await world.advance(minutes=10)
    assert await statuses(node, "/names", "/versions") == [200, status]
    assert await gate(node.hub.nobody, "pine", "1.0.0") == {
        "passed" if status == 200 else "incomplete"
    }


async def test_tls_does_not_apply_to_plain_http(tmp_path):
    options = {"serving": chained_upstream.serving, "tls": False, "phase": Phase.NO_RSA}
    async with open_world(tmp_path, **options) as world:
        world.upstream.publish("pine", "1.0.0")
        refused = await get(await world.start("hub", **TLS), PINE)
        assert (refused.status, b"only to an HTTPS upstream" in refused.body) == (502, True)


async def test_tls_does_not_apply_to_a_hub(world):
    world.upstream.enter(Phase.NO_RSA)
    world.upstream.files[f"/repo{PINE}"] = world.upstream.files[PINE]
    branch = await world.start("branch", upstream_repo_url=f"{world.upstream.url}/repo", **TLS)
    assert await statuses(branch, PINE) == [502]
    world.upstream.extra_headers = {HUB_HEADER: "1"}
    assert await statuses(await world.start("hub", **TLS), PINE) == [502]


@pytest.mark.parametrize(("kind", "status"), [("public", 200), ("hex.pm", 200), ("vendor", 502)])
async def test_tls_applies_to_an_organization_but_not_a_vendor(world, monkeypatch, kind, status):
    if kind == "hex.pm":
        monkeypatch.setattr(verification, "hexpm_key", KEY.public_key)
    node = await world.start("hub", upstream_enabled=str(kind != "hex.pm"), **TLS)
    named = world.upstream.add_organization("paid")
    if kind == "vendor":
        named.url = named.url.replace("127.0.0.1", "localhost")
    named.publish("pine", "1.0.0")
    mara = await add_upstream(world, node, named)
    world.upstream.enter(Phase.NO_RSA)
    response = await mara.get(f"/repo/repos/paid{TARBALL}")
    assert (response.status, SETTING.encode() in response.body) == (status, False)
    assert await statuses(node, "/keys/signing") == [200]


async def test_marked_files_are_not_served_or_compared_without_the_setting(world):
    node, signed = await world.start("hub", **TLS), dict(world.upstream.files)
    world.upstream.enter(Phase.NO_RSA)
    world.upstream.publish("pine", "6.6.6")
    paths = (*FILES, "/names", "/tarballs/pine-6.6.6.tar")
    assert await statuses(node, *paths) == [200] * 6
    await settle(node)
    reload_tls(node, False)
    assert await statuses(node, *paths) == [502] * 6
    assert await gate(node.hub.nobody, "pine", "1.0.0") == {"incomplete"}
    assert (await node("mirror", "export", str(world.folder / "export.tar"))).code != 0
    world.upstream.files = signed  # compared with the marked files, this is a rollback
    await world.advance(minutes=1)
    assert await statuses(node, *paths) == [200] * 5 + [404]
    assert (await marked(node), world.upstream.requests[TARBALL]) == ([paths[-1]], 1)
    assert await gate(node.hub.nobody, "pine", "1.0.0") == {"passed"}
    assert (await node("mirror", "export", str(world.folder / "export.tar"))).code == 0


@pytest.mark.release
async def test_a_member_without_the_setting_refuses_marked_files_of_its_peer(world):
    voter = await world.start_member("hub", **TLS)
    replica = await world.start_member("replica", "replica")
    world.upstream.enter(Phase.NO_RSA)
    for _ in range(2):
        assert await statuses(replica, *FILES) == [502] * 4
        assert await statuses(voter, *FILES) == [200] * 4
        await world.advance(seconds=10)


@pytest.mark.parametrize("is_recorded", [True, False], ids=["recorded", "earlier release"])
async def test_a_new_key_invalidates_earlier_admissions(world, is_recorded):
    node, key, file = await world.start("hub"), signing_key.generate(), world.folder / "new.pem"
    file.write_bytes(signing_key.public_key_pem(key))
    dropped = {"pine": "/tarballs/pine-6.6.6.tar", "oak": "/tarballs/oak-6.6.6.tar"}
    for name in dropped:
        world.upstream.publish(name, "6.6.6")
    assert await statuses(node, *FILES, "/names", *dropped.values()) == [200] * 7
    await settle(node)
    index = node.hub.hub.mirror.index
    for row in () if is_recorded else index.all():
        index.put(msgspec.structs.replace(row, admission=None))
    node = await world.start("hub", upstream_public_key_file=str(file), offline="true")
    assert set(await statuses(node, *FILES)) == {503 if is_recorded else 502}
    assert await statuses(await world.start("hub", offline="true"), *FILES) == [200] * 4
    for name in dropped:
        world.upstream.remove(name, "6.6.6")
    for path in (PINE, "/names", "/versions"):
        payload = envelope.read_unverified(world.upstream.files[path], size_max=1 << 20)
        world.upstream.files[path] = envelope.seal(payload, key)
    node = await world.start("hub", upstream_public_key_file=str(file))
    assert await statuses(node, *reversed(FILES)) == [200] * 4
    assert world.upstream.requests[TARBALL] == 1
    for _ in range(2):
        assert await statuses(node, *dropped.values()) == [404, 404]
        await world.advance(minutes=10)
    assert (await node("mirror", "export", str(world.folder / "export.tar"))).code == 0


async def test_a_wrong_key_can_be_reverted_with_tls(world):
    file = world.folder / "wrong.pem"
    file.write_bytes(signing_key.public_key_pem(signing_key.generate()))
    for settings in ({}, {"upstream_public_key_file": str(file)}, {"offline": "true"}):
        assert await statuses(await world.start("hub", **TLS, **settings), *FILES) == [200] * 4


async def test_an_import_of_marked_files_needs_the_setting_and_the_option(world):
    source, file = await world.start("source", **TLS), str(world.folder / "export.tar")
    world.upstream.enter(Phase.NO_RSA)
    await statuses(source, *FILES)
    assert "--trust-tls" in (await source("mirror", "export", file)).out
    for settings, options in (({}, ["--trust-tls"]), (TLS, [])):
        target = await world.start("target", offline="true", **settings)
        refused = await target("mirror", "import", file, *options)
        assert (refused.code, SETTING in refused.err, await marked(target)) == (1, True, [])
    for _ in range(2):
        assert (await target("mirror", "import", file, "--trust-tls")).code == 0
    assert await statuses(target, *FILES) == [200] * 4
    assert await marked(target) == await marked(source)
    target = await world.start("target", offline="true")
    doctor, refused = await target("doctor"), await get(target, TARBALL)
    assert (doctor.code, SETTING in doctor.out) == (1, True)
    assert (refused.status, SETTING.encode() in refused.body) == (503, True)


async def test_import_hub_accepts_unsigned_files_only_with_the_option(world):
    node = await world.start("hub", upstream_enabled="false")
    await node.hub.user("mara")
    world.upstream.enter(Phase.NO_RSA)
    command = ["import", "hub", world.upstream.url, "--user", "mara", "--no-owners"]
    command += ["--public-key", str(world.folder / "upstream.pem")]
    command += ["--ca-file", str(world.folder / "upstream-ca.pem")]
    refused = await node(*command)
    assert (refused.code, "--trust-tls" in refused.err) == (7, True)
    redirect(world.upstream, "localhost")
    assert (await node(*command, "--trust-tls")).code == 7
    world.upstream.outage = None
    done = await node(*command, "--trust-tls")
    assert (done.code, "HTTPS alone" in done.out + done.err) == (0, True)
    assert await statuses(node, TARBALL) == [200]


@pytest.mark.parametrize("basis", ["key", "setting", "neither"])
@pytest.mark.parametrize(
    ("url", "levels"),
    [
        ("https://repo.hex.pm", []),
        ("https://proxy.example", ["note"]),
        ("http://repo.hex.pm", ["bad"]),
    ],
)
async def test_an_upstream_that_could_forge_files_is_reported(
    world, monkeypatch, basis, url, levels
):
    if basis == "key":
        monkeypatch.setattr(verification, "hexpm_key", KEY.public_key)
    node = await world.start("hub", upstream_repo_url=url, **TLS if basis == "setting" else {})
    found = [each.level for each in (await trust_report.build(node.hub.hub.mirror)).findings]
    assert found == ([] if basis == "neither" else ["note", *levels])
