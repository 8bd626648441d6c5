"""CPU time per request as deployed, beside nginx serving the same bytes as files.

    python -m bench.serving.deployed [--seconds 2] [--rounds 3] [--only GROUP...]

Needs wrk, nginx, haproxy, traefik and minio. Each server is one process that logs every request.
Each round measures all rows of a group on both servers, and figures are medians. CPU time is that
of the server alone, without the load generator or the proxy in front.
"""

from __future__ import annotations

import argparse
import itertools
import json
import os
import random
import statistics
import tempfile
import threading
import urllib.request
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, replace
from pathlib import Path

from bench.support import nginx, nodes, services, tables, wrk
from bench.support.nodes import BenchNode
from bench.support.wrk import Request
from tests.hexhub.http import certificates
from tests.ports import free_port
from tests.support import packages

NAMES = [f"pkg_{number}" for number in range(200)]
REGISTRY = [f"/packages/{name}" for name in NAMES]
TARBALLS = [f"/tarballs/{name}-1.0.0.tar" for name in NAMES]
PRIVATE = "/repos/acme"
DOCS = b"<!doctype html><body>" + b"<p>A paragraph of documentation.</p>" * 500
REQUESTS = 20_000
FORWARDED = {"X-Forwarded-For": "198.51.100.{client}", "X-Forwarded-Proto": "https"}
SHAPES = {
    "no proxy": {},
    "AWS ALB": FORWARDED | {"X-Amzn-Trace-Id": "Root=1-67891233-{n:024x}"},
    "ingress-nginx": FORWARDED
    | {"X-Request-ID": "{n:032x}", "X-Scheme": "https", "X-Forwarded-Scheme": "https"},
    "Traefik": FORWARDED | {"X-Forwarded-Server": "traefik-0"},
    "Envoy": FORWARDED
    | {"x-envoy-expected-rq-timeout-ms": "15000", "traceparent": "00-{n:032x}-{n:016x}-00"},
}


def requests(
    paths: Sequence[str], shape: str = "AWS ALB", keys: Sequence[str] = ()
) -> list[Request]:
    """Requests for these paths in turn, from 199 clients."""
    made, choose = [], random.Random(1).choice
    for n in range(max(REQUESTS, len(paths))):
        headers = {
            name: text.format(n=n, client=n % 199 + 1) for name, text in SHAPES[shape].items()
        }
        if keys:
            headers["Authorization"] = choose(keys)
        made.append(Request(paths[n % len(paths)], headers))
    return made


@dataclass(frozen=True)
class Row:
    """One comparison. Its servers run until the end of its group."""

    name: str
    node: BenchNode
    peer: BenchNode
    load: list[Request]
    peer_load: list[Request] | None = None


@dataclass
class Bench:
    """Starts the servers of one group of measurements, and compares them."""

    folder: Path
    stack: ExitStack
    seconds: int
    rounds: int

    def node(self, name: str = "node", **settings: str) -> BenchNode:
        settings = {"BEHIND_PROXY": "127.0.0.1", "RATE_LIMITS": "false"} | settings
        node = self.stack.enter_context(nodes.node(self.folder / name, **settings))
        node.wait_for("/health/ready")
        return node

    def nginx(
        self, node: BenchNode, paths: Sequence[str], key: str = "", directives: str = ""
    ) -> BenchNode:
        """nginx with a copy of the node's responses. It checks no credentials, and small files are faster without sendfile."""
        root = Path(tempfile.mkdtemp(dir=self.folder))
        for path in paths:
            file = root / path.lstrip("/")
            file.parent.mkdir(parents=True, exist_ok=True)
            file.write_bytes(node.get(path, {"Authorization": key} if key else {}))
        real_ip = "set_real_ip_from 127.0.0.1; real_ip_header X-Forwarded-For;"
        return self.stack.enter_context(
            nginx.serving(root / "nginx", f"root {root}; sendfile off; {directives}", real_ip)
        )

    def compare(self, rows: Sequence[Row]) -> Iterator[list[str]]:
        """Measure every row once per round, so that a slow period affects all rows alike."""
        results: list[list[list[float]]] = [[] for _ in rows]
        for _ in range(self.rounds):
            for row, rounds in zip(rows, results, strict=True):
                sides = [
                    (row.node, wrk.script(self.folder / "node.lua", row.load)),
                    (row.peer, wrk.script(self.folder / "peer.lua", row.peer_load or row.load)),
                ]
                wrk.replay(*sides[0], self.seconds)  # fills the response cache
                rounds.append([wrk.replay(*side, self.seconds) for side in sides])
        for row, rounds in zip(rows, results, strict=True):
            ours, theirs = (statistics.median(side) for side in zip(*rounds, strict=True))
            ratio = statistics.median(other / one for one, other in rounds)
            times = f"{ours * 1e6:.1f}", f"{theirs * 1e6:.1f}"
            yield [row.name, f"{1 / ours:,.0f}", *times, f"{ratio:.2f}"]


def publish(
    node: BenchNode, key: str, names: Sequence[str], prefix: str = "", version: str = "1.0.0"
) -> None:
    def one(name: str) -> None:
        tarball = packages.tarball(name, version, {"data.bin": os.urandom(15_000)})
        node.post(f"/api{prefix}/publish", tarball, key)

    with ThreadPoolExecutor(4) as pool:
        list(pool.map(one, names))


def conditional(server: BenchNode, load: list[Request]) -> list[Request]:
    """The same requests from clients whose copies are current."""
    etags = {}
    for each in {each.path: each for each in load}.values():
        request = urllib.request.Request(server.url + each.path, headers=each.headers)
        with urllib.request.urlopen(request) as response:
            etags[each.path] = {"If-None-Match": response.headers["ETag"]}
    return [replace(each, headers=each.headers | etags[each.path]) for each in load]


def shapes(bench: Bench) -> Iterator[Row]:
    node = bench.node()
    publish(node, node.key(), NAMES)
    peer = bench.nginx(node, REGISTRY, directives="location /api { return 200; }")
    for shape in SHAPES:
        yield Row(f"registry file, headers of {shape}", node, peer, requests(REGISTRY, shape))
    pooled = requests(REGISTRY)
    form = {"Content-Type": "application/x-www-form-urlencoded"}
    pooled[::500] = [Request("/api/oauth/revoke", form, "token=a&client_id=b")] * (REQUESTS // 500)
    yield Row("registry file, 1 POST in 500", node, peer, pooled)


def proxies(bench: Bench) -> Iterator[Row]:
    node = bench.node()
    publish(node, node.key(), NAMES)
    peer = bench.nginx(node, REGISTRY)
    for name, proxy in services.PROXIES.items():
        ours, theirs = (
            replace(each, url=bench.stack.enter_context(proxy(bench.folder, each)).url)
            for each in (node, peer)
        )
        yield Row(f"registry file through {name}", ours, theirs, requests(REGISTRY, "no proxy"))


def content(bench: Bench) -> Iterator[Row]:
    node = bench.node()
    key = node.key()
    node.run("org", "create", "acme", "--admin", "bench")
    for prefix in ("", PRIVATE):
        publish(node, key, NAMES, prefix)
    pem = bench.folder / "upstream.pem"
    pem.write_bytes(node.get("/public_key"))
    mirror = bench.node(
        "mirror",
        UPSTREAM_ENABLED="true",
        UPSTREAM_URL=node.url,
        UPSTREAM_PUBLIC_KEY_FILE=str(pem),
    )
    customer_key, license = mirror.key(), bench.folder / "license"
    license.write_text(key)
    mirror.run("org", "create", "customer", "--admin", "bench")
    options = ("--org=customer", f"--public-key={pem}", f"--key-file={license}")
    mirror.run("upstream", "add", "acme", node.url + PRIVATE, *options)
    for kind, server, prefix, keys in (
        ("public", node, "", []),
        ("private", node, PRIVATE, [key]),
        ("mirrored", mirror, "", []),
        ("vendor", mirror, "/upstreams/acme", [customer_key]),
    ):
        registry, tarballs = ([prefix + path for path in each] for each in (REGISTRY, TARBALLS))
        peer = bench.nginx(server, registry + tarballs, *keys)
        load = requests(registry, keys=keys)
        yield Row(f"{kind} registry file", server, peer, load)
        yield Row(f"{kind} 304", server, peer, conditional(server, load), conditional(peer, load))
        yield Row(f"{kind} 20 KB tarball", server, peer, requests(tarballs, keys=keys))
    for name in NAMES[:20]:
        node.post(
            f"/api/packages/{name}/releases/1.0.0/docs",
            packages.docs_archive({"index.html": DOCS}),
            key,
        )
    pages = [f"/docs/{name}/1.0.0/index.html" for name in NAMES[:20]]
    yield Row("documentation page", node, bench.nginx(node, pages), requests(pages))


def uncached(bench: Bench) -> Iterator[Row]:
    node = bench.node()
    publish(node, node.key(), NAMES)
    peer = bench.stack.enter_context(services.bare_aiohttp())
    bypass = {"If-Range": '"none"'}  # bypasses the cache and does not change the response
    load = [replace(each, headers=each.headers | bypass) for each in requests(REGISTRY)]
    yield Row("uncached registry file (peer: bare aiohttp)", node, peer, load)


def tls(bench: Bench) -> Iterator[Row]:
    certificate, key = certificates.write(bench.folder, "localhost")
    port = free_port()
    with nodes.node(bench.folder / "node") as plain:
        plain.wait_for("/health/ready")
        publish(plain, plain.key(), NAMES)
        ssl = f"listen 127.0.0.1:{port} ssl; ssl_certificate {certificate}; ssl_certificate_key {key};"
        peer = replace(bench.nginx(plain, REGISTRY, directives=ssl), port=port)
    node = bench.stack.enter_context(
        nodes.node(bench.folder / "node", TLS_CERT=str(certificate), TLS_KEY=str(key))
    )
    node.wait_until_it_listens()
    ours, theirs = (replace(each, url=f"https://127.0.0.1:{each.port}") for each in (node, peer))
    yield Row("registry file, built-in TLS", ours, theirs, requests(REGISTRY, "no proxy"))


def storage(bench: Bench) -> Iterator[Row]:
    settings = bench.stack.enter_context(services.minio(bench.folder / "minio"))
    for kind in ("s3", "hybrid"):
        node = bench.node(kind, **settings | {"STORAGE_TYPE": kind, "S3_BUCKET_PATH": kind})
        publish(node, node.key(), NAMES)
        yield Row(
            f"20 KB tarball, `{kind}` storage on MinIO",
            node,
            bench.nginx(node, TARBALLS),
            requests(TARBALLS),
        )


@contextmanager
def publishing(node: BenchNode, key: str, names: Sequence[str]) -> Iterator[None]:
    """Publish two releases a second in the background."""
    done = threading.Event()

    def work() -> None:
        for number in itertools.takewhile(lambda _: not done.wait(0.5), itertools.count(1)):
            publish(node, key, [names[number % len(names)]], PRIVATE, f"1.{number}.0")

    with ThreadPoolExecutor(1) as pool:
        worker = pool.submit(work)
        try:
            yield
        finally:
            done.set()
        worker.result()


def skewed(bench: Bench) -> Iterator[Row]:
    node, names = bench.node(), [f"pkg_{number}" for number in range(5000)]
    key = node.key()
    node.run("org", "create", "acme", "--admin", "bench")
    publish(node, key, names, PRIVATE)
    wanted = (
        json.dumps({"name": f"ci{n}", "permissions": [{"domain": "repositories"}]})
        for n in range(200)
    )
    keys = [
        json.loads(node.post("/api/keys", each.encode(), key, "application/json"))["secret"]
        for each in wanted
    ]
    paths = [f"{PRIVATE}/packages/{name}" for name in names]
    peer = bench.nginx(node, paths, key)
    zipf = random.Random(0).choices(paths, [1 / rank for rank in range(1, 5001)], k=100_000)
    bench.stack.enter_context(publishing(node, key, names))
    name = "5,000 private packages (Zipf), 200 keys, 2 publishes/s"
    yield Row(name, node, peer, requests(zipf, keys=keys))


GROUPS = {
    each.__name__: each for each in (proxies, shapes, content, tls, storage, skewed, uncached)
}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seconds", type=int, default=2)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--only", nargs="+", choices=GROUPS, default=GROUPS)
    given = parser.parse_args()
    nginx.needed()
    rows: list[list[str]] = []
    for group in given.only:
        with tempfile.TemporaryDirectory(prefix="hexhub-bench-") as folder, ExitStack() as stack:
            bench = Bench(Path(folder), stack, given.seconds, given.rounds)
            rows += bench.compare(list(GROUPS[group](bench)))
    tables.show(("request", "per CPU-second", "node, µs", "nginx, µs", "ratio"), rows)


if __name__ == "__main__":
    main()
