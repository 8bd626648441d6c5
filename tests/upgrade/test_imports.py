"""A repeated import repairs what the import of 0.3.0 got wrong."""

import json

from tests.hexhub.packages import Requirement, package
from tests.support.node import ROOT, RunningNode
from tests.support.source_registry import FINGERPRINT, Registry
from tests.upgrade import releases


def test_an_import_by_0_3_is_repaired_after_the_upgrade(tmp_path):
    old = releases.check_out(releases.V0_3_0)
    private, public = Registry("acme"), Registry("hexpm")
    private.add(package("billing", requirements={"ledger": Requirement("~> 1.0")}))
    private.add(package("ledger"), retired="leaks")
    public.add(package("oak"), owners={"nora": "full"})
    folder = str(private.build().write(tmp_path / "registry"))
    node = RunningNode(tmp_path, {"XDG_CACHE_HOME": str(tmp_path / "cache")}, old)

    def run(*words):
        output = node.try_command(*words, "--user", "mara", "--json")
        return output.code, json.loads(output.stdout)

    try:
        node.create_user("mara")
        node.create_user("nora")
        node.create_organization("acme", "mara")
        node.command("user", "admin", "mara")
        with public.build().serve() as url:
            static = ("import", "static", folder, "--repository", "acme")
            hub = ("import", "hub", url, "--fingerprint", FINGERPRINT)
            assert (run(*static)[0], run(*hub)[0]) == (0, 0)

            node.root = ROOT
            node.stop()
            node.restart()
            release = node.request("GET", "/api/packages/oak/releases/1.0.0")
            assert json.loads(release.body)["publisher"] is None
            code, report = run(*static)
            assert (code, report["counts"]) == (0, {"release there": 2, "dependencies repaired": 1})
            code, report = run(*hub)
            assert code == 0, report
            assert report["counts"] == {"release there": 1, "owner imported": 1, "owner removed": 1}
    finally:
        node.stop()
