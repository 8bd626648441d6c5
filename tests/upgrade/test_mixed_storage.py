"""Storage verification in a cluster with an older member, and its report on real nodes."""

from contextlib import ExitStack

import pytest

from tests.end_to_end.support.minio import Minio
from tests.end_to_end.support.traffic import package
from tests.support.members import start
from tests.support.polling import until
from tests.upgrade import releases
from tests.upgrade.rolling import upgrade

pytestmark = pytest.mark.subject("storage")


def sharing(node):
    return node.request("GET", "/health").json()["parts"]["storage"]["sharing"]


def findings(node):
    return [
        line for line in node.try_command("doctor").text.splitlines() if "shared storage" in line
    ]


@releases.previous
def test_sharing_with_an_older_member_and_a_mistyped_prefix_are_reported(tmp_path, release):
    old = releases.check_out(release)
    with ExitStack() as stack:
        minio = Minio(tmp_path / "minio")
        minio.start()
        stack.callback(minio.stop)
        cluster = start(tmp_path, 3, root=old, SECRET_SCAN="off", **minio.settings)
        stack.callback(cluster.stop)
        cluster.wait_until_healthy()
        older = cluster.leader
        correct, odd = cluster.others(older)
        older.create_user("alice")
        key = older.create_key("alice", "api")
        older.must_publish(package("before"), key)

        upgrade(correct, cluster)
        correct.must_publish(package("mixed"), key)
        until(lambda: sharing(correct) == sharing(older) == "verified", "verified sharing")

        odd.environment["S3_BUCKET_PATH"] = "hbu"
        upgrade(odd, cluster)
        until(lambda: sharing(odd) == "mismatch", "the mistyped member is detected")
        assert odd.publish(package("refused"), key).status == 503
        until(lambda: "S3_BUCKET_PATH" in odd.log_text(), "the log names the setting")
        for node in (odd, correct):
            assert node.try_command("doctor").code != 0
            assert any("S3_BUCKET_PATH" in each for each in findings(node))

        correct.must_publish(package("after"), key)
        assert older.request("GET", "/repo/tarballs/after-1.0.0.tar").status == 200
        assert older.operator("GET", "/cluster")["refused"] == {}
        assert older.operator("GET", "/storage/status")["ownership"] == "owned"
