"""The programs around a node in a deployment: reverse proxies and an S3 server, on loopback."""

from __future__ import annotations

import json
import subprocess
import sys
from collections.abc import Iterator
from contextlib import AbstractContextManager, contextmanager
from pathlib import Path

from bench.support import nginx, nodes
from bench.support.nodes import BenchNode
from tests.end_to_end.support.minio import Minio
from tests.ports import free_port

BARE_AIOHTTP = """
import asyncio, sys, uvloop
from aiohttp import web
async def handle(request):
    return web.Response(body=b"x" * 400)
async def main():
    server = web.Server(handle, access_log=None)
    await asyncio.get_running_loop().create_server(server, "127.0.0.1", int(sys.argv[1]))
    await asyncio.Future()
uvloop.run(main())
"""


@contextmanager
def _serving(port: int, *command: str | Path) -> Iterator[BenchNode]:
    quiet = subprocess.DEVNULL
    started = subprocess.Popen(command, stdout=quiet, stderr=quiet)
    with nodes.ended(started) as process:
        server = BenchNode.of(port, {}, process)
        server.wait_until_it_listens()
        yield server


def bare_aiohttp() -> AbstractContextManager[BenchNode]:
    """aiohttp with a constant response and no log: the floor for an uncached request."""
    port = free_port()
    return _serving(port, sys.executable, "-c", BARE_AIOHTTP, str(port))


def _haproxy(folder: Path, backend: BenchNode) -> AbstractContextManager[BenchNode]:
    port = free_port()
    config = folder / f"haproxy-{port}.cfg"
    config.write_text(f"""global
  nbthread 1
  maxconn 256
listen hub
  mode http
  option forwardfor
  bind 127.0.0.1:{port}
  server node 127.0.0.1:{backend.port}
""")
    return _serving(port, "haproxy", "-db", "-f", config)


def _nginx(folder: Path, backend: BenchNode) -> AbstractContextManager[BenchNode]:
    location = """location / {
      proxy_pass http://hub; proxy_http_version 1.1; proxy_set_header Connection "";
      proxy_set_header X-Forwarded-For $remote_addr; proxy_set_header X-Request-ID $request_id; }"""
    upstream = f"upstream hub {{ server 127.0.0.1:{backend.port}; keepalive 64; }}"
    return nginx.serving(folder / f"proxy-{backend.port}", location, upstream)


@contextmanager
def _traefik(folder: Path, backend: BenchNode) -> Iterator[BenchNode]:
    port = free_port()
    config = folder / f"traefik-{port}.yaml"
    routers = {"hub": {"rule": "PathPrefix(`/`)", "service": "hub"}}
    services = {"hub": {"loadBalancer": {"servers": [{"url": backend.url}]}}}
    config.write_text(json.dumps({"http": {"routers": routers, "services": services}}))
    options = (f"--entrypoints.web.address=127.0.0.1:{port}", f"--providers.file.filename={config}")
    with _serving(port, "traefik", "--global.checknewversion=false", *options) as proxy:
        proxy.wait_for("/packages/pkg_0")  # it listens before it has loaded its routes
        yield proxy


PROXIES = {"HAProxy": _haproxy, "nginx": _nginx, "Traefik": _traefik}


@contextmanager
def minio(folder: Path) -> Iterator[dict[str, str]]:
    """MinIO with one bucket. Yields the settings with which a node uses it."""
    server = Minio(folder)
    try:
        server.start()
        yield server.settings
    finally:
        server.stop()
