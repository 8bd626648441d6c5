"""mix installs the dependency line that a package page offers while rules block newer releases."""

from __future__ import annotations

import re
from html import unescape

import pytest

from tests.end_to_end.support.mirror_settings import mirroring
from tests.end_to_end.support.mix import Mix, write_project
from tests.support.node import RunningNode
from tests.support.packages import mix_project, tarball

pytestmark = [pytest.mark.subject("setup"), pytest.mark.mix]


@pytest.fixture(scope="module")
def upstream(tmp_path_factory):
    running = RunningNode(tmp_path_factory.mktemp("upstream"), {})
    try:
        running.create_user("author")
        key = running.create_key("author", "api")
        for version in ("1.0.0", "1.1.0", "1.2.0", "2.0.0"):
            running.must_publish(tarball("elm", version, mix_project("elm", version)), key)
        yield running
    finally:
        running.stop()


@pytest.fixture(scope="module")
def settings(upstream, tmp_path_factory):
    key = tmp_path_factory.mktemp("key") / "upstream.pem"
    key.write_text(upstream.public_key())
    return mirroring(upstream.url, key)


@pytest.mark.parametrize("path", ["/repo", ""], ids=["merged", "transparent"])
def test_mix_installs_the_offered_dependency_snippet(node, upstream, tmp_path, path):
    node.command("rules", "cooldown", "7d")
    node.command("rules", "allow", "elm", "--version", "< 1.2.0")
    # The page adds a bound only on a hub whose clients use the transparent mirror.
    fetched = node.request("GET", f"{path}/packages/elm", headers={"user-agent": "Hex/2.6.0"})
    assert fetched.status == 200
    page = node.request("GET", "/packages/elm", headers={"Accept": "text/html"}).body.decode()
    (markup,) = re.findall(r'aria-label="mix.exs"[^>]*>(.*?)</pre>', page)
    line = unescape(re.sub("<[^>]*>", "", markup))
    project = write_project(tmp_path, "consumer", "0.1.0", f"[{line}]")
    key = tmp_path / "key.pem"
    key.write_text((node if path else upstream).public_key())
    mix = Mix(tmp_path / "home", {"HEX_API_URL": f"{node.url}/api"})
    mix.run(project, "hex.repo", "set", "hexpm", "--url", node.url + path, "--public-key", str(key))
    mix.run(project, "deps.get")
    assert ':elm, "1.1.0"' in (project / "mix.lock").read_text()
