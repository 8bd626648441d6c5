"""Epochs and resynchronization while members still run an earlier release."""

from contextlib import ExitStack
from pathlib import Path

from cluster.membership import resync
from tests.support.members import start
from tests.support.polling import until
from tests.upgrade import releases
from tests.upgrade.rolling import upgrade


@releases.previous
def test_a_member_leads_resynchronizes_and_is_downgraded_among_older_ones(tmp_path, release):
    code = releases.check_out(release)
    with ExitStack() as stack:
        members = start(tmp_path, 3, root=code, HEXHUB_README_PICTURES="false")
        stack.callback(members.stop)
        members.wait_until_healthy()
        new, old, _ = members
        upgrade(new, members)
        new.command("cluster", "transfer", new.name)
        old.create_user("mara")
        backup = str(tmp_path / "backup.tar")
        old.command("backup", "create", backup, "--without-secrets")
        old.command("backup", "verify", backup)

        assert new.stop() == 0
        directory = Path(new.environment["DATA_DIR"]) / "cluster"
        resync.request(directory, "a test requested it")
        new.start()
        until(lambda: not (directory / resync.MARKER).exists(), "the member has caught up")
        members.wait_until_healthy()
        assert len(new.operator("GET", "/cluster")["set_aside"]) == 1

        assert new.stop() == 0
        new.root = code
        new.start()
        members.wait_until_healthy()
        assert "mara" in new.command("user", "list")
