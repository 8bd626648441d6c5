"""Peak memory of the client and the nodes while 300 MB pass through HAProxy and a second node."""

import hashlib
import json
import os
import re
import sys
import tarfile
from pathlib import Path

import pytest

from hexhub.clock import utc_now
from tests.end_to_end.support import balancers
from tests.support import members
from tests.support.node import ROOT, run

pytestmark = pytest.mark.subject("cluster", "operations")

SIZE_MB = 300
BUILD, LIST = "builds/elixir/v1.0.0.zip", "builds/elixir/builds.txt"
CLIENT = "from hexhub.cli import main; main(); print(open('/proc/self/status').read())"


def peak_mb(status):
    return int(re.search(r"VmHWM:\s+(\d+)", status)[1]) * 1024 // 10**6


def create_bundle(folder):
    """Write `in.tar` with one large build, and return the build's checksum."""
    digest = hashlib.sha256()
    with (folder / "build").open("wb") as file:
        for piece in map(os.urandom, [10**6] * SIZE_MB):
            file.write(piece)
            digest.update(piece)
    (folder / "list").write_text(f"v1.0.0 abcdef0 2026-01-01T00:00:00Z {digest.hexdigest()}\n")
    rows = [{"path": path, "fetched_at": utc_now().isoformat()} for path in (LIST, BUILD)]
    (folder / "manifest").write_text(json.dumps({"format": 1, "files": rows}))
    with tarfile.open(folder / "in.tar", "w") as bundle:
        bundle.add(folder / "manifest", "hexhub-mirror.json")
        bundle.add(folder / "list", f"files/{LIST}")
        bundle.add(folder / "build", f"files/{BUILD}")
    return digest.digest()


def test_memory_does_not_grow_with_a_transfer(tmp_path, request):
    checksum = create_bundle(tmp_path)
    upstream = {f"UPSTREAM_{site}_URL": "http://127.0.0.1:1" for site in ("REPO", "API", "BUILDS")}
    cluster = members.start(tmp_path, 2, UPSTREAM_ENABLED="true", HEXHUB_OFFLINE="true", **upstream)
    request.addfinalizer(cluster.stop)
    cluster.wait_until_healthy()
    entry = cluster.nodes[0]
    entry.create_user("root")
    entry.command("user", "admin", "root")
    processes = [Path(f"/proc/{node.process.pid}") for node in cluster]

    def peaks():
        return [peak_mb((process / "status").read_text()) for process in processes]

    with balancers.in_front_of("haproxy", [entry], tmp_path / "balancer") as balancer:
        environment = {
            "PYTHONPATH": str(ROOT),
            "HEXHUB_HUB": f"http://127.0.0.1:{balancer.port}",
            "HEXHUB_API_KEY": entry.create_key("root", "admin"),
        }
        before = peaks()
        for line in (
            "mirror import in.tar",
            "mirror export out.tar",
            "backup create hub.tar.gz --without-secrets",
        ):
            command = [sys.executable, "-c", CLIENT, "--node", "hub2", *line.split()]
            result = run(command, cwd=tmp_path, environment=environment)
            assert result.code == 0, result.text
            client = peak_mb(result.stdout)
            growth = [new - old for old, new in zip(before, peaks(), strict=True)]
            print(f"{line}: client peak {client} MB, growth of the nodes' peaks {growth} MB")
            assert max(client, *growth) < SIZE_MB / 2
    with tarfile.open(tmp_path / "out.tar") as bundle:
        exported = hashlib.file_digest(bundle.extractfile(f"files/{BUILD}"), "sha256")
    assert exported.digest() == checksum
    assert (tmp_path / "hub.tar.gz").stat().st_size > SIZE_MB * 10**6
