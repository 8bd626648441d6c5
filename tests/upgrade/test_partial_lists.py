"""A branch of an earlier release reads the marked files of an offline central hub."""

from contextlib import ExitStack

import pytest

from tests.end_to_end.support.mirror_settings import mirroring
from tests.hexhub.packages import package
from tests.support.node import ROOT, RunningNode
from tests.upgrade import releases

pytestmark = pytest.mark.subject("mirror")


@releases.previous_and(releases.V0_6_0)
def test_an_earlier_branch_accepts_partial_files(tmp_path, release):
    with ExitStack() as stack:

        def start(name, settings, root=ROOT):
            (tmp_path / name).mkdir()
            node = RunningNode(tmp_path / name, settings, root)
            stack.callback(node.stop)
            (tmp_path / f"{name}.pem").write_text(node.public_key())
            return node, mirroring(node.url, tmp_path / f"{name}.pem")

        upstream, settings = start("upstream", {})
        upstream.create_user("mara")
        upstream.must_publish(package("acorn"), upstream.create_key("mara", "api"))
        outside, _ = start("outside", settings)
        outside.command("mirror", "add", "acorn")
        outside.command("mirror", "export", file := str(tmp_path / "export.tar"))
        central, settings = start("central", settings | {"OFFLINE": "true"})
        central.command("mirror", "import", file)
        settings |= {"UPSTREAM_REPO_URL": f"{central.url}/repo"}
        branch, _ = start("branch", settings, releases.check_out(release))
        for path in ("/names", "/versions", "/packages/acorn", "/tarballs/acorn-1.0.0.tar"):
            response = branch.request("GET", path)
            assert response.status == 200
            assert response.body == central.request("GET", f"/repo{path}").body
