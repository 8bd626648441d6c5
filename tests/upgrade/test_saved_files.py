"""The files that users saved from earlier releases still work. write_saved_files.py wrote them."""

import json
from contextlib import contextmanager

import pytest
import yaml

from tests.hexhub.packages import package
from tests.ports import free_port
from tests.support.node import RunningNode
from tests.upgrade import releases
from tests.upgrade.test_upgrade import unpack
from tests.upgrade.write_saved_files import SETTINGS, archive_of, mirror_settings

RELEASES = list(dict.fromkeys((*releases.ALL.values(), releases.FOURTH)))
WITH_CONFIGURATION = [commit for commit in RELEASES if commit != releases.FIRST]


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


@pytest.mark.parametrize("commit", RELEASES)
def test_exports_work_on_a_new_hub(commit, tmp_path):
    saved = saved_by(commit, tmp_path)
    settings = mirror_settings(f"http://127.0.0.1:{free_port()}", saved / "upstream.pem")
    with running(tmp_path, settings | {"OFFLINE": "true"}) as node:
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
            assert yaml.safe_load(node.command("export")) == expected


@pytest.mark.parametrize("commit", WITH_CONFIGURATION)
def test_an_attestation_and_hub_yaml_match_the_upgraded_hub(commit, tmp_path):
    saved = saved_by(commit, tmp_path)
    (saved / "core.tar").write_bytes(package("core"))
    with running(saved, SETTINGS) as node:
        node.command("apply", "-f", str(saved / "hub.yaml"))
        node.command("apply", "-f", str(saved / "hub.yaml"), "--plan", "--exit-code")

        node.environment["HEX_API_KEY"] = node.create_key("mara", "api", "repositories", name="v")
        verify = ("verify", str(saved / "core.tar"), "--hub", node.url, "--organization", "acme")
        printed = node.command(*verify, "--attestation", str(saved / "attestation.json"))
        assert "saved attestation: signed by the current key" in printed
