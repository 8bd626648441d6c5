"""Object backfill, its count and readiness with a member that runs an earlier release."""

import os
import shutil

import pytest

from tests.support.members import start
from tests.support.packages import tarball
from tests.support.polling import until
from tests.upgrade import releases
from tests.upgrade.rolling import upgrade

pytestmark = pytest.mark.subject("storage")


@releases.previous
def test_each_version_backfills_objects_from_the_other(tmp_path, release):
    root = releases.check_out(release)
    members = start(tmp_path, 2, root=root, CLUSTER_EXPECT="2")

    def objects(node):
        paths = (tmp_path / node.name).glob("**/storage/??/" + "?" * 64)
        return {path: path.read_bytes() for path in paths}

    try:
        members.wait_until_healthy()
        new, old = members
        upgrade(new, members)
        old.create_user("mara")
        key = old.create_key("mara", "api")
        for number, size in enumerate([400_000, *[1000] * 19]):
            package = tarball(f"p{number}", "1.0.0", {"data.txt": os.urandom(size)})
            (new, old)[number % 2].must_publish(package, key)
        for node in (new, old):
            stored = objects(node)
            assert len(stored) == 20
            assert node.stop() == 0
            for folder in {path.parent for path in stored}:
                shutil.rmtree(folder)
            node.start()
            until(lambda node=node, stored=stored: objects(node) == stored, "the backfill")
            until(lambda: new.state().get("pending_objects") == 0, "a count of zero")
            until(lambda: new.request("GET", "/health/ready").status == 200, "readiness")
        assert "not fetched" not in new.log_text()
        assert "has no service" not in old.log_text()
    finally:
        members.stop()
