"""Every format of a complete mirror's export and of its index remains readable."""

import json
import tarfile

import pytest

from hexhub.cli.mirroring.bundle import FORMAT, MANIFEST
from scripts.signing_chain import root_settings
from tests.ports import free_port
from tests.support import generated_upstream, listed_files
from tests.support.node import ROOT, RunningNode
from tests.upgrade import released_cli, releases
from tests.upgrade.saved_stores import unpack
from tests.upgrade.write_complete_export import PACKAGES, archive_of
from tests.upgrade.write_saved_files import mirror_settings

FORMATS = range(3, FORMAT + 1)


@pytest.fixture(params=FORMATS)
def saved(request, tmp_path):
    unpack(archive_of(request.param), tmp_path / "saved")
    return tmp_path / "saved"


def offline(saved):
    url = f"http://127.0.0.1:{free_port()}"
    return mirror_settings(url, saved / "upstream.pem") | {"OFFLINE": "true"}


def test_a_full_and_a_later_export_are_imported(saved, tmp_path):
    node = RunningNode(tmp_path, offline(saved))
    try:
        for name in ("full.tar", "later.tar"):
            assert f"Last transfer: {name}" in node.command("mirror", "import", str(saved / name))
        report = listed_files.check(f"{node.url}/repo", node.public_key())
        counts = node.operator("GET", "/mirror/stats")["cached"]
    finally:
        assert node.stop() == 0
    assert (report.faults, counts["packages"]["files"]) == ([], PACKAGES)
    assert report.files == PACKAGES + counts["tarballs"]["files"]


def test_an_index_omits_its_files_from_a_new_export(saved, tmp_path):
    with generated_upstream.serving(tmp_path / "upstream", PACKAGES, plain=True) as upstream:
        node = RunningNode(tmp_path, upstream.settings)
        try:
            node.command("mirror", "complete", "on", "--wait")
            since = ("--since", str(saved / "later.tar.index"))
            printed = node.command("mirror", "export", str(tmp_path / "new.tar"), *since)
        finally:
            assert node.stop() == 0
    assert int(printed.split()[1]) <= 2 + PACKAGES  # the lists, and entries with another signature


def format_of(file):
    with tarfile.open(file) as archive:
        return json.load(archive.extractfile(MANIFEST))["format"]


@pytest.mark.parametrize("is_node_old", [True, False], ids=["old node", "new node"])
def test_format_3_of_0_12_0_is_imported_and_continued_in_format_4(tmp_path, is_node_old):
    """The two commands take turns. 0.12.0 is the last release that writes format 3."""
    old = releases.check_out(releases.V0_12_0)
    files = [str(tmp_path / f"week-{week}.tar") for week in range(3)]
    with generated_upstream.serving(
        tmp_path / "upstream", PACKAGES, plain=True, has_rsa=True
    ) as upstream:
        (tmp_path / "upstream.pem").write_text(upstream.public_key)
        roots = root_settings(tmp_path / "upstream")  # 0.12.0 refuses these settings
        settings = {name: text for name, text in upstream.settings.items() if name not in roots}
        code, settings = (old, settings) if is_node_old else (ROOT, upstream.settings)
        node = RunningNode(tmp_path, settings, code)
        node.environment = {k: v for k, v in node.environment.items() if k not in roots}
        try:
            node.command("mirror", "complete", "on", "--wait")
            for week, code in enumerate((old, ROOT, old)):
                since = ("--since", files[week - 1], "--resend", f"lib{week}") if week else ()
                done = released_cli.hexhub(code, node, "mirror", "export", files[week], *since)
                assert done.code == 0, done
            expected = upstream.stats()["files"]
        finally:
            assert node.stop() == 0
    assert list(map(format_of, files)) == [3, 4, 4]
    (tmp_path / "offline").mkdir()
    node = RunningNode(tmp_path / "offline", offline(tmp_path) | roots)
    try:
        for week, file in enumerate(files):
            if week:
                node.command("mirror", "evict", "--yes", f"lib{week}")
            node.command("mirror", "import", file)
        report = listed_files.check(f"{node.url}/repo", node.public_key())
    finally:
        assert node.stop() == 0
    assert (report.faults, report.files) == ([], expected)


def test_an_earlier_release_refuses_it_and_names_the_remedy(saved, tmp_path, request):
    release = {3: releases.V0_9_0, 4: releases.V0_10_0}[request.node.callspec.params["saved"]]
    node = RunningNode(tmp_path, offline(saved), releases.check_out(release))
    try:
        done = node.try_command("mirror", "import", str(saved / "full.tar"))
    finally:
        assert node.stop() == 0
    assert done.code == 2
    assert "upgrade HexHub" in done.text


def test_the_default_format_and_a_resend_reach_0_11_0(tmp_path):
    full, later = str(tmp_path / "full.tar"), str(tmp_path / "later.tar")
    with generated_upstream.serving(
        tmp_path / "upstream", PACKAGES, plain=True, has_rsa=True
    ) as upstream:
        (tmp_path / "upstream.pem").write_text(upstream.public_key)
        node = RunningNode(tmp_path, upstream.settings)
        try:
            node.command("mirror", "complete", "on", "--wait")
            node.command("mirror", "export", full)
            node.command("mirror", "export", later, "--since", full, "--resend", "lib0")
        finally:
            assert node.stop() == 0
    (tmp_path / "old").mkdir()
    node = RunningNode(tmp_path / "old", offline(tmp_path), releases.check_out(releases.V0_11_0))
    try:
        for words in (("import", full), ("evict", "lib0"), ("import", later)):
            node.command("mirror", *words)
        counts = node.operator("GET", "/mirror/stats")["cached"]
    finally:
        assert node.stop() == 0
    assert counts["packages"]["files"] == PACKAGES
