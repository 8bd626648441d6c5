"""Remote commands during membership changes, node failures and an upgrade."""

import json
import sys
from contextlib import ExitStack

import pytest

from tests.end_to_end.support import balancers
from tests.support import members
from tests.support.node import ROOT, run
from tests.support.polling import until
from tests.upgrade import releases
from tests.upgrade.rolling import upgrade, upgrade_stopped

pytestmark = pytest.mark.subject("upgrade", "cluster", "operations")

ENDLESS_COMPACTION = """
import asyncio, cluster
cluster.Node.compact = lambda node: asyncio.Event().wait()
"""


class Site:
    """A cluster with an administrator, behind a load balancer."""

    def __init__(self, stack, folder, count, program="haproxy", **settings):
        self.folder, self.key = folder, ""
        self.cluster = members.start(
            folder, count, BEHIND_PROXY="127.0.0.1", CLUSTER_EXPECT=str(count), **settings
        )
        stack.callback(self.cluster.stop)
        self.cluster.wait_until_healthy()
        self.first = self.cluster.nodes[0]
        self.first.operator("POST", "/users", name="root", email="root@example.org", admin=True)
        if "root" not in settings:
            self.key = self.first.create_key("root", "admin")
        self.balancer = stack.enter_context(
            balancers.in_front_of(program, self.cluster.nodes, folder / "balancer")
        )

    def __call__(self, line, code=0):
        environment = {
            "HOME": str(self.folder),
            "HEXHUB_HUB": f"http://127.0.0.1:{self.balancer.port}",
            "HEXHUB_API_KEY": self.key,
        }
        output = run(
            [sys.executable, "-m", "hexhub", *line.split()], cwd=ROOT, environment=environment
        )
        assert output.code == code, output
        return output.text


@pytest.fixture
def start_site(tmp_path):
    with ExitStack() as stack:
        yield lambda *arguments, **settings: Site(stack, tmp_path, *arguments, **settings)


def test_remote_commands_change_membership_and_respect_admin_networks(start_site):
    own = {"hub3": {"HEXHUB_ADMIN_NETWORKS": "127.0.0.1,192.0.2.0/24"}}
    site = start_site(
        3, own=own, WORKERS="2", HEXHUB_ADMIN_NETWORKS="127.0.0.1,192.0.2.0/24,203.0.113.0/24"
    )
    for address, status in (("192.0.2.7", 200), ("203.0.113.5", 403)) * 2:
        headers = {"Hexhub-Node": "hub3", "X-Forwarded-For": address}
        # Sent as the proxy would: the balancer replaces a client's own header.
        response = site.first.request("GET", "/api/admin/whoami", key=site.key, headers=headers)
        assert response.status == status
    site("config reload --node hub2")
    successor = site.cluster.others(site.cluster.leader)[0]
    assert successor.name in site(f"cluster transfer {successor.name}")
    assert "read replica" in site(f"cluster demote {successor.name}")
    assert "voter" in site(f"cluster promote {successor.name}")
    # The node that receives the request may be the one to remove.
    path, headers = "/api/admin/cluster/members/hub1/remove", {"Idempotency-Key": "1"}
    job = site.first.request("POST", path, key=site.key, headers=headers).json()
    assert "hub1 is no longer a member" in site(f"job attach {job['id']}")
    until(lambda: site.cluster.nodes[1].healthy_among(2), "two members remain")
    assert "hub3 is no longer a member" in site("cluster remove hub3")


@pytest.mark.parametrize(
    "program",
    ["haproxy", *(pytest.param(each, marks=pytest.mark.long) for each in ("nginx", "caddy"))],
)
def test_without_a_quorum_status_works_and_backups_do_not(start_site, tmp_path, program):
    site = start_site(2, program)
    site.cluster.nodes[1].kill()
    until(lambda: site.first.state().get("quorum") is False, "the quorum is lost")
    site(f"backup create {tmp_path}/hub.tar.gz --without-secrets", 6)
    assert not list(tmp_path.glob("hub.tar.gz*"))
    status = site("cluster status", 6)
    assert ("no quorum" in status, "public status" in status) == (True, False), status
    site.key = "a" * 32
    status = site("cluster status", 6)
    assert ("no quorum" in status, "public status" in status) == (True, True), status


def test_a_job_is_lost_when_its_node_is_killed(start_site, monkeypatch):
    monkeypatch.setattr(members.MemberNode, "program", ("-c", ENDLESS_COMPACTION + members.PATIENT))
    monkeypatch.setattr("tests.support.nursery.may_copy", lambda *_: False)
    site = start_site(3)
    headers = {"Hexhub-Node": "hub2", "Idempotency-Key": "1"}
    job = site.balancer.request("POST", "/api/admin/compact", key=site.key, headers=headers).json()
    assert "running" in site("job list")
    site.cluster.nodes[1].kill()
    until(lambda: site.first.healthy_among(2), "the others have a leader")
    assert "was lost: node hub2" in site(f"job attach {job['id']}", 6)


@releases.previous
def test_members_of_the_previous_release_receive_and_forward_commands(start_site, release):
    site = start_site(2, root=releases.check_out(release))
    new, old = site.cluster
    site.key = old.create_key("root", "admin")
    upgrade(new, site.cluster)
    for entry, target in ((old, new), (new, old)):
        options = f"--hub {entry.url} --node {target.name}"
        site(f"{options} org create by_{target.name} --admin root")
        assert f"by_{target.name}" in site("org list")
        site(f"{options} compact")
    jobs = [job for job in new.operator("GET", "/jobs") if job["state"] == "done"]
    assert {job["node"] for job in jobs} == {"hub1", "hub2"}


@pytest.mark.parametrize(
    "release", [releases.V0_2_0, pytest.param(releases.V0_1_0, marks=pytest.mark.long)]
)
def test_an_upgrade_keeps_existing_keys_and_grants_them_nothing(start_site, tmp_path, release):
    site = start_site(2, root=releases.check_out(release))
    new, old = site.cluster
    site.key = old.create_key("root", "api", "repositories", "hub")
    assert "has no administration API" in site(f"login {old.url}", 6)
    upgrade_stopped(site.cluster)
    until(lambda: site.balancer.request("GET", "/health/ready").status == 200, "the balancer")
    for name, node in (("aaa", old), ("bbb", new), ("ccc", site.balancer)):
        body = json.dumps({"reserved_names": [name]}).encode()
        headers = {"Content-Type": "application/json"}
        applied = node.request(
            "PUT", "/api/admin/configuration", key=site.key, body=body, headers=headers
        )
        assert len(applied.json()["changes"]) == 1
        assert "disk_free" in node.request("GET", "/api/cluster/status", key=site.key).json()
        assert node.request("GET", "/api/admin/users", key=site.key).status == 403
    assert "requires a hub administrator" in site("user list", 4)
    site.key = new.create_key("root", "admin", name="admin")
    assert "root" in site("user list --node hub2")
