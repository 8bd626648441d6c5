"""Every format of a complete mirror's export and of its index remains readable."""

import pytest

from hexhub.cli.mirroring.bundle import FORMAT
from tests.ports import free_port
from tests.support import generated_upstream, listed_files
from tests.support.node import RunningNode
from tests.upgrade import releases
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


def test_an_earlier_release_refuses_it_and_names_the_remedy(saved, tmp_path, request):
    release = {3: releases.V0_9_0, 4: releases.V0_10_0}[request.node.callspec.params["saved"]]
    node = RunningNode(tmp_path, offline(saved), releases.check_out(release))
    try:
        done = node.try_command("mirror", "import", str(saved / "full.tar"))
    finally:
        assert node.stop() == 0
    assert done.code == 2
    assert "upgrade HexHub" in done.text


def test_the_default_format_and_a_resend_reach_0_10_0(tmp_path):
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
    node = RunningNode(tmp_path / "old", offline(tmp_path), releases.check_out(releases.V0_10_0))
    try:
        for words in (("import", full), ("evict", "lib0"), ("import", later)):
            node.command("mirror", *words)
        counts = node.operator("GET", "/mirror/stats")["cached"]
    finally:
        assert node.stop() == 0
    assert counts["packages"]["files"] == PACKAGES
