"""A complete mirror's full export and later changes reach an offline hub."""

import tarfile

import pytest

from hexhub.cli.framework.node import Failed
from hexhub.cli.mirroring import bundle, bundle_batches
from hexhub.domain.operations import mirror_transfers
from hexhub.formats.crypto import signing_key
from hexhub.formats.repository import transfer_batch
from hexhub.formats.repository.registry import Severity
from hexhub.schema import CachedFile
from tests.hexhub.mirror.complete.fills import FILES, RELEASES, configure, filled, follow, offered
from tests.hexhub.mirror.read_ahead import walks
from tests.hexhub.mirror.read_ahead.walks import mirror_of, output, request
from tests.hexhub.mirror.release_checks import NO_ROOTS, gate

pytestmark = pytest.mark.extended


@pytest.fixture(autouse=True)
def small_batches(monkeypatch):
    monkeypatch.setattr(transfer_batch, "FILES_MAX", 3)


@pytest.fixture
async def offline(world):
    return await world.start("offline", serving_mode="hot", hexhub_offline="true")


async def export(world, node, name, since=None):
    file = str(world.folder / name)
    await output(node, "export", file, *(("--since", f"{since}.index") if since else ()))
    return file


async def week(world, node, name, since):
    await follow(world, node, days=7)
    await follow(world, node)
    return await export(world, node, name, since)


def batch_paths(file):
    with tarfile.open(file) as archive:
        members = [each for each in archive if each.name.startswith("batches/")]
        batches = (transfer_batch.from_tar(archive.extractfile(each).read()) for each in members)
        return {each.path for batch in batches for each in batch}


async def test_an_offline_hub_serves_the_whole_mirror(world, node, offline):
    done = await node("mirror", "export", file := str(world.folder / "full.tar"))
    assert (done.code, done.err) == (0, "")
    assert "Exported 1" in done.out
    assert "Mirror: complete as of" in done.out
    assert filled(node) == FILES  # an export is no use
    assert not [path for path in world.upstream.requests if path not in ("/names", "/versions")]
    done = await offline("mirror", "import", file)
    assert (done.code, done.err) == (0, "")
    assert "full.tar of" in done.out
    assert await offered(offline) == RELEASES
    assert not filled(offline)  # backups omit only those
    await world.advance(days=10)
    assert "10 days old" in (await offline("mirror", "stats")).out


async def test_an_import_commits_every_batch_before_it_ends(world, node, offline):
    file = await export(world, node, "full.tar")
    offline.hub.clock.stop()  # so that the cache index writes nothing in the background
    await output(offline, "import", file)
    with offline.hub.hub.store.view() as view:
        assert {row.path for row in view.scan(CachedFile)} >= batch_paths(file) != set()


async def test_a_later_transfer_has_only_the_changes(world, node, offline):
    await output(offline, "import", full := await export(world, node, "full.tar"))
    assert await offered(offline) == RELEASES
    world.upstream.publish("fir", "1.0.0")
    world.upstream.publish("elm", "1.2.0", needs=["fir"])
    world.upstream.remove("ash", "1.1.0")
    world.upstream.set_advisories("oak", "1.0.0", Severity.HIGH)
    second = await week(world, node, "second.tar", full)
    tarballs = {"tarballs/fir-1.0.0.tar", "tarballs/elm-1.2.0.tar"}
    entries = {f"packages/{name}" for name in ("ash", "elm", "fir", "oak")}
    assert batch_paths(second) == tarballs | entries
    assert (await offline("mirror", "import", second)).code == 0
    expected = {"ash": ["1.0.0", "2.0.0-rc.1"], "elm": ["1.0.0", "1.1.0", "1.2.0"]}
    expected |= {"fir": ["1.0.0"], "oak": ["1.0.0"]}
    assert await offered(offline) == expected
    admin = await offline.hub.user("mara")
    assert await gate(admin, "oak", "1.0.0") == {"advisory"}
    assert await gate(admin, "ash", "1.1.0") == {"removed"}
    assert batch_paths(await week(world, node, "third.tar", second)) == {"packages/oak"}

    for older in (full, second):
        await output(offline, "import", older)
        assert await offered(offline) == expected
        assert await gate(admin, "oak", "1.0.0") == {"advisory"}


async def test_a_withdrawn_advisory_ends_with_a_later_transfer(world, node, offline):
    world.upstream.set_advisories("oak", "1.0.0", Severity.HIGH)
    await follow(world, node)
    await output(offline, "import", file := await export(world, node, "full.tar"))
    world.upstream.set_advisories("oak", "1.0.0")
    admin = await offline.hub.user("mara")
    for name, findings in (("second.tar", {"advisory"}), ("third.tar", {"passed"})):
        await output(offline, "import", file := await week(world, node, name, file))
        assert await gate(admin, "oak", "1.0.0") == findings


async def test_a_skipped_transfer_is_named_until_it_is_imported(world, node, offline):
    await output(offline, "import", full := await export(world, node, "full.tar"))
    world.upstream.publish("oak", "1.1.0")
    second = await week(world, node, "second.tar", full)
    world.upstream.publish("oak", "1.2.0")
    done = await offline("mirror", "import", await week(world, node, "third.tar", second))
    assert (done.code, "second.tar are missing" in done.err) == (10, True)
    assert (await offered(offline))["oak"] == ["1.0.0", "1.2.0"]
    assert "second.tar" in (await offline("doctor")).out
    await output(offline, "import", second)
    assert (await offered(offline))["oak"] == ["1.0.0", "1.1.0", "1.2.0"]
    assert "second.tar" not in (await offline("doctor")).out


async def test_an_interrupted_import_resumes(world, node, offline, monkeypatch):
    file, sent, upload = await export(world, node, "full.tar"), [], bundle_batches.upload

    def interrupt_once(options, route, query, data):
        if "number" in query:
            sent.append(query["number"])
            if sent == ["0", "1"]:
                raise Failed("the connection was lost")
        return upload(options, route, query, data)

    monkeypatch.setattr(bundle_batches, "upload", interrupt_once)
    assert (await offline("mirror", "import", file)).code == 1
    assert "only in part" in (await offline("mirror", "stats")).out
    await output(offline := await world.start("offline", hexhub_offline="true"), "import", file)
    assert sent == ["0", "1", "1", "2"]
    assert await offered(offline) == RELEASES


@pytest.mark.parametrize("damage", ["truncated", "half", "changed byte"])
async def test_a_damaged_transfer_changes_nothing_that_was_served(world, node, offline, damage):
    await output(offline, "import", full := await export(world, node, "full.tar"))
    world.upstream.publish("oak", "1.1.0")
    second = world.folder / await week(world, node, "second.tar", full)
    data = second.read_bytes()
    with tarfile.open(second) as archive:
        batch, manifest = archive.getmember("batches/0.tar"), archive.getmember(bundle.MANIFEST)
    middle = batch.offset_data + batch.size // 2
    changed = data[:middle] + bytes([data[middle] ^ 1]) + data[middle + 1 :]
    second.write_bytes(
        {"truncated": data[: manifest.offset], "half": data[:middle]}.get(damage, changed)
    )
    done = await offline("mirror", "import", str(second))
    assert done.code == (1 if damage == "changed byte" else 2)
    assert "again" in done.out + done.err
    assert await offered(offline) == RELEASES
    second.write_bytes(data)
    await output(offline, "import", str(second))
    assert (await offered(offline))["oak"] == ["1.0.0", "1.1.0"]


async def test_the_hub_verifies_each_file_of_a_batch(world, node, offline, monkeypatch):
    encode = transfer_batch.encode

    def replace_tarball(files):
        forged = (
            transfer_batch.TransferredFile("tarballs/oak-1.0.0.tar", b"other", files[0].at)
            if files
            else None
        )
        return encode([forged if each.path == forged.path else each for each in files])

    monkeypatch.setattr(transfer_batch, "encode", replace_tarball)
    done = await offline("mirror", "import", await export(world, node, "full.tar"))
    assert (done.code, "its checksum differs" in done.out) == (1, True)
    assert (await offered(offline)).keys() == {"ash", "elm"}


async def test_a_wrong_key_fails_for_the_lists_alone(world, node):
    (key := world.folder / "other.pem").write_bytes(
        signing_key.public_key_pem(signing_key.generate())
    )
    other = await world.start(
        "other", hexhub_offline="true", upstream_public_key_file=str(key), **NO_ROOTS
    )
    done = await other("mirror", "import", await export(world, node, "full.tar"))
    assert (done.code, done.out.count("has a bad signature")) == (1, 2)


@pytest.mark.parametrize("cause", ["not filled", "paused"])
async def test_an_unusable_export_fails(world, empty_node, cause):
    if cause == "paused":
        await follow(world, empty_node)
        await configure(empty_node, paused=True)
    done = await empty_node("mirror", "export", str(world.folder / "full.tar"))
    assert done.code != 0
    assert ("resume" if cause == "paused" else "status --wait") in done.err
    assert not list(world.folder.glob("full.tar*"))


async def test_an_export_whose_manifest_no_hub_accepts_fails(world, offline, node, monkeypatch):
    await output(offline, "import", await export(world, node, "full.tar"))
    monkeypatch.setattr(bundle, "MANIFEST_SIZE_MAX", 1000)
    done = await offline("mirror", "export", str(world.folder / "again.tar"))
    assert (done.code, "too many files" in done.err) == (1, True)


@pytest.mark.parametrize("since", ["missing.tar", "full.tar", "upstream.pem"])
async def test_a_wrong_index_is_refused(world, node, since):
    file = await export(world, node, "full.tar")
    (world.folder / "upstream.pem.index").write_text("{}")
    done = await node("mirror", "export", file, "--since", str(world.folder / since))
    assert done.code == 2, done


async def test_withheld_names_are_neither_exported_nor_imported(world, node, offline):
    for hub, name in ((node, "ash"), (offline, "elm")):
        assert (await hub("package", "reserve", name)).code == 0
    file = await export(world, node, "full.tar")
    assert not [path for path in batch_paths(file) if "ash" in path]
    assert (await output(offline, "import", file))["skipped"] >= 3
    assert (await offered(offline)).keys() == {"oak"}


async def test_imported_packages_are_followed_only_after_a_request(world, node):
    other = await world.start("other", serving_mode="hot")
    await output(other, "import", await export(world, node, "full.tar"))
    await request(other, "/repo/packages/oak")
    await walks.follow(world, other)
    world.upstream.requests.clear()
    for name in ("elm", "oak"):
        world.upstream.publish(name, "1.5.0")
    await walks.follow(world, other)
    assert walks.unrequested(other) == {"tarballs/oak-1.5.0.tar"}
    await walks.follow(world, other, days=200)
    assert {row.path for row in mirror_of(other).index.all()} >= FILES


async def test_developers_find_every_package(world, node, offline):
    await output(offline, "import", await export(world, node, "full.tar"))
    (found,) = (await request(offline, "/api/packages?search=as")).value
    assert (found["name"], found["latest_stable_version"]) == ("ash", "1.1.0")
    assert found["meta"]["licenses"] == ["MIT"]
    assert (await request(offline, "/api/packages?search=name:o*")).value[0]["name"] == "oak"
    page = (await request(offline, "/packages?search=el", Accept="text/html")).body
    assert b"/packages/elm" in page
    page = await request(offline, "/packages/elm", Accept="text/html")
    assert (page.status, b"1.1.0" in page.body, b"not cached" in page.body) == (200, True, False)


async def test_mix_discards_its_entry_of_a_package_that_a_transfer_removed(world, node, offline):
    await output(offline, "import", full := await export(world, node, "full.tar"))
    world.upstream.remove("oak", "1.0.0")
    second = await week(world, node, "second.tar", full)
    assert (await offline("mirror", "import", second)).code == 0
    mix = {"User-Agent": "hex_core/0.19.0 hex/2.6.0"}
    entry = await offline.hub.nobody.get("/repo/packages/oak", **mix)
    assert (entry.status, "oak was removed" in entry.headers["x-hex-message"]) == (200, True)
    assert (await offline.hub.nobody.get("/repo/packages/fir", **mix)).status == 503


async def test_the_gate_names_the_date_of_offline_data(world, node, offline, monkeypatch):
    monkeypatch.setattr(bundle_batches, "SYSTEM_CLOCK", node.hub.clock)
    await output(offline, "import", full := await export(world, node, "full.tar"))
    await output(offline, "import", await week(world, node, "second.tar", full))
    await world.advance(days=200)
    lock = b'[{<<"oak">>,{pkg,<<"oak">>,<<"1.0.0">>},0}].'
    report = await (await offline.hub.user("mara")).post("/api/check?format=text", data=lock)
    with offline.hub.hub.store.view() as view:
        day = mirror_transfers.state(view).newest.created_at.date()
    assert day > mirror_of(offline).index.get("packages/oak").validated_at.date()
    assert f"removals after {day} may be missing" in report.body.decode()


async def test_an_import_lists_only_the_new_removals(world, node, offline):
    await output(offline, "import", file := await export(world, node, "full.tar"))
    for name, count in (("ash", 0), ("elm", 1)):
        world.upstream.remove(name, "1.1.0")
        file = await week(world, node, f"{name}.tar", file)
        for _ in range(2):  # an interrupted import is repeated
            text = (await offline("mirror", "import", file)).out
            listed = [line.split()[0] for line in text.splitlines() if line.startswith("tarballs/")]
            assert listed == [f"tarballs/{name}-1.1.0.tar"]
            assert ("An earlier transfer had 1 of the removals" in text) == bool(count)
    rows = (await output(offline, "import", file))["files"]
    assert [row.get("repeated") for row in rows if row["status"] == "removed"] == [True, None]


async def test_a_mistyped_name_is_explained_offline(world, node, offline):
    await output(offline, "import", await export(world, node, "full.tar"))
    for route in ("/repo", ""):
        entry = await offline.hub.nobody.get(f"{route}/packages/oka")
        assert entry.status == 503
        assert "had no package named oka on " in entry.headers["x-hex-message"]
    await output(offline, "evict", "--yes", "elm")
    listed = await offline.hub.nobody.get("/packages/elm")
    assert (listed.status, "x-hex-message" in listed.headers) == (503, False)


async def test_denying_a_removed_package_prints_no_warning_about_its_name(world, node):
    world.upstream.publish("elmm", "1.0.0")
    assert (await request(node, "/repo/packages/elm")).status == 200
    await follow(world, node)
    world.upstream.remove("elmm", "1.0.0")
    await follow(world, node, minutes=5)
    await follow(world, node)
    for name, is_unknown in (("elmm", False), ("ellm", True)):
        denied = await node("rules", "deny", name)
        assert (denied.code, "matches no known package" in denied.err) == (0, is_unknown)
