"""Approval results and fetch-only job keys, while one member runs an earlier release."""

from tests.hexhub.packages import package
from tests.support.issuer import issuing_beside
from tests.support.members import start
from tests.upgrade import releases
from tests.upgrade.api_requests import send
from tests.upgrade.rolling import upgrade, wait_for_migration

STATUS = "/api/packages/oak/releases/2.0.0/staged"


def check_job_keys(new, old):
    with issuing_beside() as issuer:
        new.command("issuer", "add", "ci", issuer.url, "--kind", "github")
        new.command("publisher", "add", "hexpm/oak", "--issuer=ci", "--claim=repository=a/b")
        audience = send(new, None, "GET", "/api/oidc/audience")["audience"]
        for event, status in (("issue_comment", 401), ("push", 201)):
            jwt = issuer.sign(audience, repository="a/b", event_name=event)
            key = send(new, None, "POST", "/api/trusted-publishing/token", {"jwt": jwt})["token"]
            assert old.publish(package("oak", "1.1.0"), key).status == status


@releases.previous
def test_an_older_member_widens_no_key_and_leaves_no_stale_result(tmp_path, release):
    members = start(tmp_path, 2, root=releases.check_out(release), CLUSTER_EXPECT="2")
    try:
        members.wait_until_healthy()
        new, old = members
        old.create_user("mara")
        key = old.create_key("mara", "api")
        assert old.publish(package("oak"), key).status == 201
        upgrade(new, members)
        check_job_keys(new, old)

        new.command("package", "publishing", "hexpm/oak", "--approvals", "1")
        for node, action in ((new, "reject"), (old, "approve")):
            assert node.publish(package("oak", "2.0.0"), key).status == 201
            assert send(new, key, "GET", STATUS)["status"] == "staged"
            node.operator("POST", f"/staged/hexpm/oak/2.0.0/{action}", reason="A mistake")
        assert send(new, key, "GET", STATUS)["status"] == "approved"

        staged = new.publish(package("oak", "3.0.0"), key).json()
        upgrade(old, members)
        wait_for_migration(members)
        old.command("package", "approve", "hexpm/oak", "3.0.0")
        result = send(new, key, "GET", STATUS.replace("2.0.0", "3.0.0"))
        assert result["status"] == "approved"
        assert result["approval_checksum"] == staged["approval_checksum"]
    finally:
        members.stop()
