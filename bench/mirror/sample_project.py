"""Projects with the dependency graph of a Phoenix application, and their upstream files.

Mix installs 61 direct and 37 indirect dependencies, and skips 31 optional ones. rebar3 installs seven
of them and their dependencies, 28 in all. Sizes and release counts (3 to 300) are modeled. A quarter
of the packages have a retired release, and every tenth has an advisory. A lock file pins the newest
release of half of them. In an update, a fifth of the installed packages publish a release, and every
fourth of those adds a dependency.
"""

from __future__ import annotations

import copy
import hashlib
import random
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace

from cryptography.hazmat.primitives.asymmetric.rsa import RSAPrivateKey

from bench.support.upstream_files import LISTED, PUBLISHED, build_lists, seal
from hexhub.clock import SYSTEM_CLOCK
from hexhub.formats.packages import tarball
from hexhub.formats.repository import registry as wire
from tests.support import packages

EDGES = """
0:2?,101?,15?,17?,108?,110?,72,73,115?,76,117?,118?,46?,125?,60?,90 1:17?,110?,43?,36?,42,0
2:71,46,90,94,96 3:64,67 4:70,79,90 5:4,14,79,88,90 6:46,90 8:10,47,89 9:73
10:65,66,11,119?,47?,128?,90 11:66,73?,90 13:15,54? 14:15,110?,73?,88?,54?
15:100?,110?,73?,113?,76,60?,54?,90 16:11?,10? 17:76,77,79,81,90 20:19,78 21:17,73,74 22:95 23:74
24:2 25:73,90 26:73,46 27:73,114?,75,79,80,39? 28:27 29:73 30:31 32:10,103?,112?,73?,119?,47?,90
33:112?,74,90,92 35:11,36?,46,47? 37:36,46? 38:11?,102?,8?,104?,76,39,55
39:112?,73?,59?,43,36,85,42?,46,90 40:68,43 42:36?,85 43:2?,73?,41,85,42?,46,125?,86,90,97 44:46
45:46 46:76,86,90 47:65,66,73?,127? 49:98?,4?,11?,17,73,32?,83,84,43?,39?,46?,125?,90,55,91,56
50:17?,110?,112?,73?,79,31,121?,122?,123?,124?,43?,39?,46?,90? 52:63,112?,73,40?,46,125?,97 55:90
56:90 57:46 58:82,57 59:62,67,69 60:99?,106?,17,73,76,120?,46? 62:67 65:90 73:66? 75:29?,87
77:61?,71 82:93 83:61,53 84:79,46?,90,55 85:36? 87:29? 91:90,55 92:90
93:61?,105?,17?,107?,109?,110?,111?,73?,76,77?,30?,116?,124?,126?,90? 94:90 97:2?,46,125?,96
"""
"""`package:dependencies`, where `?` marks an optional one."""
GRAPH = {
    int(package): {int(each.rstrip("?")): each.endswith("?") for each in needs.split(",")}
    for package, needs in re.findall(r"(\d+):(\S+)", EDGES)
}
PACKAGES = 129
ROOTS: dict[str, Sequence[int]] = {"mix": range(61), "rebar3": (43, 2, 10, 47, 60, 3, 23)}
REQUIREMENT = "~> 1.0"
LINK = "https://example.org"

Needs = Mapping[str, bool]
"""Whether each dependency is optional, by name."""


@dataclass(frozen=True)
class Pin:
    """A release that the client must install. `level` is its depth in the graph."""

    version: str
    inner: str
    outer: str
    needs: Needs
    level: int


class Project:
    """A copy of the graph whose package names begin with `prefix`, so that no server has them.

    With `complete`, the releases that no client installs have tarballs too, without any data.
    """

    def __init__(
        self, prefix: str, client: str, key: RSAPrivateKey, *, locked: bool, complete: bool = False
    ) -> None:
        self._is_complete = complete
        self.client, self.locked, self._prefix, self._key = client, locked, prefix, key
        self.files: dict[str, bytes] = {}
        self.entries: dict[str, wire.VersionsEntry] = {}
        self._packages: dict[str, wire.RegistryPackage] = {}
        self.pins: dict[str, Pin] = {}
        levels, queue = dict.fromkeys(ROOTS[client], 0), list(ROOTS[client])
        for number in queue:
            for needed, is_optional in GRAPH.get(number, {}).items():
                if not is_optional and needed not in levels:
                    levels[needed] = levels[number] + 1
                    queue.append(needed)
        for number in range(PACKAGES) if client == "mix" else levels:
            self._add_package(number, levels.get(number))

    def _add_package(self, number: int, level: int | None) -> None:
        name, rng, edges = f"{self._prefix}_{number}", random.Random(number), GRAPH.get(number, {})
        needs = {
            f"{self._prefix}_{each}": is_optional
            for each, is_optional in edges.items()
            if self.client == "mix" or not is_optional
        }
        count = max(3, min(300, int(rng.lognormvariate(3.1, 0.8) * (1 + len(edges) / 4))))
        size = min(600_000, int(rng.lognormvariate(10.1, 1.1)))
        versions = tuple(f"1.{index // 5}.{index % 5}" for index in range(count))
        pinned = versions[-2 if self.locked and number % 2 else -1]
        retired = (0,) if number % 4 == 1 else ()
        flagged = tuple(range(count // 3)) if number % 10 == 0 else ()
        releases = []
        for index, version in enumerate(versions):
            inner, outer = rng.randbytes(32), rng.randbytes(32)
            if version in (pinned, versions[-1]):  # a mirror may read the newest one ahead
                inner, outer = self._add_tarball(name, version, needs, rng.randbytes(size))
            elif self._is_complete:
                inner, outer = self._add_tarball(name, version, needs, b"")
            if version == pinned and level is not None:
                self.pins[name] = Pin(version, inner.hex(), outer.hex(), needs, level)
            wanted = REQUIREMENT if count - index <= 8 else f"~> 0.{index // 8} or {REQUIREMENT}"
            release = wire.RegistryRelease(
                version,
                inner,
                outer,
                tuple(wire.Dependency(each, wanted, needs[each] or None) for each in needs),
                wire.Retired(wire.RetirementReason.INVALID) if index in retired else None,
                (0,) if index in flagged else (),
                PUBLISHED,
            )
            releases.append(release)
        advisory = wire.Advisory(f"GHSA-{name}", "A flaw", LINK, LINK, severity=wire.Severity.HIGH)
        package = wire.RegistryPackage(name, "hexpm", tuple(releases), (advisory,) * bool(flagged))
        self._publish(package, wire.VersionsEntry(name, versions, retired, with_advisories=flagged))

    def _publish(self, package: wire.RegistryPackage, entry: wire.VersionsEntry) -> None:
        self._packages[package.name], self.entries[package.name] = package, entry
        self.files[f"/packages/{package.name}"] = seal(
            "/packages/", wire.encode_package(package), self._key
        )

    def updated(self) -> Project:
        """Return this project after new releases of its dependencies."""
        project = copy.copy(self)
        project.files, project.pins = dict(self.files), dict(self.pins)
        project.entries, project._packages = dict(self.entries), dict(self._packages)
        names = random.Random(2).sample(sorted(self.pins), round(len(self.pins) / 5))
        for position, name in enumerate(names):
            needs, number = dict(self.pins[name].needs), 202 + 10 * position
            if position % 4 == 0:
                project._add_package(number, self.pins[name].level + 1)
                needs[f"{self._prefix}_{number}"] = False
            project._add_release(name, needs)
        return project

    def _add_release(self, name: str, needs: Needs) -> None:
        package, entry, pin = self._packages[name], self.entries[name], self.pins[name]
        version = "1.{}.{}".format(*divmod(len(entry.versions), 5))
        size = len(self.files[f"/tarballs/{name}-{pin.version}.tar"])
        inner, outer = self._add_tarball(name, version, needs, random.Random(name).randbytes(size))
        self.pins[name] = Pin(version, inner.hex(), outer.hex(), needs, pin.level)
        wanted = tuple(wire.Dependency(each, REQUIREMENT, needs[each] or None) for each in needs)
        release = wire.RegistryRelease(
            version, inner, outer, wanted, published_at=SYSTEM_CLOCK.now()
        )
        self._publish(
            replace(package, releases=(*package.releases, release)),
            replace(entry, versions=(*entry.versions, version)),
        )

    def _add_tarball(
        self, name: str, version: str, needs: Needs, data: bytes
    ) -> tuple[bytes, bytes]:
        content = {
            path: text.encode() for path, text in self._manifest(name, version, needs).items()
        }
        body = packages.tarball(name, version, content | {"priv/data": data})
        self.files[f"/tarballs/{name}-{version}.tar"] = body
        return tarball.read_metadata(body).inner_checksum, hashlib.sha256(body).digest()

    def _manifest(self, name: str, version: str, needs: Needs) -> dict[str, str]:
        if self.client == "mix":
            project = f'app: :{name}, version: "{version}", deps: {_mix_deps(needs)}'
            body = f"use Mix.Project\ndef project, do: [{project}]"
            return {"mix.exs": f"defmodule {name.title()}.MixProject do\n{body}\nend\n"}
        deps = ", ".join(f'{{{each}, "{REQUIREMENT}"}}' for each in needs)
        app = f'{{application,{name},[{{vsn,"{version}"}},{{applications,[kernel]}}]}}.\n'
        return {"rebar.config": f"{{deps, [{deps}]}}.\n", f"src/{name}.app.src": app}

    def requested_paths(self) -> list[str]:
        """Return the files that the client downloads."""
        tarballs = [f"/tarballs/{name}-{pin.version}.tar" for name, pin in self.pins.items()]
        return [f"/packages/{name}" for name in self.entries] + tarballs

    def sources(self) -> dict[str, str]:
        """Return the application's own files, by path."""
        roots = {name: False for name, pin in self.pins.items() if pin.level == 0}
        lock = _mix_lock if self.client == "mix" else _rebar_lock
        pins = sorted(self.pins.items())
        return self._manifest("app", "1.0.0", roots) | (lock(pins) if self.locked else {})


def _mix_deps(needs: Needs) -> str:
    deps = (
        f'{{:{name}, "{REQUIREMENT}", [hex: :{name}, repo: "hexpm", optional: {str(flag).lower()}]}}'
        for name, flag in sorted(needs.items())
    )
    return f"[{', '.join(deps)}]"


def _mix_lock(pins: Sequence[tuple[str, Pin]]) -> dict[str, str]:
    lines = "".join(
        f'  "{name}": {{:hex, :{name}, "{pin.version}", "{pin.inner}", [:mix], '
        f'{_mix_deps(pin.needs)}, "hexpm", "{pin.outer}"}},\n'
        for name, pin in pins
    )
    return {"mix.lock": f"%{{\n{lines}}}\n"}


def _rebar_lock(pins: Sequence[tuple[str, Pin]]) -> dict[str, str]:
    locks = ",".join(
        f'{{<<"{name}">>,{{pkg,<<"{name}">>,<<"{pin.version}">>}},{pin.level}}}'
        for name, pin in pins
    )
    inner = ",".join(f'{{<<"{name}">>,<<"{pin.inner.upper()}">>}}' for name, pin in pins)
    outer = ",".join(f'{{<<"{name}">>,<<"{pin.outer.upper()}">>}}' for name, pin in pins)
    hashes = f"[{{pkg_hash,[{inner}]}},{{pkg_hash_ext,[{outer}]}}]"
    return {"rebar.lock": f'{{"1.2.0",[{locks}]}}.\n{hashes}.\n'}


def upstream_files(
    projects: Sequence[Project], key: RSAPrivateKey, others: int = LISTED
) -> dict[str, bytes]:
    """Return the files of an upstream that has these projects' packages, and lists `others`."""
    files = build_lists([each for one in projects for each in one.entries.values()], key, others)
    files["/installs/hex-1.x.csv"] = b"2.0.0,%s,1.0.0\n" % (b"0" * 128)  # Hex's update check
    files["/installs/hex-1.x.csv.signed"] = b"AAAA"
    return files | {path: body for each in projects for path, body in each.files.items()}
