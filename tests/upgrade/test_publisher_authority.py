"""The upgrade keeps the publishers of active users working, and revives none of a departed user."""

import json
from uuid import uuid4

import pytest

from tests.hexhub.packages import package
from tests.support.issuer import issuing_beside
from tests.support.members import start
from tests.upgrade import releases
from tests.upgrade.api_requests import send
from tests.upgrade.dry_runs import dry_run
from tests.upgrade.rolling import upgrade, wait_for_migration

WORKING = {
    "own": "own",
    "by_operator": "by_operator",
    "transferred": "transferred",
    "pending": "pending",
    "private": "acme/private",
}
DEPARTED = {"leavers_own": "leavers_own", "leavers_shared": "leavers_shared"}


class Jobs:
    """Each publisher's source repository is `ci/NAME`, and its jobs fetch from platform."""

    def __init__(self, issuer):
        self.issuer, self.runs = issuer, 0

    def run(self, node, name):
        audience = send(node, None, "GET", "/api/oidc/audience")["audience"]
        jwt = self.issuer.sign(
            audience, repository=f"ci/{name}", repository_id="7", event_name="push"
        )
        body, headers = json.dumps({"jwt": jwt}).encode(), {"content-type": "application/json"}
        response = node.request("POST", "/api/trusted-publishing/token", body=body, headers=headers)
        if response.status != 200:
            return response.status
        self.runs += 1
        key, organization = response.json()["token"], "acme" if name == "private" else None
        published = node.publish(package(name, f"1.1.{self.runs}"), key, organization)
        fetched = node.request("GET", "/repos/platform/tarballs/base-1.0.0.tar", key=key)
        return published.status, fetched.status

    def check(self, node, names, expected):
        assert {name: self.run(node, name) for name in names} == dict.fromkeys(names, expected)


def fill(old, issuer):
    for name in ("ann", "mara", "vera"):
        old.create_user(name)
    for name in ("acme", "platform"):
        old.create_organization(name, admin="mara")
    old.operator("POST", "/orgs/platform/members", name="ann", role="read")
    keys = {name: old.create_key(name, "api") for name in ("ann", "mara")}
    old.must_publish(package("base"), keys["mara"], "platform")
    old.command("issuer", "add", "ci", issuer.url, "--kind", "github")

    def entry(name):
        return {
            "issuer": "ci",
            "claims": {"repository": f"ci/{name}"},
            "repositories": ["platform"],
        }

    old.operator("PUT", "/setup", files=[{"publishers": {"pending": [entry("pending")]}}])
    send(old, keys["mara"], "POST", "/api/repos/acme/packages/private/publishers", entry("private"))
    for name in ("own", "by_operator", "transferred", "pending", *DEPARTED):
        key = keys["ann" if name in DEPARTED else "mara"]
        old.must_publish(package(name), key)
        old.command("package", "add-owner", f"hexpm/{name}", "vera")
        if name in ("by_operator", "leavers_shared"):
            old.operator("POST", f"/publishers/hexpm/{name}", **entry(name))
        elif name != "pending":
            send(old, key, "POST", f"/api/packages/{name}/publishers", entry(name))
    send(old, keys["mara"], "PUT", "/api/packages/transferred/owners/acme", {"transfer": True})
    old.command("user", "suspend", "ann")


def check_migrated(node, jobs):
    jobs.check(node, WORKING, (201, 200))
    jobs.check(node, DEPARTED, 403)
    stored = {}
    for name, path in (WORKING | DEPARTED).items():
        (row,) = json.loads(node.command("publisher", "list", path, "--json"))
        stored[name] = row["owner"], row["grantors"]["platform"]
    assert stored == {
        "own": ("user:mara", "user:mara"),
        "by_operator": ("user:mara", "operator"),
        "transferred": ("org:acme", "user:mara"),
        "pending": ("user:mara", "operator"),
        "private": ("org:acme", "user:mara"),
        "leavers_own": ("user:ann", "user:ann"),
        "leavers_shared": ("user:ann", "operator"),
    }
    restart = f"publisher reassign hexpm/leavers_shared {row['id']}"
    assert f"restart it with: hexhub {restart}\n" in node.try_command("doctor").stdout
    node.command(*restart.split())
    jobs.check(node, ["leavers_shared"], (201, 200))


@releases.previous
def test_a_rolling_upgrade(tmp_path, release):
    members = start(tmp_path, 2, root=releases.check_out(release), CLUSTER_EXPECT="2")
    try:
        members.wait_until_healthy()
        new, old = members
        with issuing_beside() as issuer:
            fill(old, issuer)
            jobs = Jobs(issuer)
            upgrade(new, members)
            for node in (old, new):
                jobs.check(node, WORKING, (201, 200))
            jobs.check(new, DEPARTED, 403)
            upgrade(old, members)
            wait_for_migration(members)
            check_migrated(old, jobs)
    finally:
        members.stop()


@pytest.mark.parametrize("release", [releases.V0_10_0, releases.V0_11_0], ids=releases.label)
def test_a_stopped_upgrade(tmp_path, release):
    members = start(tmp_path, 1, root=releases.check_out(release))
    try:
        members.wait_until_healthy()
        (node,) = members
        with issuing_beside() as issuer:
            fill(node, issuer)
            assert node.stop() == 0
            own, shared = json.loads(dry_run(node, "--json"))["stopped_publishers"]
            assert "ci/leavers_own" in own
            assert "ci/leavers_shared" in shared
            assert "acts for ann, who is suspended" in shared
            assert shared in dry_run(node)
            node.start()
            upgrade(node, members)
            wait_for_migration(members)
            check_migrated(node, Jobs(issuer))
    finally:
        members.stop()


def test_the_upgrade_pins_the_unused_publishers_of_a_source(tmp_path):
    members = start(tmp_path, 1, root=releases.check_out(releases.V0_11_0))
    try:
        members.wait_until_healthy()
        (node,) = members
        with issuing_beside() as issuer:

            def add(name, environment, source="ci/mono"):
                entry = {"claims": {"repository": source}, "environment": environment}
                node.operator("POST", f"/publishers/acme/{name}", issuer="ci", **entry)

            def is_admitted(environment, repository_id, source="ci/mono"):
                audience = send(node, None, "GET", "/api/oidc/audience")["audience"]
                claims = {"environment": environment, "repository_id": repository_id}
                claims["jti"] = uuid4().hex  # an equal token in the same second is a replay
                jwt = issuer.sign(audience, repository=source, event_name="push", **claims)
                response = node.request(
                    "POST",
                    "/api/trusted-publishing/token",
                    body=json.dumps({"jwt": jwt}).encode(),
                    headers={"content-type": "application/json"},
                )
                return {200: True, 403: False}[response.status]

            node.create_user("mara")
            node.create_organization("acme", admin="mara")
            node.command("issuer", "add", "ci", issuer.url, "--kind", "github")
            for name in ("first", "recreated", "unused"):
                add(name, name)
            add("first", "staging")
            add("unrelated", "unrelated", "ci/other")
            assert is_admitted("first", "1")
            assert is_admitted("recreated", "2")
            upgrade(node, members)
            wait_for_migration(members)

            for environment, wrong in {"unused": "3", "staging": "2", "first": "2"}.items():
                assert not is_admitted(environment, wrong)
            for environment, right in {"unused": "2", "staging": "1", "recreated": "2"}.items():
                assert is_admitted(environment, right)
            assert is_admitted("unrelated", "4", "ci/other")
    finally:
        members.stop()
