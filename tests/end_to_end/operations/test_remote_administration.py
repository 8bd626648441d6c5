"""A client without a data directory administers three nodes through the generated proxy configs."""

import json
import os
import sys

import pytest

from tests.end_to_end.support import balancers
from tests.hexhub.packages import package
from tests.ports import free_ports
from tests.support import members
from tests.support.node import ROOT, run
from tests.support.polling import until

pytestmark = pytest.mark.subject("cluster", "operations")


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    started = members.start(tmp_path_factory.mktemp("cluster"), 3, BEHIND_PROXY="127.0.0.1")
    try:
        started.wait_until_healthy()
        first = started.nodes[0]
        first.create_user("root")
        first.command("user", "admin", "root")
        started.key = first.create_key("root", "admin")
        tarball = package("large", text=os.urandom(2_000_000).hex())
        first.must_publish(tarball, first.create_key("root", "api", name="publish"))
        yield started
    finally:
        started.stop()


@pytest.fixture
def hexhub(program, cluster, tmp_path):
    """Runs a command through the load balancer, and checks its exit code."""
    home = tmp_path / "home"
    home.mkdir()
    with balancers.in_front_of(program, cluster.nodes, tmp_path / "balancer") as balancer:
        environment = {
            "HOME": str(home),
            "DATA_DIR": str(home / "data"),
            "PYTHONPATH": str(ROOT),
            "HEXHUB_HUB": f"http://127.0.0.1:{balancer.port}",
            "HEXHUB_API_KEY": cluster.key,
        }

        def command(line, code=0):
            arguments = [sys.executable, "-m", "hexhub", *line.split()]
            result = run(arguments, cwd=tmp_path, environment=environment)
            assert result.code == code, result.text
            return result.text if code else result.stdout

        command.serving = lambda: {
            balancer.request("GET", "/health").json()["node"] for _ in range(12)
        }
        yield command
    assert not list(home.iterdir())


@pytest.mark.parametrize("program", ["nginx", "caddy"])
def test_jobs_and_downloads_pass_through_the_proxy(hexhub):
    assert "0 damaged" in hexhub("storage verify --deep --repair --node hub2")
    saved = json.loads(hexhub("backup create hub.tar.gz --without-secrets --node hub3 --json"))
    assert (saved["node"], saved["objects"]) == ("hub3", 1)


@pytest.mark.parametrize("program", ["haproxy"])
def test_a_read_replica_receives_and_forwards_commands(hexhub, cluster, tmp_path):
    settings = {
        "CLUSTERING_ENABLED": "true",
        "CLUSTER_ROLE": "replica",
        "CLUSTER_NODES": cluster.nodes[0].environment["CLUSTER_NODES"],
        "CLUSTER_PORT": str(free_ports(1)[0]),
    }
    replica = members.MemberNode(tmp_path / "edge", "edge", settings)
    try:
        until(lambda: replica.request("GET", "/health/ready").status == 200, "the replica is ready")
        assert "bytes on disk" in hexhub("compact --node edge")
        state = json.loads(hexhub("cluster status --node edge --json"))
        assert (state["node"], state["role"]) == ("edge", "replica")
        direct = f"--hub http://127.0.0.1:{replica.port}"
        assert hexhub(f"{direct} cluster status --node hub2").startswith("hub2 is")
        hexhub("cluster leave --node edge")
    finally:
        replica.stop()


@pytest.mark.parametrize("program", ["haproxy"])
def test_a_cluster_can_be_administered_with_only_remote_commands(hexhub, cluster, tmp_path):
    hexhub("user create mara --email mara@example.org")
    (tmp_path / "hub.yaml").write_text("organizations:\n  acme:\n    members:\n      mara: admin\n")
    hexhub("apply -f hub.yaml --plan --exit-code", 11)
    applied = hexhub("apply -f hub.yaml")
    assert "mara" in cluster.nodes[2].command("org", "member", "list", "acme")
    assert hexhub(f"job attach {json.loads(hexhub('job list --json'))[0]['id']}") == applied

    leader = cluster.leader
    assert "--node NAME" in hexhub("cluster drain", 2)
    assert hexhub(f"cluster drain --node {leader.name}") == f"{leader.name} is drained\n"
    until(lambda: leader.name not in hexhub.serving(), "HAProxy avoids the drained node")

    (tmp_path / "passphrase").write_text("a sufficiently long passphrase\n")
    hexhub(f"backup create hub.tar.gz --passphrase-file passphrase --node {leader.name}")
    verified = json.loads(hexhub("backup verify hub.tar.gz --passphrase-file passphrase --json"))
    assert (verified["node"], verified["objects"], verified["missing"]) == (leader.name, 1, [])
    assert "bytes on disk" in hexhub(f"compact --node {leader.name}")
    compaction = json.loads(hexhub("job list --json"))[0]["id"]

    hexhub(f"cluster undrain --node {leader.name}")
    until(lambda: leader.name in hexhub.serving(), "HAProxy uses the node again")

    hexhub("audit export --output audit.jsonl")
    hexhub("audit verify audit.jsonl")
    records = (tmp_path / "audit.jsonl").read_text().splitlines()
    for action in ("/cluster/drain", "/cluster/undrain", "/backup", "mara"):
        assert {json.loads(line)["by"] for line in records if action in line} == {"user:root"}

    leader.kill()
    assert f"node {leader.name} is unreachable" in hexhub(f"compact --node {leader.name}", 6)
    leader.start()
    cluster.wait_until_healthy()
    assert "no longer has its result" in hexhub(f"job attach {compaction}", 6)
    assert "has left the cluster" in hexhub(f"cluster leave --node {leader.name}")
