"""The operations drill: three nodes on MinIO, behind the generated HAProxy configuration.

mix and a client without retries publish and fetch through a rolling upgrade, a leave, a frozen node,
a bucket outage and a restore drill. After each step every node sweeps without a grace period.
"""

import http.client
import itertools
import os
import signal
import sys
import threading
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager

import pytest

from hexhub.runtime.local import control_socket
from tests.end_to_end.support.balancers import in_front_of
from tests.end_to_end.support.minio import Minio
from tests.end_to_end.support.traffic import MixDeveloper, package, sha256
from tests.support import members
from tests.support.members import SECRET, MemberNode
from tests.support.node import ROOT, run
from tests.support.polling import until
from tests.upgrade import releases

pytestmark = [pytest.mark.subject("upgrade", "storage"), pytest.mark.mix, pytest.mark.timeout(900)]

PRIVATE = "/repos/acme/tarballs/inner-1.0.0.tar"
WITHOUT_GRACE = """
import runpy
import hexhub.sites.operator
hexhub.sites.operator.storage.GRACE_MIN_S = 0
runpy.run_module("hexhub", run_name="__main__", alter_sys=True)
"""
"""Objects in MinIO cannot be backdated, so the nodes accept a sweep of objects of any age."""
UNAVAILABLE = {0, 502, 503, 504}
"""The statuses that are truthful during a fault; 0 is a closed connection."""


def status_of(target, method, path, **request):
    try:
        return target.request(method, path, **request).status
    except (OSError, http.client.HTTPException):
        return 0


def wait_for_status(target, path, status):
    until(lambda: status_of(target, "GET", path) == status, f"{path} returns {status}")


def sweep(node):
    folder = node.root / node.environment["DATA_DIR"]
    return control_socket.request(
        folder, "POST", "/storage/sweep", {"older_than_s": 0}, timeout_s=120
    )


class Drill:
    def __init__(self, folder, minio, cluster, front):
        self.minio, self.cluster, self.front = minio, cluster, front
        self.nodes = list(cluster)
        leader = cluster.leader
        leader.create_user("mara")
        leader.create_organization("acme", "mara")
        self.key = leader.create_key("mara", "api", "repositories")
        leader.must_publish(package("inner"), self.key, "acme")
        leader.must_publish(package("first"), self.key)
        self.mix = MixDeveloper(front, self.key, leader.public_key(), folder / "mix")
        self.published = {"first": sha256(package("first"))}
        self.protected = {sha256(package("inner"))}
        self._numbers = itertools.count()

    def use_mix(self):
        name = f"by_mix_{next(self._numbers)}"
        self.mix.publish(name)
        self.mix.fetch(name)

    def publish(self, seen):
        name = f"by_http_{next(self._numbers)}"
        body, headers = package(name), {"content-type": "application/octet-stream"}
        status = status_of(
            self.front, "POST", "/api/publish", key=self.key, body=body, headers=headers
        )
        seen.append(("publish", status))
        if status in (200, 201):
            self.published[name] = sha256(body)
        return status

    def _read(self, seen):
        name = list(self.published)[-1]
        for path in (
            f"/repo/packages/{name}",
            f"/repo/tarballs/{name}-1.0.0.tar",
            PRIVATE,
            "/api/users/me",
        ):
            seen.append((path, status_of(self.front, "GET", path, key=self.key)))

    @contextmanager
    def step(self, name, *, tolerated=frozenset(), collects=True):
        """Send traffic during the block. Then sweep on every node and audit the bucket."""
        seen, ended = [], threading.Event()

        def repeat(action, pause_s):
            while not ended.wait(pause_s):
                action(seen)

        with ThreadPoolExecutor() as pool:
            clients = [
                pool.submit(repeat, self.publish, 0.4),
                pool.submit(repeat, self._read, 0.2),
            ]
            try:
                yield
            finally:
                ended.set()
        for client in clients:
            client.result()
        statuses = Counter(status for _, status in seen)
        print(f"{name}: {dict(statuses)}")
        assert statuses[200], name
        assert [each for each in seen if each[1] not in {200, 201, *tolerated}] == [], name
        assert tolerated or not self.mix.refused, self.mix.refused
        for output in self.mix.refused:
            assert not any(
                text in output.lower() for text in ("api key", "not found", "authenticat")
            ), output
        self.mix.refused.clear()
        self._sweep_everywhere(name, collects)

    def _sweep_everywhere(self, name, collects):
        garbage = self.minio.put(f"unreferenced after {name}".encode())

        def swept():
            for node in self.nodes:
                assert sweep(node)[0] in (200, 409, 503), node.log_text()
            return not collects or garbage not in self.minio.checksums()

        until(swept, f"{name}: the owner deletes an unreferenced object")
        stored = self.minio.checksums()
        assert (garbage in stored) != collects, name
        assert {*self.published.values(), *self.mix.seen.values(), *self.protected} <= stored, name


@pytest.fixture
def drill(tmp_path, release, monkeypatch):
    old = releases.check_out(release)
    monkeypatch.setattr(MemberNode, "program", ("-c", WITHOUT_GRACE))
    monkeypatch.setattr("tests.support.nursery.may_copy", lambda *_: False)
    with ExitStack() as stack:
        minio = Minio(tmp_path / "minio")
        stack.callback(minio.stop)
        minio.start()
        cluster = members.start(
            tmp_path, 3, root=old, HEXHUB_README_PICTURES="false", **minio.settings
        )
        stack.callback(cluster.stop)
        cluster.wait_until_healthy()
        front = stack.enter_context(in_front_of("haproxy", cluster.nodes, tmp_path / "haproxy"))
        drill = Drill(tmp_path, minio, cluster, front)
        for node in cluster:
            node.root = ROOT  # for commands, and for the next start
        yield drill


def rolling_upgrade(drill):
    for node in drill.cluster:
        with drill.step(f"upgrade {node.name}"):
            assert node.stop() == 0
            node.start()
            drill.cluster.wait_until_healthy()
            node.allow_public_packages()
            drill.use_mix()
    assert drill.cluster.leader.operator("GET", "/storage/status")["ownership"] == "owned"


def leave_and_rejoin(drill):
    leader = drill.cluster.leader
    node = drill.cluster.others(leader)[0]
    with drill.step("leave", tolerated=UNAVAILABLE):
        node.command("cluster", "leave")
        wait_for_status(node, "/health/read", 503)
        drill.use_mix()
    with drill.step("rejoin"):
        node.command(
            "cluster", "join", f"{leader.name}@127.0.0.1:{leader.environment['CLUSTER_PORT']}"
        )
        drill.cluster.wait_until_healthy()
        drill.use_mix()


def frozen_leader(drill):
    node = drill.cluster.leader
    with drill.step("frozen leader", tolerated=UNAVAILABLE):
        node.process.send_signal(signal.SIGSTOP)
        try:
            drill.use_mix()
        finally:
            node.process.send_signal(signal.SIGCONT)
        drill.cluster.wait_until_healthy()
        drill.use_mix()


def bucket_outage(drill):
    with drill.step("bucket outage", tolerated=UNAVAILABLE):
        drill.minio.stop()
        for node in drill.cluster:
            wait_for_status(node, "/health/ready", 503)
        wait_for_status(drill.front, "/api/packages/first", 200)
        assert drill.publish([]) == 503
        drill.minio.start()
        for node in drill.cluster:
            wait_for_status(node, "/health/ready", 200)
        drill.use_mix()


def restore_on_the_same_bucket(drill, folder):
    backup, leader = str(folder / "backup.tar.gz"), drill.cluster.leader
    settings = drill.minio.settings | {
        "DATA_DIR": str(folder / "restored"),
        "HEXHUB_README_PICTURES": "false",
    }
    with ExitStack() as stack:
        with drill.step("restore"):
            leader.command("backup", "create", backup, "--tables-only", "--without-secrets")
            drill.use_mix()
            environment = settings | {
                "PATH": os.environ["PATH"],
                "NODE_NAME": "copy",
                "SECRET_KEY_BASE": SECRET,
            }
            output = run(
                [sys.executable, "-m", "hexhub", "backup", "restore", backup],
                cwd=ROOT,
                environment=environment,
            )
            assert output.code == 0, output
            copy = MemberNode(folder / "copy", "copy", settings)
            stack.callback(copy.stop)
            drill.nodes.append(copy)
            copy.command("storage", "verify")
            until(lambda: copy.state()["state"] == "copy", "the copy finds its original")
        with drill.step("publish to the restored copy"):
            assert copy.publish(package("only_in_copy"), drill.key).status == 503
            assert copy.request("GET", PRIVATE, key=drill.key).status == 200
            drill.use_mix()
    assert leader.operator("GET", "/storage/status")["other_writers"] == []
    drill.nodes.remove(copy)


@releases.previous
def test_no_object_is_lost_and_no_client_sees_a_false_404_or_401(drill, tmp_path):
    rolling_upgrade(drill)
    leave_and_rejoin(drill)
    frozen_leader(drill)
    bucket_outage(drill)
    restore_on_the_same_bucket(drill, tmp_path)

    drill.cluster.leader.command("storage", "verify", "--deep")
    for name, checksum in (drill.published | drill.mix.seen).items():
        assert (
            sha256(drill.front.request("GET", f"/repo/tarballs/{name}-1.0.0.tar").body) == checksum
        )
