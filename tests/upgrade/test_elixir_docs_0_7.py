"""0.7.0 cannot prefetch Elixir's documentation, but imports an export that contains it."""

from contextlib import ExitStack

from tests.end_to_end.support.mirror_settings import mirroring
from tests.hexhub.packages import docs, package
from tests.support.elixir_docs import add_elixir
from tests.support.node import ROOT, RunningNode
from tests.support.source_registry import PEM, Registry
from tests.upgrade import releases
from tests.upgrade.released_cli import hexhub


def test_an_older_hub_imports_the_export(tmp_path):
    code, upstream = releases.check_out(releases.V0_7_0), Registry("hexpm")
    upstream.add(package("oak"), docs=docs())
    add_elixir(upstream, "1.18.4")
    key, export = tmp_path / "upstream.pem", str(tmp_path / "export.tar")
    key.write_bytes(PEM)
    with upstream.build().serve() as url, ExitStack() as stack:

        def start(name, root, **settings):
            (tmp_path / name).mkdir()
            node = RunningNode(tmp_path / name, mirroring(url, key) | settings, root)
            stack.callback(node.stop)
            return node

        new, old = start("new", ROOT), start("old", code, OFFLINE="true")
        new.command("mirror", "add", "oak", "--with-docs")
        new.command("mirror", "export", export)
        done = hexhub(code, old, "mirror", "import", export)
        assert done.code == 0, done
        assert old.request("GET", "/docs/elixir-1.18.4.tar.gz").status == 200
