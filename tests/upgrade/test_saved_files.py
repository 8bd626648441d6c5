"""The files that users saved from earlier releases still work. write_saved_files.py wrote them."""

import json
import os
import shutil
import sys
import tarfile
from contextlib import contextmanager

import pytest
import yaml

from tests.hexhub.packages import package
from tests.ports import free_port
from tests.support.git import git
from tests.support.locks import mix_lock
from tests.support.node import ROOT, RunningNode, run
from tests.upgrade import releases
from tests.upgrade.saved_stores import unpack
from tests.upgrade.write import PASSPHRASE
from tests.upgrade.write_saved_files import (
    BEFORE_0_4,
    LIBRARY,
    SETTINGS,
    TOOL,
    archive_of,
    mirror_settings,
)

RELEASES = releases.ALL
WITH_CONFIGURATION = [commit for commit in RELEASES if commit != releases.V0_1_0_INITIAL]
SINCE_0_4 = [commit for commit in RELEASES if commit not in BEFORE_0_4]
SINCE_0_7 = RELEASES[RELEASES.index(releases.V0_7_0) :]
OFFLINE = {"OFFLINE": "true", "REPOSITORY_VENDOR_KEY": "license key"}
"""The saved upstreams and sources have ports that other tests may use. hub.yaml names the key."""


@contextmanager
def running(folder, settings):
    node = RunningNode(folder, settings)
    try:
        yield node
    finally:
        assert node.stop() == 0


def saved_by(commit, tmp_path):
    unpack(archive_of(commit), tmp_path / "saved")
    return tmp_path / "saved"


def offline_mirror(saved):
    return mirror_settings(f"http://127.0.0.1:{free_port()}", saved / "upstream.pem") | OFFLINE


def without_new_keys(value):
    """Omit what an export has named since 0.12.0."""
    if isinstance(value, list):
        return list(map(without_new_keys, value))
    if not isinstance(value, dict):
        return value
    new = ("owner", "grantors", "public_packages")
    return {key: without_new_keys(each) for key, each in value.items() if key not in new}


@pytest.mark.parametrize("commit", releases.cases(RELEASES), ids=releases.label)
def test_exports_work_on_a_new_hub(commit, tmp_path):
    saved = saved_by(commit, tmp_path)
    with running(tmp_path, offline_mirror(saved)) as node:
        audit = (saved / "audit.jsonl").read_text()
        verified = json.loads(node.command("audit", "verify", "--json", stdin=audit))
        assert verified["records"] == len(audit.splitlines()) > 1
        assert node.try_command("audit", "verify", stdin=audit.replace("mara", "nils")).code == 5

        node.command("mirror", "import", str(saved / "mirror.tar"))
        assert node.request("GET", "/repo/packages/decimal").status == 200
        assert node.request("GET", "/tarballs/decimal-1.0.0.tar").body == package("decimal")

        if commit in WITH_CONFIGURATION:
            node.create_user("mara")
            node.command("apply", "-f", str(saved / "hub.yaml"))
            expected = yaml.safe_load((saved / "hub.yaml").read_text())
            exported = yaml.safe_load(node.command("export"))
            is_older = releases.is_before(commit, releases.V0_12_0)
            assert (without_new_keys(exported) if is_older else exported) == expected


@pytest.mark.parametrize("commit", releases.cases(WITH_CONFIGURATION), ids=releases.label)
def test_an_attestation_and_hub_yaml_match_the_upgraded_hub(commit, tmp_path):
    saved = saved_by(commit, tmp_path)
    (saved / "core.tar").write_bytes(package("core"))
    with running(saved, SETTINGS | OFFLINE) as node:
        node.command("apply", "-f", str(saved / "hub.yaml"))
        node.command("apply", "-f", str(saved / "hub.yaml"), "--plan", "--exit-code")

        node.environment["HEX_API_KEY"] = node.create_key("mara", "api", "repositories", name="v")
        verify = ("verify", str(saved / "core.tar"), "--hub", node.url, "--organization", "acme")
        printed = node.command(*verify, "--attestation", str(saved / "attestation.json"))
        assert "saved attestation: signed by the current key" in printed


@pytest.mark.parametrize("commit", releases.cases(SINCE_0_7), ids=releases.label)
def test_a_package_export_is_imported_with_its_facts(commit, tmp_path):
    folder = saved_by(commit, tmp_path) / "packages/repos/acme"
    with running(tmp_path, {"HEXHUB_README_PICTURES": "false"}) as node:
        node.create_user("mara")
        node.create_organization("acme", "mara")
        printed = node.command("import", "static", str(folder), "--repository=acme", "--user=mara")
        assert "were not compared" not in printed
        key = node.create_key("mara", "repositories")
        tarball = node.request("GET", "/repo/repos/acme/tarballs/core-1.0.0.tar", key=key)
        assert tarball.body == package("core")


def findings(node, name, version):
    report = node.request("POST", "/api/check", body=mix_lock({name: version})).json()
    assert report["not_checked"] == []
    return [(each["kind"], each["id"]) for row in report["findings"] for each in row["reasons"]]


def removals(node, upstream):
    rows = node.operator("GET", f"/mirror/removed?upstream={upstream}")
    return [(row["name"], row["version"]) for row in rows]


def check_removals(node):
    assert removals(node, "hexpm") == [("evil", "1.0.0"), ("pine", "1.1.0")]
    assert removals(node, "vendor") == [("pro", "1.0.0")]
    for release in removals(node, "hexpm"):
        assert findings(node, *release) == [("removed", "upstream")]
    assert findings(node, "pine", "1.0.0") == []
    assert node.request("GET", "/tarballs/pine-1.0.0.tar").body == package("pine")


def check_vendor(node, versions):
    key = node.create_key("mara", "repositories", name="reader")
    assert node.request("GET", "/upstreams/vendor/packages/pro", key=key).status == 200
    for version in versions:
        path = f"/upstreams/vendor/tarballs/pro-{version}.tar"
        assert node.request("GET", path, key=key).body == package("pro", version)
        assert node.request("GET", path).status == 404
    assert node.request("GET", "/tarballs/pro-1.1.0.tar", key=key).status != 200
    (vendor,) = node.operator("GET", "/upstreams")
    assert (vendor["name"], vendor["org"], vendor["has_key"]) == ("vendor", "acme", True)


def check_source(node, folder):
    (source,) = node.operator("GET", "/sources")["sources"]
    prefix = "/sources/" + source["url"].removeprefix("http://")
    assert node.request("GET", f"{prefix}/tool").body == TOOL
    git(folder, "clone", "--branch=v1.0.0", f"{node.url}{prefix}/library.git")
    assert (folder / "library/library.ex").read_bytes() == LIBRARY


def restore(saved):
    (saved / "passphrase").write_text(PASSPHRASE)
    command = [sys.executable, "-m", "hexhub", "backup", "restore", str(saved / "backup.tar.gz")]
    command += ["--passphrase-file", str(saved / "passphrase")]
    environment = SETTINGS | {"PATH": os.environ["PATH"], "DATA_DIR": str(saved / "data")}
    output = run(command, cwd=ROOT, environment=environment)
    assert output.code == 0, output


@pytest.mark.parametrize("origin", ["data directory", "backup"])
@pytest.mark.parametrize("commit", releases.cases(SINCE_0_4), ids=releases.label)
def test_mirror_state_survives_an_upgrade(commit, origin, tmp_path):
    saved = saved_by(commit, tmp_path)
    if origin == "backup":
        shutil.rmtree(saved / "data")
        restore(saved)
    with running(saved, SETTINGS | offline_mirror(saved)) as node:
        check_removals(node)
        check_vendor(node, ["1.0.0", "1.1.0"])
        check_source(node, tmp_path)
        if origin == "data directory":  # the backup predates the license rule
            assert node.request("GET", "/tarballs/evil-1.0.0.tar").status == 403
            node.command("rules", "remove", "license deny AGPL-*")
        assert node.request("GET", "/tarballs/evil-1.0.0.tar").body == package("evil")
        # A withdrawn retirement applies until the upstream confirms the entry again.
        assert findings(node, "leaky", "1.0.0") == [("retired", "security")]
        # Only a name that the hub would request upstream is unavailable while offline.
        statuses = [node.request("GET", f"/packages/{name}").status for name in ("former", "other")]
        assert statuses == [404, 503]


@pytest.mark.parametrize("commit", releases.cases(SINCE_0_4), ids=releases.label)
def test_a_format_2_mirror_export_is_imported(commit, tmp_path):
    saved = saved_by(commit, tmp_path)
    with tarfile.open(saved / "mirror-2.tar") as export:
        assert json.load(export.extractfile("hexhub-mirror.json"))["format"] == 2
    with running(tmp_path, offline_mirror(saved)) as node:
        node.create_user("mara")
        node.command("apply", "-f", str(saved / "hub.yaml"))
        node.command("mirror", "import", str(saved / "mirror-2.tar"))
        check_removals(node)
        check_vendor(node, ["1.1.0"])  # no signed entry verifies the removed tarball
        check_source(node, tmp_path)
