"""The files of a generated upstream. They are derived from their names, so they need no disk space.

The packages are `lib0`, `lib1` and so on, and mix and rebar3 can install them. Each depends only on
lower numbers at first, so those are the popular ones. Most have about ten releases, and some 1,000.
"""

import gzip
import random
import tarfile
import time
import zlib
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta
from functools import cache, lru_cache
from hashlib import sha256, sha512

from hexhub.formats.repository import envelope, registry as wire
from hexhub.formats.repository.registry_values import Severity
from scripts.signing_chain import DAY_S, SigningChain

FIRST_RELEASE = datetime(2021, 1, 1, tzinfo=UTC)
REQUIREMENT = "~> 1.0"
DATA_MAX = 1_000_000
NOISE = random.Random(0).randbytes(2 * DATA_MAX)
LARGEST_DATA = (16 << 20) - 16_384
"""With its archives and metadata, the tarball is just below the 16 MiB that Hex allows."""
RELEASES_MAX = 1000
LARGE = "liblarge"
"""Shaped like a large framework: ten advisories affect the older two thirds of its releases."""
COPYLEFT = "AGPL-3.0-only"
"""The license of every fiftieth package, from `lib149`."""
INSTALLERS = (("2.1.0", "1.15.0", "26"), ("2.2.0", "1.15.0", "26"), ("2.2.0", "1.18.0", "27"))
"""The version, Elixir and OTP of each listed build of Hex and rebar3. Mix cannot run them."""
NEWEST_INSTALLERS = 8
"""Two in each of the four lists."""


@dataclass(frozen=True, slots=True)
class Release:
    needs: list[str]
    at: datetime
    license: str = "MIT"
    advisories: tuple[int, ...] = ()
    revision: int = 0
    size: int | None = None
    """Of its data, instead of the size that the name determines."""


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


def _tarball(name, version, release):
    """Return the inner checksum and the file."""
    deps = ", ".join(f'{{:{each}, "{REQUIREMENT}"}}' for each in release.needs)
    project = f'def project, do: [app: :{name}, version: "{version}", deps: [{deps}]]'
    texts = {
        "mix.exs": f"defmodule {name.title()}.MixProject do\nuse Mix.Project\n{project}\nend\n",
        "rebar.config": f"{{deps, [{deps.replace(':', '')}]}}.\n",
        f"src/{name}.app.src": f'{{application,{name},[{{vsn,"{version}"}}]}}.\n',
    }
    start = (zlib.crc32(f"{name}-{version}".encode()) + release.revision) % DATA_MAX
    files = {path: text.encode() for path, text in texts.items()}
    files["priv/data"] = NOISE[start : start + _data_size(name)]
    if release.size is not None:
        files["priv/data"] = random.Random(start).randbytes(release.size)
    contents = gzip.compress(_tar(files), 0, mtime=0)
    terms = {
        "name": f'<<"{name}">>',
        "app": f'<<"{name}">>',
        "version": f'<<"{version}">>',
        "description": '<<"A generated library">>',
        "build_tools": '[<<"mix">>,<<"rebar3">>]',
        "licenses": f'[<<"{release.license}">>]',
        "requirements": "[]",
        "files": "[" + ",".join(f'<<"{path}">>' for path in files) + "]",
    }
    metadata = "".join(f'{{<<"{key}">>,{term}}}.\n' for key, term in terms.items()).encode()
    inner = sha256(b"3" + metadata + contents).digest()
    parts = {"VERSION": b"3", "CHECKSUM": inner.hex().upper().encode()}
    return inner, _tar(parts | {"metadata.config": metadata, "contents.tar.gz": contents})


def _version(position):
    return "1.{}.{}".format(*divmod(position, 5))


def _toolchain_files():
    files = {}
    for program, lists in (("hex", ("hex", "hex-1.x")), ("rebar3", ("rebar", "rebar3-1.x"))):
        for name, has_otp in zip(lists, (True, False), strict=True):
            rows = []
            for version, elixir, otp in INSTALLERS:
                ending = f"-otp-{otp}" * has_otp + ".ez" * (program == "hex")
                path = f"installs/{elixir}/{program}-{version}{ending}"
                files[path] = path.encode()
                row = (version, sha512(files[path]).hexdigest(), elixir, otp)
                rows.append(",".join(row[: 3 + has_otp]) + "\n")
            files[f"installs/{name}.csv"] = "".join(rows).encode()
            files[f"installs/{name}.csv.signed"] = b"c2lnbmVk"
    folder, rows = "builds/otp/amd64/ubuntu-24.04", []
    for name in ("OTP-27.2", "OTP-27.3"):
        files[f"{folder}/{name}.tar.gz"] = body = gzip.compress(_tar({name: b"otp"}), mtime=0)
        rows.append(f"{name} {'0' * 40} 2025-01-01T00:00:00Z {sha256(body).hexdigest()}\n")
    return files | {f"{folder}/builds.txt": "".join(rows).encode()}


class Registry:
    """A `plain` one has no advisory, other license or toolchain. `large` counts `LARGE`'s releases.

    `hexpm` signs with the key chain, and also with the RSA key if it `has_rsa`. Any other
    repository has only that key.
    """

    def __init__(self, key, count, *, plain, large, repository="hexpm", has_rsa=False):
        self._repository = repository
        self._key, self._signed, self._has_rsa = key, {}, has_rsa
        self.ahead_s, self.chain = 0, None
        if repository == "hexpm":  # many tests advance only the clocks of their hubs
            self.chain = SigningChain(lambda: time.time() + self.ahead_s, 50 * DAY_S, 50 * DAY_S)
        self._replaced_at = {}
        self.fixed = {} if plain else _toolchain_files()
        """Files that take precedence over the generated ones."""
        self.releases = {}
        """By name and version."""
        for number in range(count):
            rng = random.Random(number)
            wanted = range(rng.randrange(5) if number else 0)
            needs = sorted({f"lib{int(number * rng.random() ** 6)}" for _ in wanted})
            size = max(1, min(RELEASES_MAX, round(rng.lognormvariate(1.7, 1.1))))
            size = RELEASES_MAX if number % 2000 == 1999 else size
            is_copyleft = not plain and number > 100 and number % 50 == 49
            self._add_package(f"lib{number}", size, needs, COPYLEFT if is_copyleft else "MIT")
            if not plain and number % 10 == 3 and number < 1500 and size > 1:
                self.add_advisory(f"lib{number}", [_version(0)])
        if large:
            self._add_package(LARGE, large, ["lib0", "lib3"], "MIT")
            for _ in range(10):
                self.add_advisory(LARGE, map(_version, range(large * 2 // 3)))

    def _add_package(self, name, size, needs, license):
        self.releases[name] = {
            _version(at): Release(needs, FIRST_RELEASE + timedelta(days=at), license)
            for at in range(size)
        }

    def _note_change(self, name):
        for path in ("names", "versions", f"packages/{name}"):
            self._signed.pop(path, None)

    def add_release(self, name, needs, timestamp, size=None):
        releases = self.releases.setdefault(name, {})
        last = next(reversed(releases), None)
        inherited = releases[last].needs if last else []
        minor, patch = map(int, last.split(".")[1:]) if last else (0, -1)
        version = _version(5 * minor + patch + 1)
        at = datetime.fromtimestamp(timestamp, UTC)
        releases[version] = Release([*inherited, *needs], at, size=size)
        self._note_change(name)
        return version

    def replace_release(self, name, version, timestamp):
        """As on hex.pm, the date in `names` changes, and `versions` does not."""
        release = self.releases[name][version]
        self.releases[name][version] = replace(release, revision=release.revision + 1)
        self._replaced_at[name] = datetime.fromtimestamp(timestamp, UTC)
        self._note_change(name)

    def remove_release(self, name, version, timestamp):
        del self.releases[name][version]
        self._replaced_at[name] = datetime.fromtimestamp(timestamp, UTC)
        self._note_change(name)

    def add_advisory(self, name, versions):
        releases, index = self.releases[name], self._count_advisories(name)
        for each in versions:
            releases[each] = replace(releases[each], advisories=(*releases[each].advisories, index))
        self._note_change(name)

    def _count_advisories(self, name):
        indexes = (at for each in self.releases[name].values() for at in each.advisories)
        return max(indexes, default=-1) + 1

    def end_rsa_signature(self):
        self._has_rsa = False
        self._signed.clear()

    def replace_key(self, tier, step):
        self.chain.replace_key(getattr(self.chain, tier), step)
        self._signed.clear()

    def file(self, path):
        if path in self.fixed:
            return self.fixed[path]
        kind, _, rest = path.partition("/")
        if kind == "keys":
            return self.chain and self.chain.key_list(path)
        if kind == "tarballs":
            name, _, version = rest.removesuffix(".tar").partition("-")
            release = self.releases.get(name, {}).get(version)
            return release and _tarball(name, version, release)[1]
        if path not in self._signed:
            if kind == "packages" and rest in self.releases:
                self._signed[path] = self._seal(path, self._entry(rest))
            elif path in ("names", "versions"):
                self._signed[path] = self._seal(path, self._list(path))
        return self._signed.get(path)

    def _seal(self, path, payload):
        if self.chain is None:
            return envelope.seal(payload, self._key)
        rsa_signature = envelope.sign(payload, self._key) if self._has_rsa else None
        return self.chain.seal(path, payload, rsa_signature)

    def _entry(self, name):
        releases = []
        for version, each in self.releases[name].items():
            inner, body = _tarball(name, version, each)
            wanted = tuple(wire.Dependency(one, REQUIREMENT) for one in each.needs)
            outer = sha256(body).digest()
            releases.append(
                wire.RegistryRelease(version, inner, outer, wanted, None, each.advisories, each.at)
            )
        url = "https://example.org/advisories"
        advisories = (
            wire.Advisory(f"GHSA-{name}-{number}", "A flaw", url, url, Severity.HIGH)
            for number in range(self._count_advisories(name))
        )
        return wire.encode_package(
            wire.RegistryPackage(name, self._repository, (*releases,), (*advisories,))
        )

    def _list(self, path):
        packages = sorted(self.releases.items())
        if path == "names":
            return wire.encode_names(
                self._repository, (self._names_entry(name) for name, _ in packages)
            )
        entries = []
        for name, releases in packages:
            affected = (at for at, each in enumerate(releases.values()) if each.advisories)
            entries.append(wire.VersionsEntry(name, (*releases,), with_advisories=(*affected,)))
        return wire.encode_versions(self._repository, entries)

    def _names_entry(self, name):
        dates = [each.at for each in self.releases[name].values()]
        return wire.NamesEntry(name, max(*dates, self._replaced_at.get(name, FIRST_RELEASE)))
