"""mix keeps fetching through HAProxy while a script replaces every voter of a large hub."""

import random
import re
import shutil
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

import pytest

from tests.end_to_end.support import balancers
from tests.end_to_end.support.mix import Mix, write_project
from tests.end_to_end.support.traffic import Traffic, sha256
from tests.ports import free_ports
from tests.support import members
from tests.support.members import MemberNode
from tests.support.packages import mix_project, tarball
from tests.support.polling import until

pytestmark = [pytest.mark.subject("cluster"), pytest.mark.mix]

PACKAGES, VERSIONS = 400, 10
SETTINGS = {"HEXHUB_README_PICTURES": "false", "RATE_LIMITS": "false"}


def fill(nodes, key):
    """Publish 4,000 releases. Returns each tarball's checksum by file name."""

    def publish(number):
        checksums = {}
        for minor in range(VERSIONS):
            name, version = f"lib{number}", f"1.{minor}.0"
            content = tarball(name, version, mix_project(name, version, "[]"))
            nodes[number % len(nodes)].must_publish(content, key)
            checksums[f"{name}-{version}.tar"] = sha256(content)
        return checksums

    with ThreadPoolExecutor(8) as pool:
        return {k: v for each in pool.map(publish, range(PACKAGES)) for k, v in each.items()}


class Builds:
    """Runs `mix deps.get` for new projects with an empty cache, until stopped."""

    def __init__(self, folder, front, pem):
        self._folder, self.finished, self.stopped = folder, 0, threading.Event()
        self._mix = Mix(folder / "home")
        (folder / "hub.pem").write_text(pem)
        url = f"http://127.0.0.1:{front.port}/repo"
        self._mix.run(folder, "hex.repo", "set", "hexpm", "--url", url, "--public-key", "hub.pem")

    def run(self):
        choices = random.Random(0)
        while not self.stopped.is_set():
            names = [f"lib{number}" for number in choices.sample(range(PACKAGES), 10)]
            deps = ", ".join(f'{{:{name}, "1.{choices.randrange(VERSIONS)}.0"}}' for name in names)
            project = write_project(self._folder, f"app{self.finished}", "0.1.0", f"[{deps}]")
            shutil.rmtree(self._mix.hex_home / "packages", ignore_errors=True)
            output = self._mix.run(project, "deps.get")
            assert "using cache" not in output.lower(), output
            assert {path.name for path in (project / "deps").iterdir()} == set(names)
            self.finished += 1


def wait_until_unused(position, log):
    """Wait until HAProxy has taken a server out of both pools."""

    def is_down(pool):
        states = re.findall(rf"Server {pool}/node{position} is (UP|DOWN)", log.read_text())
        return states[-1:] == ["DOWN"]

    until(lambda: is_down("reads") and is_down("writes"), f"HAProxy stops using node{position}")


def test_replacing_all_voters_loses_no_release_and_fails_no_build(tmp_path):
    with ExitStack() as stack:
        old = members.start(tmp_path, 3, **SETTINGS)
        stack.callback(old.stop)
        old.wait_until_healthy()
        old.leader.create_user("mara")
        key = old.leader.create_key("mara", "api")
        checksums = fill(old.nodes, key)

        ports = free_ports(3)
        pool = [f"--node=127.0.0.1:{port}" for port in (*(node.port for node in old), *ports)]
        configuration = old.leader.command("gen-config", "haproxy", *pool)
        front = stack.enter_context(balancers.running("haproxy", configuration, tmp_path / "lb"))
        for position in (4, 5, 6):  # HAProxy assumes at first that every server is up
            wait_until_unused(position, tmp_path / "lb/log")
        builds = Builds(tmp_path / "builds", front, old.leader.public_key())
        traffic, new = Traffic(front, key, "during"), []
        with ThreadPoolExecutor() as threads, traffic:
            building = threads.submit(builds.run)
            try:
                until(lambda: builds.finished or building.done(), "the first build")
                for number, (retired, port) in enumerate(zip(old, ports, strict=True), 4):
                    seed = f"{retired.name}@127.0.0.1:{retired.environment['CLUSTER_PORT']}"
                    settings = {
                        "CLUSTERING_ENABLED": "true",
                        "CLUSTER_NODES": seed,
                        "PORT": str(port),
                    }
                    name = f"hub{number}"
                    new.append(MemberNode(tmp_path / name, name, SETTINGS | settings))
                    stack.callback(new[-1].stop)
                    until(lambda: new[-1].healthy_among(4), f"{name} has joined")
                    retired.command("cluster", "drain")
                    wait_until_unused(number - 3, tmp_path / "lb/log")
                    # No wait for the objects: `leave` must be safe even then.
                    retired.command("cluster", "leave")
                    assert retired.stop() == 0
                    shutil.rmtree(retired.environment["DATA_DIR"])
                before = builds.finished
                until(lambda: builds.finished > before + 1 or building.done(), "another build")
            finally:
                builds.stopped.set()
            building.result()

        assert (traffic.failed_reads, traffic.failed_writes) == ([], [])
        checksums |= {f"{name}-1.0.0.tar": checksum for name, checksum in traffic.seen.items()}
        new[0].command("cluster", "status", "--wait")
        for node in new[:2]:
            node.kill()
        for name, checksum in checksums.items():
            assert sha256(new[2].request("GET", f"/tarballs/{name}").body) == checksum, name
