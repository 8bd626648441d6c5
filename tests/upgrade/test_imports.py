"""Imports into a 0.3.0 hub, and the repair of what its own import got wrong."""

import json

from tests.hexhub.packages import Requirement, docs, package
from tests.support.node import ROOT, RunningNode
from tests.support.source_registry import FINGERPRINT, Registry
from tests.upgrade import releases


def test_import_into_an_old_hub_is_unverified_and_repaired_after_the_upgrade(tmp_path):
    old = releases.check_out(releases.V0_3_0)
    private, public, changed = Registry("acme"), Registry("hexpm"), Registry("acme")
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

            node.root = ROOT  # the new CLI, while the old node still runs
            public.add(package("pine"), owners={"nora": "full"}, retired="leaks", docs=docs())
            public.build()
            node.environment["HEXHUB_API_KEY"] = node.create_key("mara", "admin")
            for more in ((), ("--hub", node.url)):
                code, report = run(*more, *hub)
                assert (code, list(report["unverified"])) == (10, ["hub"])
                assert (report["skipped"], report["differences"]) == ({}, {})

            for name in ("elm", "yew"):
                owners = {"mara": "full", "nora": "maintainer"}
                changed.add(package(name), owners=owners, retired="leaks", docs=docs())
            with changed.build().serve() as other:
                again = ("import", "hub", other, "--fingerprint", FINGERPRINT)
                again += ("--repository", "acme")
                node.command("org", "member", "add", "acme", "nora")
                assert run(*again)[1]["counts"]["release imported"] == 2
                key = node.create_key("mara", "api", name="changes")
                release = "releases/1.0.0"
                for path in (
                    f"elm/{release}/retire",
                    f"elm/{release}/docs",
                    "elm/owners/nora",
                    f"yew/{release}",
                ):
                    deleted = node.request("DELETE", f"/api/repos/acme/packages/{path}", key=key)
                    assert deleted.status == 204
                report = run(*again)[1]
            assert report["counts"] == {"release there": 1, "owner there": 1}
            assert set(report["differences"]) == {
                "retirement of elm 1.0.0",
                "docs of elm 1.0.0",
                "owner nora of elm",
                "yew-1.0.0.tar",
            }

            node.stop()
            node.restart()
            code, report = run(*static)
            assert (code, report["counts"]) == (0, {"release there": 2, "dependencies repaired": 1})
            code, report = run(*hub)
            assert code == 0, report
            assert report["counts"] == {
                "release there": 2,
                "docs there": 1,
                "owner there": 2,
                "owner removed": 1,
            }
    finally:
        node.stop()
