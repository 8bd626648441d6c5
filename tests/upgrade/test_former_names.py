"""Names that an earlier release deleted are withheld after the upgrade, unless they are served."""

from __future__ import annotations

import json
from contextlib import ExitStack

from tests.end_to_end.support.mirror_settings import mirroring
from tests.hexhub.packages import package
from tests.support.node import RunningNode
from tests.support.polling import until
from tests.upgrade import releases


def test_upgrade_withholds_deleted_names_and_lists_served_ones(tmp_path):
    with ExitStack() as stack:

        def start(name, settings, **more):
            (tmp_path / name).mkdir()
            node = RunningNode(tmp_path / name, settings, **more)
            stack.callback(node.stop)
            return node

        upstream = start("upstream", {})
        (tmp_path / "upstream.pem").write_text(upstream.public_key())
        settings = mirroring(upstream.url, tmp_path / "upstream.pem")
        settings["DATA_DIR"] = str(tmp_path / "data")
        old = start("old", settings, root=releases.check_out(releases.V0_3_0))
        for node in (old, upstream):
            node.create_user("mara")
        ours, theirs = (node.create_key("mara", "api") for node in (old, upstream))
        names = ("removed", "reverted", "served")
        for name in names:
            old.must_publish(package(name), ours)
            upstream.must_publish(package(name), theirs)
        old.command("package", "remove", "hexpm/removed", "--reason", "a mistake", "--yes")
        for name in names[1:]:
            path = f"/api/packages/{name}/releases/1.0.0"
            assert old.request("DELETE", path, key=ours).status == 204
        assert old.request("GET", "/packages/served").status == 200
        old.command("mirror", "export", str(tmp_path / "export.tar"))  # waits until it is stored
        assert old.stop() == 0

        new = start("new", settings)

        def states():
            found = json.loads(new.command("package", "clashes", "--json"))
            return {row["name"]: row["state"] for row in found}

        until(lambda: states().get("served") == "served", "the backfill")
        found = {name: new.request("GET", f"/packages/{name}").status for name in names}
        assert found == {"removed": 404, "reverted": 404, "served": 200}
        assert "the upstream package is served" in new.command("package", "clashes")
