"""The current command prefetches a Git dependency through an older member."""

import json
from contextlib import ExitStack

import pytest

from tests.support.node import ROOT, RunningNode
from tests.support.origins import Origin
from tests.upgrade import releases

pytestmark = pytest.mark.subject("mirror")


@releases.previous_and(releases.V0_4_0, releases.V0_5_0, releases.V0_6_0)
def test_an_older_member_caches_the_commit_and_is_reported_if_it_cannot_scan(tmp_path, release):
    with ExitStack() as stack:
        origin = stack.enter_context(Origin(tmp_path / "origin").serve())
        commit = origin.repository("acme/lib").commit({"a": b""})
        node = RunningNode(tmp_path, {}, root=releases.check_out(release))
        stack.callback(node.stop)
        node.command("mirror", "source", "add", f"{origin.url}/acme")
        lock = tmp_path / "mix.lock"
        lock.write_text(f'%{{"lib": {{:git, "{origin.url}/acme/lib.git", "{commit}", []}}}}')
        node.create_user("mara")
        node.operator("POST", "/users/mara/admin", admin=True)
        node.environment["HEXHUB_API_KEY"] = node.create_key("mara", "admin")
        node.root = ROOT

        output = node.command("--hub", node.url, "mirror", "add", "--lock", str(lock), "--json")

        rows = json.loads(output)["files"]
        if releases.is_before(release, releases.V0_5_0):
            assert [each["status"] for each in rows] == ["fetched", "external"]
            assert "upgrade every member" in rows[1]["reason"]
        else:
            assert [each["status"] for each in rows] == ["fetched"]
