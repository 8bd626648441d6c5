"""Exports with imported advisories between a 0.4.0 and a current CLI and hub."""

import json
from contextlib import ExitStack

import pytest

from tests.end_to_end.support.mirror_settings import mirroring
from tests.hexhub.formats.advisories.osv_records import advisory
from tests.hexhub.packages import package
from tests.support.node import ROOT, RunningNode
from tests.upgrade import releases
from tests.upgrade.released_cli import hexhub

pytestmark = pytest.mark.subject("mirror")


def test_an_earlier_hub_imports_an_export_with_advisories(tmp_path):
    code = releases.check_out(releases.V0_4_0)
    with ExitStack() as stack:

        def start(name, settings, root=ROOT):
            (tmp_path / name).mkdir()
            node = RunningNode(tmp_path / name, settings, root)
            stack.callback(node.stop)
            return node

        upstream = start("upstream", {})
        upstream.create_user("mara")
        upstream.must_publish(package("acorn"), upstream.create_key("mara", "api"))
        (tmp_path / "upstream.pem").write_text(upstream.public_key())
        settings = mirroring(upstream.url, tmp_path / "upstream.pem")
        new, old = start("new", settings), start("old", settings | {"OFFLINE": "true"}, code)
        file, osv = str(tmp_path / "export.tar"), tmp_path / "osv.json"
        osv.write_text(json.dumps(advisory()))
        new.command("mirror", "add", "acorn")
        new.command("advisory", "import", str(osv))
        new.command("mirror", "export", file)

        assert hexhub(code, old, "mirror", "import", file).code == 0
        assert old.request("GET", "/tarballs/acorn-1.0.0.tar").status == 200
