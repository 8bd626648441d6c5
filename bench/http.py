"""Compare a node's throughput with nginx serving the same bytes as static files.

    python -m bench.http [--seconds 2] [--rounds 5] [--only WORDS]

Requires `nginx` and `wrk` (both in Debian). Runs alternate so that machine noise affects both
servers, and results are medians. Both log every request to a file: the node with its defaults,
nginx through a buffer. Each has one worker process. Two-process rows use the same node with
`WORKERS=1` as their baseline. If the load generator shares their CPUs, compare them by requests
per CPU second.
"""

from __future__ import annotations

import argparse
import json
import os
import statistics
import tempfile
import urllib.request
from collections.abc import Mapping
from contextlib import ExitStack
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from bench import nginx, nodes, tables, wrk
from bench.nodes import BenchNode
from bench.wrk import Found
from tests.support import packages

SMALL, LARGE = 20_000, 2_000_000
JSON, HTML = "application/json", "text/html"
CLIENT = "78ea6566-89fd-481e-a1d6-7d9d78eacca8"
"""The client id of mix."""
DOCS = b"<!doctype html><title>small</title><body>" + b"<p>A paragraph of documentation.</p>" * 500


@dataclass(frozen=True)
class Asked:
    """A request to benchmark. `proof` names its credential, and `file` its nginx equivalent."""

    path: str
    file: str
    accept: str = "*/*"
    proof: str = ""


RESOURCE = Asked("/packages/small", "resource")
TARBALL = Asked("/tarballs/small-1.0.0.tar", "small")
PACKAGE = Asked("/api/packages/small", "package", JSON)
LIST = Asked("/api/packages", "list", JSON)
PRIVATE = "/repos/acme/packages/small"


@dataclass(frozen=True)
class Case:
    """One row of the report. `two` compares two processes with one."""

    name: str
    asked: Asked
    connections: int = 32
    method: str = "GET"
    conditional: bool = False
    two: bool = False


CASES = (
    Case("registry resource", RESOURCE),
    Case("registry resource, 256 connections", RESOURCE, 256),
    Case("304", RESOURCE, conditional=True),
    Case("HEAD", RESOURCE, method="HEAD"),
    Case("tarball of 20 KB", TARBALL),
    Case("tarball of 2 MB", Asked("/tarballs/large-1.0.0.tar", "large")),
    Case("package in JSON", PACKAGE),
    Case("private resource, by a key", Asked(PRIVATE, "private", proof="key")),
    Case("private resource, by a token for a key", Asked(PRIVATE, "private", proof="token")),
    Case("page of documentation", Asked("/docs/small/1.0.0/index.html", "docs", HTML)),
    Case("package for people", Asked("/packages/small", "page", HTML)),
    Case("search for people", Asked("/packages?search=small", "search", HTML)),
    Case("search in JSON", Asked("/api/packages?search=small", "found", JSON)),
    Case("package in JSON, two processes", PACKAGE, two=True),
    Case("first page of packages, two processes", LIST, two=True),
    Case("registry resource, two processes", RESOURCE, two=True),
    Case("registry resource, two processes, 256 connections", RESOURCE, 256, two=True),
)


@dataclass(frozen=True)
class Server:
    """A node or nginx, and the credentials that it accepts."""

    member: BenchNode
    proofs: Mapping[str, str]
    files: bool = False

    def run(self, case: Case, seconds: int) -> Found:
        """Generate load on this server and return the measurements."""
        asked = case.asked
        url = self.member.url + (f"/{asked.file}" if self.files else asked.path)
        headers: tuple[str, ...] = (
            (f"Authorization: {self.proofs[asked.proof]}",) if asked.proof else ()
        )
        if case.conditional:
            with urllib.request.urlopen(url) as response:
                headers += (f"If-None-Match: {response.headers['ETag']}",)
        load = partial(wrk.run, url, case.connections, seconds, headers, asked.accept)
        if case.method == "HEAD":
            load = partial(wrk.heads, url, case.connections, seconds)
        return wrk.measured(self.member.cpu_s, load, seconds)


def incompressible(size: int) -> bytes:
    """Text of about this size that gzip cannot make much smaller."""
    return os.urandom(size * 3 // 4).hex().encode()[: size * 4 // 3]


def set_up(member: BenchNode) -> Server:
    """Publish the benchmark packages, and obtain an API key and an access token."""
    key = member.key()
    member.run("org", "create", "acme", "--admin", "bench")
    for repository in ("", "/repos/acme"):
        for name, size in (("small", SMALL), ("large", LARGE)):
            data = packages.tarball(name, "1.0.0", {"data.txt": incompressible(size)})
            member.post(f"/api{repository}/publish", data, key)
    member.post(
        "/api/packages/small/releases/1.0.0/docs", packages.docs_archive({"index.html": DOCS}), key
    )
    wanted = {
        "grant_type": "client_credentials",
        "client_id": CLIENT,
        "client_secret": key,
        "scope": "repositories",
    }
    token = json.loads(member.post("/api/oauth/token", json.dumps(wanted).encode(), kind=JSON))
    return Server(member, {"key": key, "token": f"Bearer {token['access_token']}"})


def copy(server: Server, files: Path) -> None:
    """Save the node's responses as files for nginx to serve."""
    files.mkdir()
    for asked in {case.asked for case in CASES}:
        headers = {"Accept": asked.accept}
        if asked.proof:
            headers["Authorization"] = server.proofs[asked.proof]
        (files / asked.file).write_bytes(server.member.get(asked.path, headers))


def row(case: Case, rounds: list[tuple[Found, Found]]) -> list[str]:
    """Build a report row of medians and median per-round ratios."""
    ours, theirs = zip(*rounds, strict=True)
    ratio = statistics.median(one.rate / other.rate for one, other in rounds)
    per_cpu = statistics.median(
        one.per_cpu / other.per_cpu if other.per_cpu else 0.0 for one, other in rounds
    )
    return [
        case.name,
        *(f"{statistics.median(each.rate for each in side):,.0f}" for side in (ours, theirs)),
        f"{ratio:.2f}",
        *(f"{statistics.median(each.p99 for each in side):.2f}" for side in (ours, theirs)),
        f"{per_cpu:.2f}",
    ]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seconds", type=int, default=2)
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--only", default="", help="cases whose name contains this")
    given = parser.parse_args()
    nginx.needed()
    cases = [case for case in CASES if given.only in case.name]
    found: dict[Case, list[tuple[Found, Found]]] = {case: [] for case in cases}
    with tempfile.TemporaryDirectory(prefix="hexhub-bench-") as name, ExitStack() as stack:
        folder = Path(name)
        one, two = (
            stack.enter_context(nodes.node(folder / f"{count}", WORKERS=str(count)))
            for count in (1, 2)
        )
        for member in (one, two):
            member.wait_for("/health/ready")
        single, double = set_up(one), set_up(two)
        copy(single, folder / "files")
        # nginx also requires a credential, although it does not validate it.
        private = 'location /private { if ($http_authorization = "") { return 401; } }'
        files = stack.enter_context(
            nginx.serving(folder / "nginx", f"root {folder}/files; {private}")
        )
        peer = Server(files, single.proofs, files=True)
        for _ in range(given.rounds):
            for case in cases:
                both = (double, single) if case.two else (single, peer)
                found[case].append(
                    (both[0].run(case, given.seconds), both[1].run(case, given.seconds))
                )
    for head, is_two in (("nginx", False), ("one process", True)):
        rows = [row(case, rounds) for case, rounds in found.items() if case.two is is_two]
        if rows:
            ours = "two processes" if is_two else "node"
            sides = [f"{side}, a second" for side in (ours, head)]
            slow = [f"{side}, p99 ms" for side in (ours, head)]
            tables.show(("request", *sides, "ratio", *slow, "ratio per CPU-second"), rows)


if __name__ == "__main__":
    main()
