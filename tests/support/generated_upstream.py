"""A signed upstream that is shaped like hex.pm, of any size, in a process of its own.

`generated_registry.py` describes its files. The folder retains the ports and the later changes.
"""

import asyncio
import json
import socket
import subprocess
import sys
import tempfile
import urllib.request
import zlib
from collections import Counter
from contextlib import contextmanager
from functools import lru_cache
from pathlib import Path

import msgpack
import uvloop
from aiohttp import web

from hexhub.clock import SYSTEM_CLOCK
from hexhub.formats.crypto import signing_key
from scripts.signing_chain import HEADER, purpose_of, root_settings
from tests.support.chained_upstream import create_tls_context
from tests.support.generated_registry import NEWEST_INSTALLERS, Registry
from tests.support.hex_upstream import payload_of

ROOT = Path(__file__).resolve().parents[2]
CONTROL = "/control/"
OPTIONS = {
    "status": 200,
    "delay_s": 0,
    "slow_share": 0,
    "slow_s": 1.2,
    "handshakes": False,
    "tarballs_max": None,
}


class _Server:
    def __init__(self, folder, shape):
        key = signing_key.load_private_key((folder / "private.pem").read_bytes())
        self._registry, self._journal = Registry(key, **shape), folder / "changes.jsonl"
        self._journal.touch()
        for method, *arguments in map(json.loads, self._journal.read_text().splitlines()):
            getattr(self._registry, method)(*arguments)
        self._options = dict(OPTIONS)
        self._installers = 0 if shape["plain"] else NEWEST_INSTALLERS
        self._configured = asyncio.Event()
        self._requests, self._running, self._held = Counter(), Counter(), Counter()
        self._peak, self._tarballs, self._idle = {}, 0, set()
        self.builds_host = None
        # A signature for each response would take the CPU time that a benchmark measures.
        self._sign_header = lru_cache(50_000)(
            lambda body, signers: self._registry.chain.header(payload_of(body))
        )

    def configure(self, **options):
        self._options |= options
        self._configured.set()
        self._configured.clear()
        return self._options

    def change(self, method, arguments):
        result = getattr(self._registry, method)(*arguments)
        with self._journal.open("a") as journal:
            print(json.dumps([method, *arguments]), file=journal)
        return result

    def set_clock(self, ahead_s):
        self._registry.ahead_s = ahead_s
        self._sign_header.cache_clear()

    def add_files(self, files):
        self._registry.fixed |= {path[1:]: body for path, body in files.items()}
        for path in filter(purpose_of, files):
            self._sign_header(files[path], tuple(self._registry.chain.freshness.signers))

    def refuse_builds(self, is_refusing):
        self.builds_host.refuse(is_refusing)

    def disconnect(self):
        while self._idle:
            self._idle.pop().close()

    def releases(self, name):
        return {version: each.needs for version, each in self._registry.releases[name].items()}

    def stats(self):
        packages = self._registry.releases
        return {
            "packages": len(packages),
            "files": len(packages) + sum(map(len, packages.values())),
            "installers": self._installers,
            "requests": self._requests,
            "tarballs": self._tarballs,
            "held": +self._held,
            "peak": self._peak,
        }

    async def respond(self, request):
        if request.path.startswith(CONTROL):
            command = getattr(self, request.path.removeprefix(CONTROL))
            return web.json_response(command(**msgpack.unpackb(await request.content.read())))
        path, client = request.path[1:], request.headers.get("Authorization", "")
        self._requests[kind := path.partition("/")[0]] += 1
        self._running[client] += 1
        if self._running.total() > sum(self._peak.values()):
            self._peak = +self._running
        try:
            if kind == "tarballs":
                await self._admit_tarball(client)
            await self._delay(request.transport, path)
        finally:
            self._running[client] -= 1
        if self._options["status"] != 200:
            return web.Response(status=self._options["status"])
        if (body := self._registry.file(path)) is None:
            return web.Response(status=404)
        headers = {"ETag": f'"{zlib.crc32(body):x}-{len(body):x}"'}
        if self._registry.chain and purpose_of(path):
            signers = tuple(self._registry.chain.freshness.signers)
            headers[HEADER] = self._sign_header(body, signers)
        if request.headers.get("If-None-Match") == headers["ETag"]:
            return web.Response(status=304, headers=headers)
        return web.Response(body=body, headers=headers)

    async def _delay(self, connection, path):
        options = self._options
        round_trips = 3 if options["handshakes"] and connection not in self._idle else 1
        is_selected = zlib.crc32(path.encode()) % 1000 < 1000 * options["slow_share"]
        is_slow = is_selected and path.startswith("tarballs/")
        self._idle.discard(connection)
        await asyncio.sleep(round_trips * options["delay_s"] + is_slow * options["slow_s"])
        if options["handshakes"] and connection is not None:
            self._idle.add(connection)

    async def _admit_tarball(self, client):
        self._held[client] += 1
        try:
            while (limit := self._options["tarballs_max"]) is not None and self._tarballs >= limit:
                await self._configured.wait()
        finally:
            self._held[client] -= 1
        self._tarballs += 1


class _BuildsHost:
    """A second host, like builds.hex.pm. Its port stays bound while it refuses connections."""

    def __init__(self, respond, port):
        self._server = web.Server(respond, access_log=None)
        self._reserved, self._listener, self._serving = socket.socket(), None, None
        self._reserved.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEPORT, 1)
        self._reserved.bind(("127.0.0.1", port))
        self.port = self._reserved.getsockname()[1]
        self.refuse(False)

    def refuse(self, is_refusing):
        if self._listener:
            self._serving.result().close()
            self._listener = None
            for connection in self._server.connections:
                connection.force_close()
        if not is_refusing:
            self._listener = socket.create_server(("127.0.0.1", self.port), reuse_port=True)
            start = asyncio.get_running_loop().create_server(self._server, sock=self._listener)
            self._serving = asyncio.ensure_future(start)


async def _serve(folder, shape):
    mock = _Server(folder, shape)
    server = web.Server(mock.respond, access_log=None, handler_cancellation=True)
    saved, loop = folder / "ports", asyncio.get_running_loop()
    *ports, builds_port = map(int, saved.read_text().split()) if saved.exists() else (0, 0, 0)
    mock.builds_host = _BuildsHost(mock.respond, builds_port)
    authority, context = create_tls_context()
    (folder / "ca.pem").write_bytes(authority)
    listeners = [
        await loop.create_server(server, "127.0.0.1", port, ssl=ssl, backlog=1024)
        for port, ssl in zip(ports, (None, context), strict=True)
    ]
    ports = [each.sockets[0].getsockname()[1] for each in listeners]
    saved.write_text(" ".join(map(str, (*ports, mock.builds_host.port))))
    print(saved.read_text(), flush=True)
    await asyncio.to_thread(sys.stdin.read)  # ends with the parent, even if that is killed


class GeneratedUpstream:
    """Controls a running upstream. Start nodes with `settings`, or `tls_settings` for HTTPS.

    With `UPSTREAM_BUILDS_URL` set to `builds_url`, installers and builds have their own host.
    """

    def __init__(self, folder, port, tls_port, builds_port):
        self.builds_url = f"http://127.0.0.1:{builds_port}"
        self.url, self.public_key = f"http://127.0.0.1:{port}", (folder / "public.pem").read_text()
        self.settings = {
            "UPSTREAM_ENABLED": "true",
            "UPSTREAM_URL": self.url,
            "UPSTREAM_PUBLIC_KEY_FILE": str(folder / "public.pem"),
            "HEXHUB_README_PICTURES": "false",
            **root_settings(folder),
        }
        self.tls_settings = self.settings | {
            "UPSTREAM_URL": f"https://127.0.0.1:{tls_port}",
            "HEXHUB_UPSTREAM_CA_FILE": str(folder / "ca.pem"),
        }

    def _call(self, command, **arguments):
        body = msgpack.packb(arguments)
        with urllib.request.urlopen(self.url + CONTROL + command, body, timeout=60) as response:
            return json.load(response)

    def _change(self, method, *arguments):
        return self._call("change", method=method, arguments=arguments)

    def configure(self, **options):
        """Change options, and return all of them.

        Every response has the `status` and takes `delay_s`. With `handshakes`, a connection's first
        one takes two more delays, as for TCP and TLS. The `slow_share` of the tarballs start
        `slow_s` later. After `tarballs_max` tarballs in total, requests for more are held until
        that limit changes.
        """
        return self._call("configure", **options)

    def publish(self, name, needs=(), *, size=None):
        """Add a release with these further dependencies, or a package. Return the version.

        `size` is that of its data, up to `LARGEST_DATA`.
        """
        return self._change("add_release", name, list(needs), int(SYSTEM_CLOCK.timestamp()), size)

    def replace(self, name, version):
        """Change a release's tarball."""
        self._change("replace_release", name, version, SYSTEM_CLOCK.timestamp())

    def remove(self, name, version):
        """Remove a release that is not the package's only one."""
        self._change("remove_release", name, version, SYSTEM_CLOCK.timestamp())

    def add_advisory(self, name, *versions):
        """Add an advisory of high severity."""
        self._change("add_advisory", name, versions)

    def end_rsa_signature(self):
        """From now on, only the key chain signs the registry files."""
        self._change("end_rsa_signature")

    def set_clock(self, ahead):
        """Sign the key lists and headers this far ahead. They are otherwise valid for 50 days."""
        self._call("set_clock", ahead_s=ahead.total_seconds())

    def replace_key(self, tier, step):
        """Perform step 1, 2 or 3 of replacing the `intermediate`, `signing` or `freshness` key."""
        self._change("replace_key", tier, step)

    def add_files(self, files):
        """Add or replace files, by their path with a leading slash. A restart discards them."""
        self._call("add_files", files=files)

    def refuse_builds(self, is_refusing=True):
        """Make `builds_url` refuse connections, or accept them again."""
        self._call("refuse_builds", is_refusing=is_refusing)

    def disconnect(self):
        """With `handshakes`, close the idle connections."""
        self._call("disconnect")

    def releases(self, name):
        """Return the dependencies of each version, oldest first."""
        return self._call("releases", name=name)

    def stats(self):
        """Return the numbers of listed `packages` and `files`, and of `requests` by directory.

        A complete mirror also stores the `installers`. `tarballs` counts toward `tarballs_max`.
        `held` and `peak` count the held and the most concurrent requests by Authorization header.
        """
        return self._call("stats")

    def count_requests(self):
        """Return the number of all requests so far."""
        return sum(self.stats()["requests"].values())


@contextmanager
def serving(folder, packages, *, plain=False, large=0, repository="hexpm", has_rsa=False):
    """Run an upstream on loopback. With an earlier folder, it has the same URL, key and files.

    See `Registry` for the options.
    """
    folder = folder.absolute()
    if not (folder / "public.pem").exists():
        folder.mkdir(parents=True, exist_ok=True)
        key = signing_key.generate()
        (folder / "private.pem").write_bytes(signing_key.private_key_pem(key))
        (folder / "public.pem").write_bytes(signing_key.public_key_pem(key))
    shape = json.dumps(
        {
            "count": packages,
            "plain": plain,
            "large": large,
            "repository": repository,
            "has_rsa": has_rsa,
        }
    )
    command = [sys.executable, "-m", __name__, str(folder), shape]
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    with subprocess.Popen(command, cwd=ROOT, **pipes) as process:
        try:
            yield GeneratedUpstream(folder, *map(int, process.stdout.readline().split()))
        finally:
            process.kill()


@contextmanager
def serving_files(files, **options):
    """Run an upstream that has only these files, which the caller has signed."""
    with tempfile.TemporaryDirectory() as folder, serving(Path(folder), 0, plain=True) as upstream:
        upstream.add_files(files)
        upstream.configure(**options)
        yield upstream


if __name__ == "__main__":
    uvloop.run(_serve(Path(sys.argv[1]), json.loads(sys.argv[2])))
