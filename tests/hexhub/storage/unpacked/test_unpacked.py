"""Archives unpacked into packs."""

from __future__ import annotations

import gzip
import io
import os
import tarfile
from pathlib import Path

import pytest

from hexhub.errors import Malformed
from hexhub.storage.damage import Damaged
from hexhub.storage.unpacked import File, Pack, archives
from tests.hexhub.hubs import Person, TestHub
from tests.support.packages import docs_archive, tarball
from tests.support.polling import eventually

GOLDEN = Path(__file__).parents[3] / "golden"


def archive(*members: tuple[tarfile.TarInfo, bytes]) -> bytes:
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w") as tar:
        for info, content in members:
            info.size = len(content)
            tar.addfile(info, io.BytesIO(content))
    return gzip.compress(buffer.getvalue())


def test_files_round_trip_through_a_pack(tmp_path: Path) -> None:
    files = {"b.png": os.urandom(900), "a.txt": b"a" * 5000, "empty": b""}
    pack = Pack.build([File(*each) for each in files.items()]).save(tmp_path / "x.pack")
    assert {path: pack.read(entry) for path, entry in pack.entries.items()} == files
    assert list(pack.entries) == sorted(files)
    assert pack.entries["a.txt"].gzipped
    assert not pack.entries["b.png"].gzipped
    again = Pack.open(tmp_path / "x.pack")
    assert again.read(again.entries["a.txt"]) == b"a" * 5000


@pytest.mark.parametrize("length", [0, 5, 20, -1])
def test_a_pack_that_was_cut_short_is_not_opened(tmp_path: Path, length: int) -> None:
    path = tmp_path / "x.pack"
    Pack.build([File("a.txt", b"a" * 500)]).save(path)
    path.write_bytes(path.read_bytes()[:length])
    with pytest.raises(Malformed):
        Pack.open(path)


def test_a_pack_is_written_whole_or_not_at_all(tmp_path: Path) -> None:
    with pytest.raises(Malformed):
        Pack.build(archives.docs_files(b"no archive")).save(tmp_path / "x.pack")
    assert list(tmp_path.iterdir()) == []


@pytest.mark.parametrize("name", ["/etc/passwd", "../up", "a/../../up", "a\\b", "x" * 2000])
def test_paths_that_leave_their_folder_are_dropped(name: str) -> None:
    archive_bytes = archive(
        (tarfile.TarInfo(name), b"evil"), (tarfile.TarInfo("./good//x"), b"good")
    )
    assert list(archives.docs_files(archive_bytes)) == [File("good/x", b"good")]


def test_links_and_devices_are_dropped() -> None:
    link = tarfile.TarInfo("link")
    link.type, link.linkname = tarfile.SYMTYPE, "/etc/passwd"
    device = tarfile.TarInfo("device")
    device.type = tarfile.CHRTYPE
    archive_bytes = archive((link, b""), (device, b""), (tarfile.TarInfo("a"), b"a"))
    assert list(archives.docs_files(archive_bytes)) == [File("a", b"a")]


def test_an_oversized_archive_is_rejected(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(archives, "SIZE_MAX", 1000)
    with pytest.raises(Malformed, match="too big"):
        list(archives.docs_files(archive((tarfile.TarInfo("a"), b"a" * 2000))))


def test_too_many_files_are_refused(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(archives, "FILES_MAX", 3)
    many = [(tarfile.TarInfo(f"f{number}"), b"") for number in range(10)]
    with pytest.raises(Malformed, match="too many"):
        list(archives.docs_files(archive(*many)))


@pytest.mark.parametrize("path", sorted((GOLDEN / "docs").iterdir()), ids=lambda path: path.name)
def test_golden_docs_are_read_or_refused_cleanly(path: Path) -> None:
    try:
        files = list(archives.docs_files(path.read_bytes()))
    except Malformed:
        return
    assert all(".." not in file.path and not file.path.startswith("/") for file in files)


@pytest.mark.parametrize("path", sorted((GOLDEN / "bad").iterdir()), ids=lambda path: path.name)
def test_bad_tarballs_are_read_or_refused_cleanly(path: Path) -> None:
    try:
        files = list(archives.package_files(path.read_bytes()))
    except Malformed:
        return
    assert all(".." not in file.path.split("/") and not file.path.startswith("/") for file in files)


def test_links_of_a_package_lead_to_files_inside_of_it(tmp_path: Path) -> None:
    files = [
        File("docs/README.md", b"# Hi"),
        File("README.md", b"docs/README.md", link=True),
        File("docs/again", b"../README.md", link=True),
        File("out", b"../../etc/passwd", link=True),
        File("round", b"round", link=True),
    ]
    pack = Pack.build(files).save(tmp_path / "x.pack")
    for path in ("docs/README.md", "README.md", "docs/again"):
        found = pack.find(path)
        assert found is not None
        assert pack.read(found) == b"# Hi"
    assert pack.find("out") is pack.find("round") is None


def test_a_folder_listing_is_paginated(tmp_path: Path) -> None:
    paths = ["a", "lib-x/a", "lib/a", "lib/b/c", "lib/d", "lib0", "z"]
    pack = Pack.build([File(path, b"12") for path in paths[::-1]]).save(tmp_path / "x.pack")
    listed, count, size = pack.list_folder("lib", 1, 5)
    assert ([entry.path for entry in listed], count, size) == (["lib/b/c", "lib/d"], 3, 6)
    assert [entry.path for entry in pack.list_folder("", 0, 9)[0]] == sorted(paths)
    assert pack.list_folder("li", 0, 9) == ([], 0, 0)


async def test_a_pack_is_cached_and_rebuilt_after_deletion(hub: TestHub, mara: Person) -> None:
    await mara.publish(tarball("ecto", "1.0.0", {"README.md": b"# Hi"}))
    await mara.post(
        "/api/packages/ecto/releases/1.0.0/docs", data=docs_archive({"index.html": b"x"})
    )
    with hub.hub.store.view() as view:
        from hexhub.schema import Release

        release = view.get(Release, "hexpm", "ecto", "1.0.0")
    assert release is not None
    pack = await hub.hub.files.unpacked.get("package", release.outer_checksum)
    assert pack.read(pack.entries["README.md"]) == b"# Hi"
    assert await hub.hub.files.unpacked.get("package", release.outer_checksum) is pack
    hub.hub.files.unpacked.clear()
    again = await hub.hub.files.unpacked.get("package", release.outer_checksum)
    assert again is not pack
    assert again.entries == pack.entries


async def test_an_archive_that_cannot_be_read_is_tried_once(
    hub: TestHub, mara: Person, monkeypatch: pytest.MonkeyPatch
) -> None:
    await mara.publish(tarball("ecto", "1.0.0", {f"f{number}": b"" for number in range(5)}))
    monkeypatch.setattr(archives, "FILES_MAX", 3)
    first = await hub.nobody.get("/packages/ecto/1.0.0/files", Accept="text/html")
    assert (first.status, b"too many files" in first.body) == (404, True)
    monkeypatch.setattr(archives, "package_files", None)
    again = await hub.nobody.get("/packages/ecto/1.0.0/files", Accept="text/html")
    assert (again.status, b"too many files" in again.body) == (404, True)


async def test_a_package_of_many_files_is_unpacked_when_it_is_published(
    hub: TestHub, mara: Person, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("hexhub.sites.api.releases.MANY_FILES", 3)
    await mara.publish(tarball("few", "1.0.0", {f"f{number}": b"" for number in range(3)}))
    await mara.publish(tarball("many", "1.0.0", {f"f{number}": b"" for number in range(4)}))
    packs = hub.folder / "data/unpacked/package"
    await eventually(lambda: len(list(packs.glob("*.pack"))) == 1)


async def test_an_archive_that_is_not_stored_is_reported_as_damage(hub: TestHub) -> None:
    with pytest.raises(Damaged):
        await hub.hub.files.unpacked.get("docs", bytes(32))
