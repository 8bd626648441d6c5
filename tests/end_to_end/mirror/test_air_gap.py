"""Real mix against an offline hub that was filled by `mirror add NAME`."""

from __future__ import annotations

from contextlib import ExitStack

import pytest

from hexhub.formats.dependencies import lockfile
from tests.end_to_end.support import hex_clients
from tests.end_to_end.support.mirror_settings import mirroring
from tests.end_to_end.support.mix import Mix, write_project
from tests.support.node import RunningNode
from tests.support.packages import Requirement, mix_project, tarball

pytestmark = [pytest.mark.subject("mirror"), pytest.mark.mix]

RELEASES = (
    ("deep", "1.0.0", {}),
    ("extra", "1.0.0", {"deep": Requirement("~> 1.0")}),
    ("leaf", "1.0.0", {}),
    ("leaf", "1.9.0", {}),
    (
        "top",
        "1.0.0",
        {"leaf": Requirement("~> 1.0.0"), "extra": Requirement("~> 1.0", optional=True)},
    ),
    ("top", "1.1.0", {"deep": Requirement("~> 1.0")}),
)


@pytest.fixture(scope="module")
def offline(tmp_path_factory):
    """The offline hub, and the file with the upstream's public key."""
    with ExitStack() as stack:

        def start(settings):
            node = RunningNode(tmp_path_factory.mktemp("node"), settings)
            stack.callback(node.stop)
            return node

        upstream, folder = start({}), tmp_path_factory.mktemp("transfer")
        upstream.create_user("author")
        key = upstream.create_key("author", "api")
        for name, version, needs in RELEASES:
            files = mix_project(name, version)
            body = tarball(name, version, files, requirements=needs, build_tools=["mix"])
            upstream.must_publish(body, key)
        (folder / "upstream.pem").write_text(upstream.public_key())
        settings = mirroring(upstream.url, folder / "upstream.pem")
        outside, inside = start(settings), start(settings | {"OFFLINE": "true"})
        outside.command("mirror", "add", "top@~> 1.0.0")
        outside.command("mirror", "export", str(folder / "mirror.tar"))
        inside.command("mirror", "import", str(folder / "mirror.tar"))
        yield inside, folder / "upstream.pem"


@pytest.mark.parametrize("client", hex_clients.WITH_EXTRA)
def test_mix_resolves_to_the_prefetched_versions(offline, client, tmp_path):
    (node, upstream_key), variables = offline, hex_clients.require(client).environment
    (tmp_path / "hub.pem").write_text(node.public_key())
    project = write_project(tmp_path, "shop", "1.0.0", '[{:top, "~> 1.0"}, {:leaf, "~> 1.0"}]')
    # The merged repository resolves without a lock file. The transparent mirror then uses it.
    for path, key in (("/repo", tmp_path / "hub.pem"), ("", upstream_key)):
        mix = Mix(tmp_path / f"home{len(path)}", variables)
        mix.run(
            project, "hex.repo", "set", "hexpm", "--url", node.url + path, "--public-key", str(key)
        )
        output = mix.run(project, "deps.get")
        locked = lockfile.read("mix.lock", (project / "mix.lock").read_bytes()).releases
        assert {each.name: each.version for each in locked} == {"top": "1.0.0", "leaf": "1.0.0"}
        assert (project / "deps/top/mix.exs").exists()
        assert "Failed to fetch" not in output, output
        mix.run(project, "deps.clean", "--all")
