"""Read replica drills with real nodes, mix and MinIO: partition, role changes and recovery."""

import hashlib
import json
import random
from contextlib import ExitStack
from pathlib import Path

import pytest

from tests.end_to_end.cluster.distant_replica import DistantReplica
from tests.end_to_end.cluster.replica_cluster import Cluster, exchange, package
from tests.end_to_end.support.minio import Minio
from tests.end_to_end.support.mix import Mix, write_project
from tests.support.polling import until

pytestmark = pytest.mark.subject("cluster", "storage")

RECOVER = ("cluster", "recover", "--discard-others")


@pytest.fixture
def stack():
    with ExitStack() as stack:
        yield stack


def start_minio(stack, folder):
    minio = Minio(folder)
    minio.start()
    stack.callback(minio.stop)
    return minio


def copies(node, name):
    """The directories of DATA_DIR that hold this package."""
    data, checksum = Path(node.environment["DATA_DIR"]), hashlib.sha256(package(name)).hexdigest()
    return {path.relative_to(data).parts[0] for path in data.glob(f"*/*/{checksum}*")}


@pytest.mark.mix
@pytest.mark.parametrize("storage", ["s3", "local", pytest.param("hybrid", marks=pytest.mark.long)])
def test_a_replica_catches_up_after_a_partition_and_recovers_without_voters(
    stack, tmp_path, storage
):
    minio = None if storage == "local" else start_minio(stack, tmp_path / "minio")
    settings = (minio.settings if minio else {}) | {"STORAGE_TYPE": storage, "COOKIE": "a" * 32}
    cluster = Cluster(stack, tmp_path, 1, settings)
    voter = cluster.voter
    replica = cluster.start_replica(HEXHUB_REPLICA_OBJECTS="all", HEXHUB_REPLICA_MAX_STALE="2s")
    reader = voter.create_key("mara", "repository:acme", name="ci")
    assert replica.request("GET", "/repos/acme/names", key=reader).status == 200
    until(lambda: copies(replica, "inner"), "the replica has prefetched the tarball")

    pem = tmp_path / "hub.pem"
    pem.write_text(voter.public_key())
    mix = Mix(tmp_path / "ci", {"HEX_MIRROR": replica.url, "HEX_API_URL": f"{replica.url}/api"})
    pinned = ("--public-key", str(pem), "--auth-key", reader)
    mix.run(tmp_path, "hex.repo", "add", "acme", f"{replica.url}/repos/acme", *pinned)

    def install(name):
        deps = f'[{{:{name}, "~> 1.0", repo: "acme"}}]'
        project = write_project(tmp_path, f"uses_{name}", "0.1.0", deps)
        mix.run(project, "deps.get")
        assert hashlib.sha256(package(name)).hexdigest() in (project / "mix.lock").read_text()

    cluster.restart_voters(cookie="b" * 32)
    cluster.publish(voter, "later")
    assert voter.operator("POST", "/storage/sweep")["skipped"] is None
    if minio:
        minio.stop()
    until(lambda: replica.request("GET", "/health/read").json()["status"] == "stale", "stale")
    assert replica.state()["stale_seconds"] >= 2
    install("inner")
    assert cluster.fetch(replica, "later").status == 404
    assert replica.publish(package("refused"), cluster.key, "acme").status == 503
    replica.kill()
    replica.start()
    until(lambda: cluster.fetch(replica, "inner").status == 200, "it serves after a restart")
    token = exchange(replica, reader)
    assert cluster.fetch(replica, "inner", token).body == package("inner")

    if minio:
        minio.start()
    cluster.restart_voters(cookie="a" * 32)
    until(lambda: copies(replica, "later"), "the replica has caught up")
    until(lambda: replica.request("GET", "/health/ready").status == 200, "the replica is ready")
    install("later")
    assert cluster.fetch(voter, "later", token).status == 200
    cluster.publish(replica, "forwarded")
    assert cluster.fetch(voter, "forwarded").body == package("forwarded")

    cluster.destroy_voters()
    replica.kill()
    if minio:
        minio.stop()
        if storage == "hybrid":  # only in the long tier, because it waits for the S3 retries
            assert "If the bucket is lost" in replica.try_command(*RECOVER, "hub1").stderr
        replica.environment |= start_minio(stack, tmp_path / "new-minio").settings
    replica.command(*RECOVER, "hub1")
    replica.start()
    if minio:
        replica.operator("POST", "/storage/claim")
    assert replica.operator("GET", "/storage/status")["ownership"] == "owned"
    assert replica.command("storage", "verify", "--deep") == "3 checked, 0 repaired, 0 damaged"
    cluster.publish(replica, "recovered")
    install("forwarded")


def test_a_caching_replica_forwards_publishes_and_retains_only_cached_objects(stack, tmp_path):
    cluster = Cluster(stack, tmp_path, 3, {})
    voter, replica = cluster.voter, cluster.start_replica()
    cluster.publish(replica, "forwarded")
    assert sum(bool(copies(node, "forwarded")) for node in cluster.voters) >= 2
    assert cluster.fetch(replica, "forwarded").status == 200
    assert (copies(replica, "inner"), copies(replica, "forwarded")) == (set(), {"replica-cache"})
    assert replica.command("storage", "verify", "--deep") == "2 checked, 0 repaired, 0 damaged"
    metrics = replica.request("GET", "/metrics").body.decode()
    for line in ("members 3", "replicas 1", 'role{role="replica"} 1'):
        assert f"hexhub_raft_{line}" in metrics

    replica.must_publish(package("leaked"), cluster.key)
    replica.request("GET", "/packages/leaked/1.0.0/files")
    assert copies(replica, "leaked") == {"replica-cache", "unpacked"}
    voter.operator("POST", "/repos/hexpm/packages/leaked/remove", reason="leak")
    until(lambda: not copies(replica, "leaked"), "the removed package is erased")

    reader = voter.create_key("mara", "repository:acme", name="ci")
    assert cluster.fetch(replica, "forwarded", reader).status == 200
    assert voter.request("DELETE", "/api/keys/ci", key=cluster.key).status == 200
    assert cluster.fetch(replica, "forwarded", reader).status == 404

    cluster.destroy_voters()
    replica.kill()
    # On a slow machine, the download check has cached this tarball meanwhile.
    inner = hashlib.sha256(package("inner")).hexdigest()
    for path in Path(replica.environment["DATA_DIR"]).glob(f"replica-cache/*/{inner}*"):
        path.unlink()
    command = (*RECOVER, "hub1", "hub2", "hub3", "--json")
    refused = replica.try_command(*command)
    assert refused.code == 7
    (missing,) = json.loads(refused.stdout)["missing_objects"]
    assert missing["used_by"] == "acme/inner 1.0.0 tarball"
    assert copies(replica, "forwarded") == {"replica-cache"}
    replica.command(*command, "--allow-missing-objects")
    replica.start()
    until(lambda: cluster.fetch(replica, "forwarded").status == 200, "the recovered node serves")
    assert cluster.fetch(replica, "inner").status == 503


def test_a_distant_replica_fails_no_cached_read_when_its_link_stalls(stack, tmp_path):
    cluster = Cluster(stack, tmp_path, 3, {})
    voter, replica = cluster.voter, DistantReplica(cluster, delay=0.1)
    assert cluster.fetch(replica, "inner").status == 200
    cluster.publish(voter, "uncached")
    voter.create_user("bob")
    replica.operator("POST", "/users/bob/suspend")  # sent before the user has been replicated

    with replica.partitioned():
        while replica.state()["leader"]:
            assert cluster.fetch(replica, "inner").status == 200
        check = "/api/auth?domain=repository&resource=acme"  # mix hex.organization auth
        assert replica.request("GET", check, key=cluster.key).status == 200
        token = exchange(replica, cluster.key)
        assert cluster.fetch(replica, "inner", token).status == 200
        assert b"cannot reach a voter" in cluster.fetch(replica, "uncached").body
        voter.operator("POST", "/users/bob/resume")
        assert "no leader" in replica.try_command("user", "suspend", "bob").stderr
        replica.command("cluster", "drain")
        replica.command("cluster", "undrain")
        voter.operator("POST", "/users/mara/sessions/end")
    until(lambda: replica.state()["stale_seconds"] == 0, "the replica has caught up")
    assert cluster.fetch(replica, "uncached").status == 200
    assert cluster.fetch(replica, "inner", token).status == 404


def test_promotion_and_demotion_move_the_objects(stack, tmp_path):
    cluster = Cluster(stack, tmp_path, 1, {})
    voter, replica = cluster.voter, cluster.start_node()
    replica.command("cluster", "join", voter.environment["CLUSTER_NODES"], "--replica")
    assert [each["role"] for each in voter.state()["members"]] == ["leader", "replica"]
    for command in (("demote", "hub1"), ("leave",)):
        assert "only voter" in voter.try_command("cluster", *command).stderr
    assert "cannot lead" in voter.try_command("cluster", "transfer", "replica1").stderr
    assert voter.command("cluster", "promote", "replica1") == "replica1 is a voter"
    assert copies(replica, "inner") == {"storage"}
    assert voter.command("cluster", "demote", "hub1") == "hub1 is a read replica"
    cluster.destroy_voters()
    assert cluster.fetch(replica, "inner").body == package("inner")
    cluster.publish(replica, "later")


@pytest.mark.parametrize("storage", ["s3", "local"])
def test_evicted_tarballs_are_fetched_again(stack, tmp_path, storage):
    settings = start_minio(stack, tmp_path / "minio").settings if storage == "s3" else {}
    cluster = Cluster(stack, tmp_path, 1, settings)
    replica = cluster.start_replica(HEXHUB_REPLICA_CACHE_SIZE="1M")
    text = random.Random(1).randbytes(600_000).hex()
    tarballs = {name: package(name, text=text) for name in ("one", "two", "three")}
    for tarball in tarballs.values():
        replica.must_publish(tarball, cluster.key, "acme")
    cache = Path(replica.environment["DATA_DIR"]) / "replica-cache"
    for _ in range(2):
        for name in [*tarballs] * 3:  # repeated, to enter the response cache
            assert cluster.fetch(replica, name).body == tarballs[name]
        until(lambda: len(list(cache.glob("??/*"))) == 1, "the cache is within its limit")


def test_a_replica_mirrors_with_and_without_its_voter(stack, tmp_path):
    (tmp_path / "upstream").mkdir()
    upstream = Cluster(stack, tmp_path / "upstream", 1, {})
    for name in ("before", "during"):
        upstream.voter.must_publish(package(name), upstream.key)
    pem = tmp_path / "upstream.pem"
    pem.write_text(upstream.voter.public_key())
    settings = {
        "UPSTREAM_ENABLED": "true",
        "UPSTREAM_URL": upstream.voter.url,
        "UPSTREAM_PUBLIC_KEY_FILE": str(pem),
    }
    cluster = Cluster(stack, tmp_path, 1, settings)
    voter, replica = cluster.voter, cluster.start_replica()
    assert replica.request("GET", "/tarballs/before-1.0.0.tar").body == package("before")
    assert copies(voter, "before") == {"storage"}
    voter.kill()
    assert replica.request("GET", "/tarballs/during-1.0.0.tar").body == package("during")
    upstream.voter.kill()
    voter.start()
    until(lambda: copies(voter, "during"), "the replica has sent its copy to the voter")


def test_a_returning_voter_is_superseded_by_the_replica_that_took_over(stack, tmp_path):
    cluster = Cluster(stack, tmp_path, 1, start_minio(stack, tmp_path / "minio").settings)
    voter = cluster.voter
    members = f"{voter.environment['CLUSTER_NODES']},hub2@127.0.0.1:1"
    replica = cluster.start_node(CLUSTER_ROLE="replica", CLUSTER_JOIN=members)
    until(lambda: replica.request("GET", "/health/ready").status == 200, "the replica has joined")
    assert b"hexhub_raft_replicas 1" in voter.request("GET", "/metrics").body
    voter.kill()
    replica.kill()
    replica.command(*RECOVER, "hub1")
    replica.start()
    replica.command("takeover", "--yes")
    voter.start()
    until(lambda: b"superseded" in voter.request("GET", "/health").body, "the voter is superseded")
    assert voter.try_command("takeover", "--yes").code == 5
    assert voter.publish(package("lost"), cluster.key, "acme").status == 503
    cluster.publish(replica, "recovered")
