"""Unmodified Gleam follows docs/gleam.md, and a cluster serves Git from any node."""

from __future__ import annotations

import os
import re
import sys
from pathlib import Path

import pytest

from tests.end_to_end.support import balancers
from tests.end_to_end.support.clean import Machine, blocks
from tests.hexhub.sites.git_remotes import NEW, REFS, REMOTE, UPLOAD, commit, want
from tests.programs import require
from tests.support import members
from tests.support.git import git
from tests.support.node import ROOT
from tests.support.polling import until

pytestmark = pytest.mark.subject("clients")


def test_gleam_follows_the_manual(node, mara, outside, tmp_path):
    for program in ("gleam", "git", "escript", "curl"):
        require(program)
    node.create_organization("acme", admin="mara")
    read_key = node.create_key("mara", "repository:acme", name="fetch")
    manual = (ROOT / "docs/gleam.md").read_text().replace("https://hub.example.com", node.url)
    path = f"{Path(sys.executable).parent}:{os.environ['PATH']}"
    variables = {"PATH": path, "GIT_TERMINAL_PROMPT": "0", **outside.environment}

    def section(title, key=mara):
        return [re.sub(r"\bKEY\b", key, text) for _, text in blocks(manual, f"## {title}")]

    def project(name, dependencies, code):
        (tmp_path / name / "src").mkdir(parents=True)
        head = f'name = "{name}"\nversion = "1.0.0"\ndescription = "A"\nlicences = ["MIT"]\n'
        (tmp_path / name / "gleam.toml").write_text(head + dependencies)
        (tmp_path / name / "README.md").write_text(name)
        (tmp_path / name / f"src/{name}.gleam").write_text(code)
        return Machine(tmp_path, tmp_path / name, variables)

    Machine(tmp_path, tmp_path, variables).run(*section("Store an API key", read_key))
    publish, with_curl = section("Publish a package")
    project("my_package", "", "pub fn value() { 4200 }").run(publish)
    project("other", "", "pub fn value() { 1 }").run(with_curl.replace("my_package", "other"))

    dependencies, create, pins = section("Publish a library with private dependencies")
    code = "import my_package\npub fn value() { my_package.value() + 42 }"
    library = project("my_library", dependencies, code)
    library.run(create)
    (library.directory / "private_deps/gleam.toml").write_text(pins)
    library.run(publish.replace("my_package", "my_library"))
    release = node.request("GET", "/api/repos/acme/packages/my_library/releases/1.0.0", key=mara)
    assert release.json()["has_docs"]

    dependencies, run = section("Use a private library in a project")
    code = "import my_library\npub fn main() { echo my_library.value() }"
    app = project("shop", dependencies, code)
    assert "4242" in app.run(run)
    check = f"HEX_API_KEY={mara} hexhub check manifest.toml --fail low --hub {node.url}"
    assert "2 releases in manifest.toml, nothing found" in app.run(check)
    app.run("rm -rf build && gleam check")  # from the pinned commits

    node.command("key", "revoke", "fetch", "--user", "mara")
    refused = app.try_run(f"rm -rf build && {run}")
    assert refused.code != 0
    assert re.search("Authentication failed|could not read Username", refused.text), refused.text
    assert read_key not in node.log_text()


def test_any_node_serves_a_fetch_even_without_a_quorum(tmp_path):
    cluster = members.start(tmp_path, 3, WORKERS="2", HEXHUB_README_PICTURES="false")
    try:
        cluster.wait_until_healthy()
        first = cluster.leader
        second, third = cluster.others(first)
        first.create_user("mara")
        first.create_organization("acme", admin="mara")
        key = first.create_key("mara", "api", "repositories")
        doomed = first.create_key("mara", "repositories", name="doomed")
        first.must_publish(NEW, key, "acme")
        packs = {
            each.request("POST", UPLOAD, key=doomed, body=want(commit(NEW))).body
            for each in cluster
        }
        assert [pack[:12] for pack in packs] == [b"0008NAK\nPACK"]
        assert len({each.request("GET", REFS, key=doomed).body for each in cluster}) == 1
        first.command("key", "revoke", "doomed", "--user", "mara")
        for each in cluster:
            assert each.request("GET", REFS, key=doomed).status == 401
            assert each.request("POST", UPLOAD, key=doomed, body=want(commit(NEW))).status == 401

        (tmp_path / ".netrc").write_text(f"machine 127.0.0.1 login x password {key}\n")
        for program in ("nginx", "haproxy", "caddy"):
            with balancers.in_front_of(program, cluster.nodes, tmp_path / program) as balancer:
                git(
                    tmp_path, "clone", f"http://127.0.0.1:{balancer.port}{REMOTE}", f"via-{program}"
                )
            assert (tmp_path / f"via-{program}/text").read_text() == "new"

        settings = {
            name: first.environment[name] for name in ("CLUSTERING_ENABLED", "CLUSTER_NODES")
        }
        replica = members.MemberNode(
            tmp_path / "edge", "edge", settings | {"CLUSTER_ROLE": "replica"}
        )
        cluster.nodes.append(replica)
        until(lambda: replica.request("GET", "/health/ready").status == 200, "the replica")
        git(tmp_path, "clone", replica.url + REMOTE, "via-replica")
        assert git(tmp_path / "via-replica", "rev-parse", "HEAD") == commit(NEW)

        first.kill()
        second.kill()
        until(lambda: not third.state()["quorum"], "the loss of the quorum")
        until(lambda: third.request("GET", REFS, key=key).status == 200, "stale reads")
        git(tmp_path, "clone", third.url + REMOTE)
        assert (tmp_path / "core/text").read_text() == "new"
    finally:
        cluster.stop()
