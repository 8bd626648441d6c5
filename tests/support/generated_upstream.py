"""A signed upstream of any size that has every file that it lists, in a process of its own.

A package has about ten releases, which mix and rebar3 can install. Files are derived from their
names on request, so they need no disk space. The folder retains the port and the later releases.
"""

import asyncio
import gzip
import json
import random
import subprocess
import sys
import tarfile
import urllib.request
import zlib
from collections import Counter
from contextlib import contextmanager
from datetime import UTC, datetime, timedelta
from functools import cache, lru_cache
from hashlib import sha256
from pathlib import Path

import uvloop
from aiohttp import web

from hexhub.clock import SYSTEM_CLOCK
from hexhub.formats.crypto import signing_key
from hexhub.formats.repository import registry as wire

ROOT = Path(__file__).resolve().parents[2]
FIRST_RELEASE = datetime(2021, 1, 1, tzinfo=UTC)
REQUIREMENT = "~> 1.0"
DATA_MAX = 1_000_000
NOISE = random.Random(0).randbytes(2 * DATA_MAX)
CONTROL = "/control/"


@lru_cache(1024)
def _tar_header(path, size):
    entry = tarfile.TarInfo(path)
    entry.size = size
    return entry.tobuf(tarfile.USTAR_FORMAT)


def _tar(files):
    """With `packages.tarball`, the mock would be slower than the node that it measures."""
    parts = (
        _tar_header(path, len(body)) + body + bytes(-len(body) % 512)
        for path, body in files.items()
    )
    return b"".join(parts) + bytes(1024)


@cache
def _data_size(name):
    return min(DATA_MAX, int(random.Random(name).lognormvariate(5.5, 1.5)))


def _tarball(name, version, needs):
    """Return the inner checksum and the file."""
    deps = ", ".join(f'{{:{each}, "{REQUIREMENT}"}}' for each in needs)
    project = f'def project, do: [app: :{name}, version: "{version}", deps: [{deps}]]'
    texts = {
        "mix.exs": f"defmodule {name.title()}.MixProject do\nuse Mix.Project\n{project}\nend\n",
        "rebar.config": f"{{deps, [{deps.replace(':', '')}]}}.\n",
        f"src/{name}.app.src": f'{{application,{name},[{{vsn,"{version}"}}]}}.\n',
    }
    start = zlib.crc32(f"{name}-{version}".encode()) % DATA_MAX
    files = {path: text.encode() for path, text in texts.items()}
    files["priv/data"] = NOISE[start : start + _data_size(name)]
    contents = gzip.compress(_tar(files), 0, mtime=0)
    terms = {
        "name": f'<<"{name}">>',
        "app": f'<<"{name}">>',
        "version": f'<<"{version}">>',
        "description": '<<"A generated library">>',
        "build_tools": '[<<"mix">>,<<"rebar3">>]',
        "licenses": '[<<"MIT">>]',
        "requirements": "[]",
        "files": "[" + ",".join(f'<<"{path}">>' for path in files) + "]",
    }
    metadata = "".join(f'{{<<"{key}">>,{term}}}.\n' for key, term in terms.items()).encode()
    inner = sha256(b"3" + metadata + contents).digest()
    parts = {"VERSION": b"3", "CHECKSUM": inner.hex().upper().encode()}
    return inner, _tar(parts | {"metadata.config": metadata, "contents.tar.gz": contents})


class _Registry:
    """The packages are `lib0`, `lib1` and so on. Each depends only on lower numbers at first."""

    def __init__(self, count, key):
        self._key, self._signed = key, {}
        self.releases = {}
        """The dependencies and the date of each release, by name and version."""
        for number in range(count):
            rng = random.Random(number)
            wanted = range(rng.randrange(5) if number else 0)
            needs = sorted({f"lib{int(number * rng.random() ** 6)}" for _ in wanted})
            self.releases[f"lib{number}"] = {
                f"1.{at // 5}.{at % 5}": (needs, FIRST_RELEASE + timedelta(days=at))
                for at in range(max(1, min(600, round(rng.lognormvariate(1.7, 1.1)))))
            }

    def add_release(self, name, needs, timestamp):
        releases = self.releases.setdefault(name, {})
        inherited, _ = next(reversed(releases.values()), ([], None))
        version = "1.{}.{}".format(*divmod(len(releases), 5))
        releases[version] = ([*inherited, *needs], datetime.fromtimestamp(timestamp, UTC))
        for path in ("names", "versions", f"packages/{name}"):
            self._signed.pop(path, None)
        return version

    def file(self, path):
        kind, _, rest = path.partition("/")
        if kind == "tarballs":
            name, _, version = rest.removesuffix(".tar").partition("-")
            release = self.releases.get(name, {}).get(version)
            return release and _tarball(name, version, release[0])[1]
        if path not in self._signed:
            if kind == "packages" and rest in self.releases:
                self._signed[path] = wire.seal(self._entry(rest), self._key)
            elif path in ("names", "versions"):
                self._signed[path] = wire.seal(self._list(path), self._key)
        return self._signed.get(path)

    def _entry(self, name):
        releases = []
        for version, (needs, at) in self.releases[name].items():
            inner, body = _tarball(name, version, needs)
            wanted = tuple(wire.Dependency(each, REQUIREMENT) for each in needs)
            outer = sha256(body).digest()
            releases.append(wire.RegistryRelease(version, inner, outer, wanted, published_at=at))
        return wire.encode_package(wire.RegistryPackage(name, "hexpm", tuple(releases)))

    def _list(self, path):
        packages = sorted(self.releases.items())
        if path == "versions":
            entries = (wire.VersionsEntry(name, tuple(each)) for name, each in packages)
            return wire.encode_versions("hexpm", entries)
        dates = ((name, max(at for _, at in each.values())) for name, each in packages)
        return wire.encode_names("hexpm", (wire.NamesEntry(*each) for each in dates))


class _Server:
    def __init__(self, folder, count):
        key = signing_key.load_private_key((folder / "private.pem").read_bytes())
        self._registry, self._journal = _Registry(count, key), folder / "releases.jsonl"
        self._journal.touch()
        for line in self._journal.read_text().splitlines():
            self._registry.add_release(*json.loads(line))
        self._options = {"status": 200, "delay_s": 0, "tarballs_max": None}
        self._configured = asyncio.Event()
        self._requests, self._running, self._held = Counter(), Counter(), Counter()
        self._peak, self._tarballs = {}, 0

    def configure(self, **options):
        self._options |= options
        self._configured.set()
        self._configured.clear()

    def publish(self, name, needs):
        release = (name, needs, int(SYSTEM_CLOCK.timestamp()))
        with self._journal.open("a") as journal:
            print(json.dumps(release), file=journal)
        return self._registry.add_release(*release)

    def releases(self, name):
        return {version: needs for version, (needs, _) in self._registry.releases[name].items()}

    def stats(self):
        packages = self._registry.releases
        return {
            "packages": len(packages),
            "files": len(packages) + sum(map(len, packages.values())),
            "requests": self._requests,
            "tarballs": self._tarballs,
            "held": +self._held,
            "peak": self._peak,
        }

    async def respond(self, request):
        if request.path.startswith(CONTROL):
            command = getattr(self, request.path.removeprefix(CONTROL))
            return web.json_response(command(**await request.json()))
        path, client = request.path[1:], request.headers.get("Authorization", "")
        self._requests[kind := path.partition("/")[0]] += 1
        self._running[client] += 1
        if self._running.total() > sum(self._peak.values()):
            self._peak = +self._running
        try:
            if kind == "tarballs":
                await self._admit_tarball(client)
            await asyncio.sleep(self._options["delay_s"])
        finally:
            self._running[client] -= 1
        if self._options["status"] != 200:
            return web.Response(status=self._options["status"])
        if (body := self._registry.file(path)) is None:
            return web.Response(status=404)
        headers = {"ETag": f'"{zlib.crc32(body):x}-{len(body):x}"'}
        if request.headers.get("If-None-Match") == headers["ETag"]:
            return web.Response(status=304, headers=headers)
        return web.Response(body=body, headers=headers)

    async def _admit_tarball(self, client):
        self._held[client] += 1
        try:
            while (limit := self._options["tarballs_max"]) is not None and self._tarballs >= limit:
                await self._configured.wait()
        finally:
            self._held[client] -= 1
        self._tarballs += 1


async def _serve(folder, count):
    server = web.Server(_Server(folder, count).respond, access_log=None, handler_cancellation=True)
    saved, loop = folder / "port", asyncio.get_running_loop()
    port = int(saved.read_text()) if saved.exists() else 0
    listener = await loop.create_server(server, "127.0.0.1", port)
    saved.write_text(str(listener.sockets[0].getsockname()[1]))
    print(saved.read_text(), flush=True)
    await asyncio.to_thread(sys.stdin.read)  # ends with the parent, even if that is killed


class GeneratedUpstream:
    """Controls a running upstream. Start nodes with `settings`."""

    def __init__(self, url, key_file):
        self.url, self.public_key = url, key_file.read_text()
        self.settings = {
            "UPSTREAM_ENABLED": "true",
            "UPSTREAM_URL": url,
            "UPSTREAM_PUBLIC_KEY_FILE": str(key_file),
            "HEXHUB_README_PICTURES": "false",
        }

    def _call(self, command, **arguments):
        body = json.dumps(arguments).encode()
        with urllib.request.urlopen(self.url + CONTROL + command, body, timeout=60) as response:
            return json.load(response)

    def configure(self, **options):
        """Set the `status` of every response, its `delay_s`, or `tarballs_max`.

        After that many tarballs in total, requests for more are held until the limit changes.
        """
        self._call("configure", **options)

    def publish(self, name, needs=()):
        """Add a release with these further dependencies, or a package. Return the version."""
        return self._call("publish", name=name, needs=list(needs))

    def releases(self, name):
        """Return the dependencies of each version, oldest first."""
        return self._call("releases", name=name)

    def stats(self):
        """Return the numbers of listed `packages` and `files`, and of `requests` by directory.

        `tarballs` counts toward `tarballs_max`. `held` and `peak` count the held and the most
        concurrent requests by Authorization header.
        """
        return self._call("stats")


@contextmanager
def serving(folder, packages):
    """Run an upstream on loopback. With an earlier folder, it has the same URL, key and files."""
    if not (folder / "public.pem").exists():
        folder.mkdir(parents=True, exist_ok=True)
        key = signing_key.generate()
        (folder / "private.pem").write_bytes(signing_key.private_key_pem(key))
        (folder / "public.pem").write_bytes(signing_key.public_key_pem(key))
    command = [sys.executable, "-m", __name__, str(folder.absolute()), str(packages)]
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    with subprocess.Popen(command, cwd=ROOT, **pipes) as process:
        try:
            url = f"http://127.0.0.1:{int(process.stdout.readline())}"
            yield GeneratedUpstream(url, folder.absolute() / "public.pem")
        finally:
            process.kill()


if __name__ == "__main__":
    uvloop.run(_serve(Path(sys.argv[1]), int(sys.argv[2])))
