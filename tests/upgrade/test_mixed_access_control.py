"""Access control in a cluster where one member still runs an earlier release."""

import socket

import pytest

from tests.hexhub.packages import docs, package
from tests.hexhub.sites.scim.directory import GROUP, PATCH, USER
from tests.support.members import start
from tests.support.polling import until
from tests.upgrade import releases
from tests.upgrade.api_requests import send
from tests.upgrade.rolling import upgrade, wait_for_migration
from tests.upgrade.write import fill


@pytest.fixture
def sso():
    """Settings for a provider that refuses connections. SCIM must work during its outage."""
    with socket.socket() as reserved:
        reserved.bind(("127.0.0.1", 0))
        yield {
            "HEXHUB_OIDC_ISSUER": f"http://127.0.0.1:{reserved.getsockname()[1]}",
            "HEXHUB_OIDC_CLIENT_ID": "hexhub",
            "HEXHUB_OIDC_CLIENT_SECRET": "secret",
        }


def check_suspensions(new, old):
    token = "Bearer " + old.operator("POST", "/sso/scim-token")["token"]
    user = {"schemas": [USER], "userName": "vera@example.org", "externalId": "1", "active": True}
    path = "/scim/v2/Users/" + send(old, token, "POST", "/scim/v2/Users", user)["id"]
    old.operator("POST", "/orgs/acme/members", name="vera", role="admin")
    key = old.create_key("vera", "api", "repositories")

    def set_active(node, active):
        operations = [{"op": "replace", "value": {"active": active}}]
        send(node, token, "PATCH", path, {"schemas": [PATCH], "Operations": operations})

    def fetches():
        tarball = "/repos/acme/tarballs/inner-1.0.0.tar"
        return {node.request("GET", tarball, key=key).status for node in (new, old) * 3}

    for suspending, resuming in ((old, new), (new, old)):
        until(lambda: fetches() == {200}, "both members accept the key")
        invited = {"email": "home@example.net", "role": "admin"}
        link = send(old, key, "POST", "/api/orgs/acme/invitations", invited)["link"]
        link = "/" + link.split("/", 3)[3]
        assert old.request("GET", link).status == 200
        set_active(suspending, False)
        assert fetches() == {404}
        assert new.request("GET", link).status == 404
        set_active(resuming, True)
    until(lambda: fetches() == {200}, "both members accept the key")

    new.command("user", "suspend", "vera")
    send(new, token, "DELETE", path)
    # A 0.1.0 member drops the list of sources when it rewrites the user.
    old.operator("POST", "/users/vera/password", password="another good password")
    new.operator("POST", "/users/vera/resume")
    assert fetches() == {404}
    new.operator("POST", "/users/vera/resume")
    until(lambda: fetches() == {200}, "a second resume overrides SCIM")


@releases.previous
def test_suspensions_and_approvals_hold_with_an_older_member(tmp_path, sso, release):
    root = releases.check_out(release)
    members = start(tmp_path, 2, root=root, CLUSTER_EXPECT="2", WORKERS="2", **sso)
    try:
        members.wait_until_healthy()
        new, old = members
        fill(old)
        key = old.create_key("mara", "api")
        upgrade(new, members)
        check_suspensions(new, old)

        new.command("package", "publishing", "hexpm/decimal", "--approvals", "1")
        for staging, approving, version in ((new, old, "2.0.0"), (old, new, "3.0.0")):
            assert staging.publish(package("decimal", version), key).status < 300
            tarball = f"/tarballs/decimal-{version}.tar"
            assert approving.request("GET", tarball).status == 404
            approving.command("package", "approve", "hexpm/decimal", version)
            assert approving.request("GET", tarball).status == 200

        path = "/api/packages/decimal/releases/1.1.0/docs"
        new.command("publisher", "add", "acme/later", "--issuer=github", "--claim=repository=a/b")
        controls = ("publisher only acme/later", "org publishing acme --secret-scan-ignore test/*")
        for control in controls:
            new.command(*control.split())
        assert new.request("POST", path, key=key, body=docs()).status < 300
        for node in members:
            assert node.request("GET", "/docs/decimal-1.1.0.tar.gz").status == 404
    finally:
        members.stop()


@releases.previous
def test_grants_and_group_removals_hold_with_an_older_member(tmp_path, sso, release):
    root = releases.check_out(release)
    members = start(tmp_path, 2, root=root, CLUSTER_EXPECT="2", **sso)
    try:
        members.wait_until_healthy()
        new, old = members
        old.create_user("mara")
        old.command("sso", "map", "platform", "--admin")
        upgrade(new, members)

        new.operator("POST", "/sso/scim-token")
        assert new.operator("GET", "/grants/review") == []
        token = "Bearer " + old.operator("POST", "/sso/scim-token")["token"]
        user = {"schemas": [USER], "userName": "vera@example.org", "externalId": "1"}
        member = [{"value": send(new, token, "POST", "/scim/v2/Users", user)["id"]}]
        assert new.operator("GET", "/grants/review") == []

        group = {"schemas": [GROUP], "displayName": "platform", "members": member}
        path = "/scim/v2/Groups/" + send(new, token, "POST", "/scim/v2/Groups", group)["id"]
        for node, op, admin in ((new, "remove", False), (old, "add", True), (new, "remove", False)):
            operations = [{"op": op, "path": "members", "value": member}]
            send(node, token, "PATCH", path, {"schemas": [PATCH], "Operations": operations})
            for each in members:
                until(
                    lambda each=each, admin=admin: (
                        each.operator("GET", "/users/vera/access")["admin"] == admin
                    ),
                    "both members apply the change",
                )

        link = new.operator("POST", "/users/mara/password")["link"]
        link = "/" + link.split("/", 3)[3]
        until(lambda: old.request("GET", link).status == 200, "the older member reads the link")
        mapped = new.try_command("issuer", "map", "github", "m", "mara")
        assert mapped.code == 0, mapped
    finally:
        members.stop()


@releases.previous
def test_offboarding_reports_an_older_key_during_and_after_the_upgrade(tmp_path, release):
    root = releases.check_out(release)
    members = start(tmp_path, 2, root=root, CLUSTER_EXPECT="2")
    try:
        members.wait_until_healthy()
        new, old = members
        old.create_user("olaf")
        old.create_organization("acme", "olaf")
        body = {"name": "deploy", "permissions": [{"domain": "repository", "resource": "acme"}]}
        send(old, old.create_key("olaf", "api"), "POST", "/api/orgs/acme/keys", body)

        def suspend_and_count_reports():
            new.command("user", "suspend", "olaf")
            new.command("user", "resume", "olaf")
            events = [
                row for row in new.operator("GET", "/audit") if row["action"] == "user.offboard"
            ]
            return sum(row["params"]["remaining"] == ['key "deploy"'] for row in events)

        upgrade(new, members)
        assert suspend_and_count_reports() == 1
        upgrade(old, members)
        wait_for_migration(members)
        assert suspend_and_count_reports() == 2
    finally:
        members.stop()
