"""Mirror exports cross between a 0.3.0 hub and this release."""

from contextlib import ExitStack

import pytest

from tests.end_to_end.support.mirror_settings import mirroring
from tests.hexhub.packages import package
from tests.support.locks import mix_lock
from tests.support.node import ROOT, RunningNode
from tests.upgrade import releases

pytestmark = pytest.mark.subject("mirror")


def test_either_hub_imports_the_others_export(tmp_path):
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

        old.command("mirror", "add", "--lock", str(lock))
        old.command("mirror", "export", file)
        new.command("mirror", "import", file)
        assert new.request("GET", "/tarballs/oak-1.0.0.tar").status == 200
        new.command("mirror", "export", file)
        old.command("mirror", "import", file)
