"""The complete mirror during a rolling upgrade from 0.9.0, which would back up its files."""

import pytest

from tests.support import generated_upstream, listed_files
from tests.support.members import start
from tests.support.polling import until
from tests.upgrade import releases
from tests.upgrade.rolling import upgrade

pytestmark = pytest.mark.subject("mirror")


@pytest.fixture
def upstream(tmp_path):
    with generated_upstream.serving(tmp_path / "upstream", 10, plain=True) as running:
        yield running


def test_the_fill_starts_after_the_last_member_is_upgraded(tmp_path, upstream):
    def status(node):
        return node.operator("GET", "/mirror/complete")

    members = start(tmp_path, 3, root=releases.check_out(releases.V0_9_0), **upstream.settings)
    try:
        members.wait_until_healthy()
        first, second, old = members
        upgrade(first, members)
        second.environment["HEXHUB_MIRROR_COMPLETE"] = "true"
        upgrade(second, members)

        refused = first.try_command("mirror", "complete", "on")
        assert refused.code != 0
        assert [node.name for node in members if node.name in refused.stderr] == [old.name]
        assert "0.10.0" in refused.stderr

        until(lambda: upstream.stats()["requests"].get("versions"), "the first poll")
        assert status(second)["state"] == "waiting"
        assert "finish the upgrade" in status(second)["reason"]
        assert not {"packages", "tarballs"} & upstream.stats()["requests"].keys()

        upgrade(old, members)
        until(
            lambda: all(status(node)["state"] == "complete" for node in members),
            lambda: [status(node)["summary"] for node in members],
        )
        upstream.configure(status=503)
        report = listed_files.check(old.url, upstream.public_key)
        assert (report.faults, report.files) == ([], upstream.stats()["files"])
    finally:
        members.stop()
