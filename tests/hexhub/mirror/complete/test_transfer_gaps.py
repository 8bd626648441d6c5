"""An offline hub reports what its transfers lack, and each gap and refusal has a remedy."""

import gzip
import io
import json
import os
import tarfile
from datetime import UTC, datetime
from hashlib import sha256, sha512

import pytest

from hexhub.cli.common import tar_files
from hexhub.cli.mirroring import bundle
from hexhub.errors import Malformed
from hexhub.formats.repository import transfer_batch
from hexhub.formats.repository.registry import Severity
from hexhub.formats.repository.transfer_batch import TransferredFile
from hexhub.schema import AuditRecord
from tests.hexhub.backup.command_support import SECRET
from tests.hexhub.browser import Browser
from tests.hexhub.mirror.complete.fills import FILES, RELEASES, configure, follow, offered
from tests.hexhub.mirror.complete.format_3 import convert_to_format_3
from tests.hexhub.mirror.read_ahead.walks import mirror_of, output, request
from tests.hexhub.mirror.release_checks import add_rules, gate, settle

pytestmark = pytest.mark.extended

PASSWORD = "a long test passphrase"
OTP = "/builds/otp/amd64/ubuntu-24.04"


@pytest.fixture
async def offline(world):
    return await world.start("offline", serving_mode="hot", hexhub_offline="true")


@pytest.fixture
def export(world, node):
    async def run(name, *options, since=None):
        await follow(world, node, hours=2)
        await follow(world, node)
        file = str(world.folder / name)
        await output(node, "export", file, *options, *(("--since", since) if since else ()))
        return file

    return run


async def administrator(node):
    await node.hub.user("root", admin=True, password=PASSWORD)
    browser = Browser(node.hub)
    await browser.sign_in("root", PASSWORD)
    return browser


def manifest_of(file):
    with tarfile.open(file) as archive:
        return json.load(archive.extractfile(bundle.MANIFEST))


async def test_every_interface_shows_a_gap_and_its_remedy(world, node, offline, export):
    await add_rules(node, "deny oak == 1.1.0")
    world.upstream.publish("oak", "1.1.0")
    await output(offline, "import", full := await export("full.tar"))
    assert manifest_of(full)["transfer"]["exceptions"] == ["tarballs/oak-1.1.0.tar"]
    text = (await offline("status")).out
    assert "complete as of" in text
    assert ("except 1 file (0 gaps)" in text, "has gaps" in text) == (True, False)

    assert "nothing will be fetched again" in (await offline("mirror", "evict", "elm")).err
    assert (await offline("mirror", "evict", "elm", "--yes")).code == 0
    text = (await offline("doctor")).out
    assert "except 4 files (3 gaps)" in text
    assert "--since full.tar.index --resend elm" in text
    assert "The imported mirror has gaps" in (await offline("status")).out
    admin = await administrator(offline)
    assert "except 4 files" in (await admin.get("/admin")).text
    assert "tarballs/elm-1.1.0.tar" in (await admin.get("/admin/upstream")).text
    for page in ("/admin/cached-packages", "/admin/cached-packages/ash"):
        assert "nothing will be fetched again" in " ".join((await admin.get(page)).text.split())
    metrics = (await offline.hub.nobody.get("/metrics")).body.decode()
    assert 'hexhub_mirror_transfer_files{state="gap"} 3.0' in metrics
    assert "\nhexhub_mirror_transfer_timestamp_seconds 1." in metrics

    done = await offline("mirror", "import", second := await export("second.tar", since=full))
    assert (done.code, "--since second.tar.index --resend elm" in done.err) == (10, True)
    await output(offline, "import", await export("third.tar", "--resend", "elm", since=second))
    assert await offered(offline) == RELEASES
    with offline.hub.hub.store.view() as view:
        audited = [
            row.params["name"] for row in view.scan(AuditRecord) if row.action == "mirror.import"
        ]
    assert sorted(audited) == ["full.tar", "second.tar", "third.tar"]


async def test_status_shows_a_gap_and_its_repair_immediately(offline, export):
    await output(offline, "import", full := await export("full.tar"))
    await offline("doctor")
    await output(offline, "evict", "--yes", "elm")
    assert "The imported mirror has gaps" in (await offline("status")).out
    await output(offline, "import", await export("second.tar", "--resend", "elm", since=full))
    assert "gap" not in (await offline("status")).out


async def test_the_remedy_does_not_address_the_offline_hub(offline, export):
    await output(offline, "import", full := await export("full.tar"))
    await output(offline, "evict", "--yes", "elm")
    admin = await offline.hub.user("root", admin=True, permissions=("admin",))
    second, url = await export("second.tar", since=full), offline.hub.url
    for words in (["mirror", "import", second], ["doctor"]):
        done = await offline("--hub", url, *words, HEXHUB_API_KEY=admin.authorization)
        assert "hexhub mirror export resend-" in done.out + done.err
        assert f"hexhub --hub {url} mirror complete exceptions" in done.out + done.err


async def test_format_3_confirms_only_the_gaps_of_an_eviction(world, node, offline, export):
    await add_rules(node, "deny oak == 1.1.0")
    world.upstream.publish("oak", "1.1.0")
    convert_to_format_3(full := await export("full.tar"))
    await output(offline, "import", full)
    state = (await output(offline, "stats"))["transfer"]
    assert (state["unconfirmed"], state["gaps"]) == (1, 0)
    assert "in format 4 names the exceptions" in (await offline("doctor")).out
    assert "The imported mirror" not in (await offline("status")).out
    await output(offline, "evict", "--yes", "--path", "tarballs/elm-1.0.0.tar")
    convert_to_format_3(second := await export("second.tar", since=full))
    done = await offline("mirror", "import", second)
    assert (done.code, done.err.rstrip().endswith("--resend elm")) == (10, True)

    third = await export("third.tar", "--resend", "elm", since=second)
    assert manifest_of(third)["format"] == 4
    await output(offline, "import", third)
    state = (await output(offline, "stats"))["transfer"]
    assert (state["unconfirmed"], state["gaps"], state["excluded"]) == (0, 0, 1)


async def test_format_3_is_not_written(world, node):
    done = await node("mirror", "export", str(world.folder / "full.tar"), "--format", "3")
    assert (done.code, "omit --format" in done.err) == (2, True)
    assert not list(world.folder.glob("full.tar*"))


async def test_a_denied_and_evicted_package_is_no_gap(offline, export):
    await output(offline, "import", await export("full.tar"))
    await add_rules(offline, "deny elm")
    assert (await offline("mirror", "evict", "--yes", "elm")).code == 0
    assert "except 3 files (0 gaps)" in (await offline("doctor")).out


async def test_evicted_lists_are_a_gap(offline, export):
    await output(offline, "import", full := await export("full.tar"))
    await output(offline, "evict", "--yes", "--path", "versions")
    assert (await output(offline, "stats"))["transfer"]["command"].endswith("full.tar.index")
    await output(offline, "import", await export("second.tar", since=full))


async def test_a_repeated_export_is_not_a_skipped_transfer(world, offline, export):
    await output(offline, "import", full := await export("full.tar"))
    await output(offline, "import", await export("second.tar", since=full))
    world.upstream.publish("oak", "1.1.0")
    second = await export("second.tar", since=full)
    await output(offline, "import", await export("third.tar", since=second))
    assert (await offered(offline))["oak"] == ["1.0.0", "1.1.0"]


async def test_a_replaced_transfer_stays_replaced_in_the_weekly_chain(offline, export):
    await output(offline, "import", full := await export("full.tar"))
    third = await export("third.tar", since=await export("second.tar", since=full))
    done = await offline("mirror", "import", third)
    assert (done.code, "--since full.tar.index" in done.err) == (10, True)
    await output(offline, "import", await export("resend.tar", since=full))
    await output(offline, "import", await export("fourth.tar", since=third))


async def test_the_cleanup_deletes_only_removed_releases(world, offline, export):
    await output(offline, "import", full := await export("full.tar"))
    for name in ("ash", "elm"):
        world.upstream.remove(name, "1.1.0")
    assert (await offline("mirror", "import", await export("next.tar", since=full))).code == 0
    assert "mirror evict --removed" in (await offline("mirror", "stats")).out
    for words, evicted in ((["elm"], ["elm"]), (["--dry-run"], ["ash"]), ([], ["ash"]), ([], [])):
        rows = await output(offline, "evict", "--yes", "--removed", *words)
        assert [row["path"] for row in rows] == [f"tarballs/{e}-1.1.0.tar" for e in evicted]
    assert (await output(offline, "stats"))["transfer"]["gaps"] == 0
    assert (await offline("mirror", "evict", "--yes", "--removed", "--path", "versions")).code == 2
    assert (await offline("mirror", "evict", "--yes", "--removed", "Elm")).code == 3


@pytest.mark.parametrize("state", ["complete", "paused", "not filled"])
async def test_the_requested_files_are_exported_in_any_state(world, empty_node, offline, state):
    if state != "not filled":
        await follow(world, empty_node)
    await output(empty_node, "add", "oak")
    await configure(empty_node, paused=state == "paused")
    file = str(world.folder / "project.tar")
    if state != "complete":
        assert "--requested" in (await empty_node("mirror", "export", file)).err
    await output(empty_node, "export", file, "--requested")
    assert manifest_of(file)["format"] == 1
    await output(offline, "import", file)
    assert await offered(offline) == {"oak": ["1.0.0"]}


@pytest.mark.parametrize("options", ["--requested --format 4", "--resend oak", "--format 2"])
async def test_contradictory_options_are_refused(world, node, options):
    done = await node("mirror", "export", str(world.folder / "a.tar"), *options.split())
    assert done.code == 2


async def test_a_mistyped_resend_warns(world, node, export):
    since = ("--since", await export("full.tar"))
    done = await node(
        "mirror", "export", str(world.folder / "b.tar"), *since, "--resend", "oak,Elm"
    )
    assert (done.code, done.err.rstrip().endswith("no stored file of Elm")) == (0, True)


async def test_an_extracted_export_is_plain_tar_and_is_imported(world, offline, export):
    folder, paths = world.folder / "media", set()
    with tarfile.open(await export("full.tar")) as archive:
        for member in archive:
            (folder / member.name).parent.mkdir(parents=True, exist_ok=True)
            (folder / member.name).write_bytes(archive.extractfile(member).read())
    for batch in (folder / "batches").iterdir():
        with tarfile.open(batch) as archive:
            paths.update(archive.getnames())
    assert paths == FILES | {transfer_batch.TAR_INDEX}
    (batch := folder / "batches/0.tar").rename(outside := world.folder / "outside")
    batch.symlink_to(outside)
    assert (await offline("mirror", "import", str(folder))).code == 1
    outside.replace(batch)
    await output(offline, "import", str(folder))
    assert await offered(offline) == RELEASES


def test_a_batch_is_a_tar_archive_of_exactly_its_files():
    at = datetime(2026, 1, 1, tzinfo=UTC)
    files = [
        TransferredFile(f"tarballs/{'a' * length}", bytes(range(256)) * size, at, "tag")
        for length, size in ((1, 0), (91, 2), (92, 1), (600, 3))
    ]
    data = transfer_batch.to_tar(files)
    with tarfile.open(fileobj=io.BytesIO(data)) as archive:
        found = [(each.name, archive.extractfile(each).read()) for each in archive]
    assert found[1:] == [(each.path, each.body) for each in files]
    assert transfer_batch.from_tar(data) == files
    for damaged in (b"", data[:3000], data.replace(b"tarballs/a\0", b"tarballs/b\0")):
        with pytest.raises(Malformed):
            transfer_batch.from_tar(damaged)


async def test_a_later_export_does_not_repeat_the_advisories_of_an_entry(
    world, node, offline, export
):
    for version in RELEASES["ash"]:
        world.upstream.set_advisories("ash", version, Severity.HIGH)
    await output(offline, "import", full := await export("full.tar"))
    await request(node, "/repo/packages/ash")
    assert mirror_of(node).facts.get("ash").facts
    await output(offline, "import", later := await export("later.tar", since=full))
    assert manifest_of(later)["facts"] == []
    assert await gate(await offline.hub.user("mara"), "ash", "1.0.0") == {"advisory"}


@pytest.mark.parametrize("options", [(), ("--requested",)])
async def test_a_backup_without_an_imported_file_prunes_nothing(world, node, options):
    backups = world.folder / "backups"
    settings = {"HEXHUB_BACKUP_DIR": str(backups), "HEXHUB_BACKUP_KEEP": "1"}
    offline = await world.start("offline", offline="true", SECRET_KEY_BASE=SECRET, **settings)
    await output(node, "add", "oak")
    await output(node, "export", file := str(world.folder / "a.tar"), *options)
    await output(offline, "import", file)
    await settle(offline)
    assert (await offline("backup", "run")).code == 0
    intact = set(backups.glob("*.tar*"))
    checksum = mirror_of(offline).index.get("tarballs/oak-1.0.0.tar").checksum.hex()
    (stored,) = (world.folder / "offline").rglob(f"*{checksum[-32:]}")
    stored.unlink()
    await world.advance(hours=1)
    done = await offline("backup", "run")
    assert (done.code != 0, "oak-1.0.0.tar" in done.out + done.err) == (True, True)
    assert set() < intact < set(backups.glob("*.tar*"))


@pytest.mark.parametrize(("value", "warns"), [("50", True), ("50G", False), ("0", False)])
async def test_a_quota_without_a_unit_warns(offline, value, warns):
    done = await offline("mirror", "set", "quota", value)
    assert (done.code, "50 means 50 bytes" in done.err) == (0, warns)


async def test_unreadable_media_name_the_next_step(world, offline, export, monkeypatch):
    plain, file = (world.folder / await export("full.tar")).read_bytes(), world.folder / "file"
    monkeypatch.setenv("HEXHUB_DATA_DIR", str(world.folder))
    monkeypatch.delenv("TMPDIR", raising=False)
    monkeypatch.setattr(tar_files, "free_bytes", lambda path: 100)
    for data, advice in ((b"PK\x03\x04", "extract it"), (gzip.compress(plain), "decompress it")):
        file.write_bytes(data)
        assert advice in (await offline("mirror", "import", str(file))).err
    os.mkfifo(pipe := world.folder / "pipe")
    assert "is a pipe" in (await offline("mirror", "import", str(pipe))).err


def list_builds(world, **builds):
    lines = ""
    for name, body in builds.items():
        name = name.replace("OTP_", "OTP-").replace("_", ".")
        world.upstream.files[f"{OTP}/{name}.tar.gz"] = body
        lines += f"{name} {'a' * 40} 2026-01-01T00:00:00Z {sha256(body).hexdigest()}\n"
    world.upstream.files[f"{OTP}/builds.txt"] = lines.encode()


@pytest.mark.parametrize("is_complete", [True, False])
async def test_a_transfer_has_the_successor_of_a_build(world, offline, is_complete):
    node = await world.start("source", upstream_builds_url=world.upstream.url)
    await configure(node, complete=is_complete)
    list_builds(world, OTP_27_3=b"old")
    assert (await request(node, f"{OTP}/OTP-27.3.tar.gz")).status == 200
    await follow(world, node)
    await world.transfer(node, offline)
    for patch, is_read_ahead in ((1, False), (2, True)):
        list_builds(world, OTP_27_3=b"old", **{f"OTP_27_3_{patch}": b"new"})
        await follow(world, node, hours=3)
        if is_read_ahead:
            await request(node, f"{OTP}/builds.txt")
            await mirror_of(node).read_ahead.toolchains.run()
        await world.transfer(node, offline)
        assert f"OTP-27.3.{patch}".encode() in (await request(offline, f"{OTP}/builds.txt")).body
        assert (await request(offline, f"{OTP}/OTP-27.3.{patch}.tar.gz")).body == b"new"


async def test_a_new_build_is_served_although_a_successor_is_missing(world, offline):
    node = await world.start("source", upstream_builds_url=world.upstream.url)
    list_builds(world, OTP_26_2=b"old")
    assert (await request(node, f"{OTP}/OTP-26.2.tar.gz")).status == 200
    await world.transfer(node, offline)
    await mirror_of(node).eviction.evict_path(f"{OTP[1:]}/OTP-26.2.tar.gz")
    list_builds(world, OTP_26_2=b"old", OTP_26_2_1=b"patch", OTP_28_0=b"new")
    await world.advance(hours=3)
    assert (await request(node, f"{OTP}/OTP-28.0.tar.gz")).status == 200
    await world.transfer(node, offline)
    assert (await request(offline, f"{OTP}/OTP-28.0.tar.gz")).body == b"new"


@pytest.mark.parametrize("damaged", ["hex.csv", "hex.csv.signed", "1.18.0/hex-3.1.0-otp-27.ez"])
async def test_a_list_is_replaced_only_with_its_signature_and_builds(world, offline, damaged):
    def publish(signature, *builds):
        rows = ""
        for version, elixir, body in builds:
            world.upstream.files[f"/installs/{elixir}/hex-{version}-otp-27.ez"] = body
            rows += f"{version},{sha512(body).hexdigest()},{elixir},27\n"
        world.upstream.files["/installs/hex.csv"] = rows.encode()
        world.upstream.files["/installs/hex.csv.signed"] = signature
        return {k: v for k, v in world.upstream.files.items() if k.startswith("/installs/")}

    async def served(files):
        offline.hub.clock.advance(2)
        return {path: (await request(offline, path)).body for path in files}

    node = await world.start("source", upstream_builds_url=world.upstream.url)
    await configure(node, complete=True)
    old = publish(b"b2xk", ("3.0.0", "1.15.0", b"first"))
    await follow(world, node)
    await follow(world, node)
    await world.transfer(node, offline)
    new = publish(b"bmV3", ("3.0.0", "1.15.0", b"rebuilt"), ("3.1.0", "1.18.0", b"second"))
    await follow(world, node, hours=3)
    await follow(world, node)
    await output(node, "export", str(file := world.folder / "new.tar"))
    data = bytearray(file.read_bytes())
    with tarfile.open(file) as archive:
        data[archive.getmember(f"files/installs/{damaged}").offset_data] ^= 1
    (copy := world.folder / "copy.tar").write_bytes(data)
    assert (await offline("mirror", "import", str(copy))).code == 1
    assert await served(old) == old
    assert (await output(offline, "stats"))["transfer"]["missing"] == ["new.tar"]
    assert "deferred" not in await output(offline, "import", str(file))
    assert await served(new) == new


async def test_the_removals_of_a_lost_transfer_are_named(world, offline, export):
    await output(offline, "import", full := await export("full.tar"))
    world.upstream.remove("ash", "1.1.0")
    lost = await export("lost.tar", since=full)
    done = await offline("mirror", "import", await export("next.tar", since=lost))
    assert (done.code, "tarballs/ash-1.1.0.tar" in done.out) == (10, True)


@pytest.mark.parametrize(
    ("lost", "number"), [("weekly.tar", 4), ("other.tar", 4), ("other.tar", 3)]
)
async def test_a_reused_name_leads_to_a_full_export(world, offline, export, lost, number):
    await output(offline, "import", file := await export("weekly.tar"))
    for version, name in (("1.2.0", lost), ("1.3.0", "weekly.tar")):
        world.upstream.publish("ash", version)
        os.replace(f"{file}.index", last := f"{world.folder}/last.index")
        os.remove(file)
        file = await export(name, "--since", last)
    if number == 3:
        convert_to_format_3(file)
    done = await offline("mirror", "import", file)
    *_, name, option, value = done.err.split()
    assert (done.code, option, value) == (10, "--format", "4")
    await output(offline, "import", await export(name, option, value))


async def test_an_export_lists_no_installer_that_the_fill_lacks(world, offline):
    def release(version):
        world.upstream.files[f"/installs/1.18.0/hex-{version}-otp-27.ez"] = body = version.encode()
        rows = world.upstream.files.get("/installs/hex.csv", b"")
        rows += f"{version},{sha512(body).hexdigest()},1.18.0,27\n".encode()
        world.upstream.files["/installs/hex.csv"] = rows
        world.upstream.files["/installs/hex.csv.signed"] = sha256(rows).hexdigest().encode()

    node = await world.start("source", upstream_builds_url=world.upstream.url)
    await configure(node, complete=True)
    release("3.0.0")
    for path in ("/installs/hex.csv", "/installs/hex.csv.signed"):
        assert (await request(node, path)).status == 200
    await follow(world, node, hours=2)
    await follow(world, node)
    release("3.1.0")
    await output(node, "export", file := str(world.folder / "first.tar"))
    await output(offline, "import", file)
    rows = (await offline.hub.nobody.get("/installs/hex.csv")).body.decode().splitlines()
    newest = rows[-1].partition(",")[0]
    response = await offline.hub.nobody.get(f"/installs/1.18.0/hex-{newest}-otp-27.ez")
    assert response.status == 200
