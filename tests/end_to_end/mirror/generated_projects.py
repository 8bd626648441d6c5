"""Projects that install the packages of the generated upstream with real clients."""

import re
import shutil

from tests.end_to_end.support.mix import Mix, write_project
from tests.end_to_end.support.rebar3 import Rebar3Project, Repository


class MixProject:
    """Each command starts with an empty cache and without dependencies."""

    def __init__(self, folder, url, public_key):
        self._mix = Mix(folder / "home", {"HEX_MIRROR": url})
        self._root = write_project(folder, "app", "0.1.0")
        (folder / "key.pem").write_text(public_key)
        self._mix.run(folder, "hex.repo", "set", "hexpm", "--url", url, "--public-key", "key.pem")
        self._folder, self._options = folder, {}
        self.lock = self._root / "mix.lock"

    def add_vendor(self, repository, package):
        """Fetch a package from another repository of the same hub."""
        options = ("--public-key", "key.pem", "--auth-key", repository.key)
        self._mix.run(self._folder, "hex.repo", "add", repository.name, repository.url, *options)
        self._options[package] = f', repo: "{repository.name}"'

    def install(self, requirements, *, update=False):
        deps = ", ".join(
            f'{{:{name}, "{each}"{self._options.get(name, "")}}}'
            for name, each in requirements.items()
        )
        manifest = self._root / "mix.exs"
        manifest.write_text(re.sub(r"deps: .*", f"deps: [{deps}],", manifest.read_text()))
        for cached in (self._root / "deps", self._mix.hex_home / "packages"):
            shutil.rmtree(cached, ignore_errors=True)
        (self._mix.hex_home / "cache.ets").unlink(missing_ok=True)
        self._mix.run(self._root, *(("deps.update", "--all") if update else ("deps.get",)))
        return read_versions(self._root / "deps")


class RebarProject:
    """Each command runs in a new directory and home, with the previous lock file."""

    def __init__(self, folder, url, public_key):
        self._folder, self._repositories = folder, [Repository("hexpm", url, public_key)]
        folder.mkdir()
        self.lock = folder / "rebar.lock"

    def add_vendor(self, repository, package):
        """rebar3 searches every repository for each package."""
        self._repositories.append(repository)

    def install(self, requirements, *, update=False):
        deps = ", ".join(f'{{{name}, "{each}"}}' for name, each in requirements.items())
        shutil.rmtree(self._folder / "run", ignore_errors=True)
        project = Rebar3Project(self._folder / "run", f"[{deps}]", self._repositories)
        if self.lock.exists():
            shutil.copy(self.lock, project.directory)
        output = project.run(*(("upgrade", "--all") if update else ("get-deps",)))
        assert output.code == 0, output.text
        self.lock.write_text(project.lock())
        return read_versions(project.directory / "_build/default/lib")


def read_versions(folder):
    return {
        file.parent.name: re.search(r'version: "(.+?)"', file.read_text())[1]
        for file in folder.glob("lib*/mix.exs")
    }
