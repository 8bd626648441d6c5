"""Three nodes behind HAProxy migrate to MinIO and back under traffic, as the manual describes."""

import os
import re
import shlex
import threading
from contextlib import ExitStack

import pytest

from tests.end_to_end.support import balancers
from tests.end_to_end.support.minio import Minio
from tests.end_to_end.support.traffic import Traffic, package, sha256
from tests.support import members
from tests.support.node import ROOT
from tests.support.packages import rebar3_project, tarball
from tests.support.polling import until

pytestmark = pytest.mark.subject("storage")


def documented_commands(target):
    page = (ROOT / "docs/operations/storage.md").read_text()
    section = page.partition("### Migrate a cluster")[2].partition("\n### ")[0]
    lines = re.findall(r"```sh\n\s*hexhub (.*)\n", section)
    return [shlex.split(line.replace("--to s3", f"--to {target}")) for line in lines]


class DirectReader:
    """Reads the acknowledged releases from each node, except from one that is restarting."""

    def __init__(self, nodes, releases):
        self._nodes, self._releases = nodes, releases
        self.in_service = {node.name: threading.Lock() for node in nodes}
        self.reads, self.failures = 0, []
        self._stop = threading.Event()
        self._thread = threading.Thread(target=self._run)

    def __enter__(self):
        self._thread.start()
        return self

    def __exit__(self, *_):
        self._stop.set()
        self._thread.join()

    def _run(self):
        while not self._stop.wait(0.05):
            names = list(self._releases)
            for node in self._nodes:
                if names and self.in_service[node.name].acquire(blocking=False):
                    try:
                        self._read(node, names[-1], names[self.reads % len(names)])
                    finally:
                        self.in_service[node.name].release()

    def _read(self, node, *names):
        for name in names:
            self.reads += 1
            try:
                response = node.request("GET", f"/repo/tarballs/{name}-1.0.0.tar")
            except OSError as error:
                self.failures.append((node.name, name, repr(error)))
            else:
                if sha256(response.body) != self._releases[name]:
                    self.failures.append((node.name, name, response.status))


def stored_on(node):
    folder = ROOT / node.environment["DATA_DIR"] / "storage"
    return {bytes.fromhex(path.name) for path in folder.glob("??/" + "?" * 64)}


def test_a_cluster_migrates_to_s3_and_back_without_a_failed_request(tmp_path):
    with ExitStack() as stack:
        minio = Minio(tmp_path / "minio")
        minio.start()
        stack.callback(minio.stop)
        cluster = members.start(tmp_path, 3, RATE_LIMITS="false", SECRET_SCAN="off")
        stack.callback(cluster.stop)
        cluster.wait_until_healthy()
        first, second, third = cluster.nodes
        first.create_user("alice")
        key = first.create_key("alice", "api")
        front = stack.enter_context(
            balancers.in_front_of("haproxy", cluster.nodes, tmp_path / "lb")
        )
        traffic = Traffic(front, key, "load")
        direct = DirectReader(cluster.nodes, traffic.seen)

        def rolling_restart(**settings):
            leader = cluster.leader
            for node in [*cluster.others(leader), leader]:
                with direct.in_service[node.name]:
                    assert node.stop() == 0
                    node.environment |= settings
                    if node is third and settings.get("STORAGE_TYPE") == "s3":
                        node.environment["STORAGE_TYPE"] = "hybrid"
                    node.start()
                    until(lambda n=node: n.request("GET", "/health/ready").status == 200, "ready")
                cluster.wait_until_healthy()
                # Larger than an inline transfer, and acknowledged by the restarted node itself.
                name = f"large{len(traffic.seen)}"
                files = rebar3_project(name, "1.0.0") | {"priv/data": os.urandom(400_000)}
                content = tarball(name, "1.0.0", files)
                node.must_publish(content, key)
                traffic.seen[name] = sha256(content)
                traffic.wait_for_more(traffic.published + 3)

        def remove_a_package(node, name):
            content = package(name)
            node.must_publish(content, key)
            assert sha256(content) in minio.checksums()
            node.command("package", "remove", f"hexpm/{name}", "--yes", "--reason", "leaked")
            until(
                lambda: sha256(content) not in minio.checksums().union(*map(stored_on, cluster)),
                "the removed package is erased from both storages",
            )

        with traffic, direct:
            traffic.wait_for_more(10)
            rolling_restart(**minio.settings | {"STORAGE_TYPE": "local"})
            for target in ("s3", "local"):
                start, finish = documented_commands(target)
                assert "copied" in first.command(*start)
                assert first.try_command(*finish).code == 5
                remove_a_package(second, f"removed_before_{target}")
                rolling_restart(STORAGE_TYPE=target)
                remove_a_package(third, f"removed_after_{target}")
                assert "No storage migration" in second.command(*finish)
                traffic.wait_for_more(traffic.published + 10)
                if target == "s3":
                    assert set(traffic.seen.copy().values()) <= minio.checksums()
                    latest = list(traffic.seen.values())[-1]
                    assert not any(latest in stored_on(node) for node in cluster)

        assert (traffic.failed_writes, traffic.failed_reads, direct.failures) == ([], [], [])
        assert direct.reads > 100
        for node in cluster:
            until(lambda n=node: set(traffic.seen.values()) <= stored_on(n), "a complete disk")
            assert (
                node.request("GET", "/health").json()["parts"]["storage"]["sharing"] == "verified"
            )
