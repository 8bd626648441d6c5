"""The mirror commands between a 0.3.0 and a current CLI and hub."""

import json
from contextlib import ExitStack

import pytest

from tests.end_to_end.support.mirror_settings import mirroring
from tests.hexhub.packages import package
from tests.support.locks import mix_lock
from tests.support.node import ROOT, RunningNode
from tests.upgrade import releases
from tests.upgrade.released_cli import hexhub

pytestmark = pytest.mark.subject("mirror")


def test_either_cli_exports_and_imports_with_either_hub(tmp_path):
    code = releases.check_out(releases.V0_3_0)
    with ExitStack() as stack:

        def start(name, settings, root=ROOT):
            (tmp_path / name).mkdir()
            node = RunningNode(tmp_path / name, settings, root)
            stack.callback(node.stop)
            return node

        upstream = start("upstream", {})
        upstream.create_user("mara")
        upstream.must_publish(package("oak"), upstream.create_key("mara", "api"))
        (tmp_path / "upstream.pem").write_text(upstream.public_key())
        settings = mirroring(upstream.url, tmp_path / "upstream.pem")
        old, new = start("old", settings, code), start("new", settings | {"OFFLINE": "true"})
        lock, file = tmp_path / "mix.lock", str(tmp_path / "export.tar")
        lock.write_bytes(mix_lock({"oak": "1.0.0"}))

        assert hexhub(ROOT, old, "mirror", "add", "--lock", str(lock)).code == 0
        done = hexhub(ROOT, old, "mirror", "add", "oak")
        assert (done.code, "use --lock, or upgrade the hub" in done.stdout) == (1, True), done

        old.create_user("root")
        old.command("user", "admin", "root")
        remote = {"HEXHUB_HUB": old.url, "HEXHUB_API_KEY": old.create_key("root", "admin")}
        for environment in ({}, remote):
            done = hexhub(ROOT, old, "mirror", "export", file, "--json", **environment)
            assert (done.code, "freshness is unknown" in done.stderr) == (0, True), done
            stale = [row["path"] for row in json.loads(done.stdout)["stale"]]
            assert stale == ["names", "versions", "packages/oak"]

        done = hexhub(ROOT, new, "mirror", "import", file)
        assert (done.code, "3 files were stale" in done.stderr) == (0, True), done
        assert new.request("GET", "/tarballs/oak-1.0.0.tar").status == 200
        for root, node in ((ROOT, old), (code, old), (code, new)):
            assert hexhub(root, node, "mirror", "import", file).code == 0
        assert hexhub(code, new, "mirror", "export", file).code == 0
