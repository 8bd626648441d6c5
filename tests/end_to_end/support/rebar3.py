"""Runs rebar3 in a separate home directory, with projects that have dependencies."""

from __future__ import annotations

import functools
import os
import re
import subprocess
import tempfile
from dataclasses import dataclass
from pathlib import Path

from tests.end_to_end.support.blocking_proxy import default_proxy
from tests.programs import FRUGAL_ERLANG, not_installed, require
from tests.support.node import Output, run
from tests.support.packages import Requirement, tarball
from tests.support.processes import Started

DEFAULT = os.environ.get("TEST_CLIENTS") or "oldest"


def require_rebar3() -> None:
    """Without rebar3, skip the test on a developer's machine, and fail it in CI."""
    require("rebar3")


def path_with(version: str) -> str:
    """Return a PATH with the `oldest` rebar3, which is the system's, or the `current` one.

    `escript` is that of the same Erlang.
    """
    if version == "oldest":
        require_rebar3()
        return os.environ["PATH"]
    folder = Path(os.environ.get("CURRENT_REBAR3_HOME", os.devnull)) / "bin"
    if not (folder / "rebar3").exists():
        not_installed("the current rebar3")
    return f"{folder}:{folder.parents[1] / 'erlang-current/bin'}:{os.environ['PATH']}"


@functools.cache
def has_root_keys(version: str) -> bool:
    """Whether this rebar3 verifies hex.pm's key chain, as it does from 3.28.1."""
    with tempfile.TemporaryDirectory() as home:
        environment = {"PATH": path_with(version), "HOME": home, **FRUGAL_ERLANG}
        printed = run(["rebar3", "version"], cwd=Path(home), environment=environment).text
    (numbers,) = re.findall(r"rebar (\d+)\.(\d+)\.(\d+)", printed)
    return tuple(map(int, numbers)) >= (3, 28, 1)


def plugin_packages() -> list[bytes]:
    """Return rebar3_hex and its dependencies as tarballs, if TEST_REBAR3_HEX names their builds."""
    folder = os.environ.get("TEST_REBAR3_HEX")
    versions = {
        app.stem: re.findall(r'\{vsn,\s*"(.*?)"', app.read_text())[0]
        for app in (Path(folder).glob("*/ebin/*.app") if folder else ())
    }
    assert not folder or "rebar3_hex" in versions, "TEST_REBAR3_HEX lacks rebar3_hex/ebin"
    found = []
    for name, version in versions.items():
        needs = {each: versions[each] for each in versions if name == "rebar3_hex" != each}
        deps = ", ".join(f'{{{each}, "{wanted}"}}' for each, wanted in needs.items())
        built = Path(folder, name, "ebin").iterdir()
        files = {f"ebin/{each.name}": each.read_bytes() for each in built}
        files["rebar.config"] = f"{{deps, [{deps}]}}.\n".encode()
        requirements = {each: Requirement(wanted) for each, wanted in needs.items()}
        found.append(tarball(name, version, files, requirements=requirements))
    return found


@dataclass(frozen=True)
class Repository:
    """An entry of rebar3's `repos`."""

    name: str
    url: str
    public_key: str
    key: str | None = None

    def term(self) -> str:
        pem = self.public_key.replace("\n", "\\n")
        fields = [
            f'name => <<"{self.name}">>',
            f'repo_url => <<"{self.url}">>',
            f'repo_public_key => <<"{pem}">>',
            "repo_root_keys => undefined",
        ]
        if self.key is not None:
            fields.append(f'repo_key => <<"{self.key}">>')
        return "#{" + ", ".join(fields) + "}"


class Rebar3Project:
    """An application with dependencies, in a directory with its own home and caches.

    rebar3 3.19 reads the URL of the repository `hexpm` only from `HEX_CDN`, and its key only from
    the `repos` entry. A repository of that name therefore sets both.
    """

    def __init__(
        self, directory: Path, deps: str, repositories: list[Repository], version: str = DEFAULT
    ) -> None:
        """`deps` is the Erlang list of the `deps` option."""
        self.directory = directory / "project"
        home = directory / "home"
        home.mkdir(parents=True)
        self._environment = {
            "PATH": path_with(version),
            "HOME": str(home),
            "LANG": "C.UTF-8",
            "TERM": "dumb",
            **FRUGAL_ERLANG,
            **default_proxy().environment,
        }
        for each in repositories:
            if each.name == "hexpm":
                self._environment["HEX_CDN"] = each.url
        (self.directory / "src").mkdir(parents=True)
        (self.directory / "src" / "consumer.app.src").write_text(
            '{application,consumer,[{vsn,"0.1.0"},{applications,[kernel,stdlib]}]}.\n'
        )
        terms = ", ".join(each.term() for each in repositories)
        (self.directory / "rebar.config").write_text(
            f"{{deps, {deps}}}.\n{{hex, [{{repos, replace, [{terms}]}}]}}.\n"
        )

    def start(self, *arguments: str, stdin: int = subprocess.DEVNULL) -> Started:
        """Start an interactive `rebar3 ARGUMENTS`. Its output combines both streams."""
        return Started(
            ["rebar3", *arguments],
            cwd=self.directory,
            env=self._environment,
            stdin=stdin,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        )

    def run(self, *arguments: str, **environment: str) -> Output:
        return run(
            ["rebar3", *arguments],
            cwd=self.directory,
            environment=self._environment | environment,
        )

    @property
    def _libraries(self) -> Path:
        return self.directory / "_build" / "default" / "lib"

    def fetched(self) -> set[str]:
        """Names of the applications that were fetched as dependencies."""
        if not self._libraries.exists():
            return set()
        found = (each.name for each in self._libraries.iterdir() if (each / "src").exists())
        return {name for name in found if name != "consumer"}

    def compiled(self, app: str) -> bool:
        return (self._libraries / app / "ebin" / f"{app}.beam").exists()

    def lock(self) -> str:
        return (self.directory / "rebar.lock").read_text()
