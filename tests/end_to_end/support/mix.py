"""Runs mix and Hex in a separate home directory, with projects that publish and fetch."""

from __future__ import annotations

import copy
import functools
import os
import shutil
import subprocess
from collections.abc import Mapping
from pathlib import Path

from tests import programs
from tests.end_to_end.support.blocking_proxy import default_proxy
from tests.support.node import Output, run
from tests.support.processes import Started


def mix_home() -> str:
    """Where archives are installed: the one part of the user's home that the tests use."""
    return os.environ.get("MIX_HOME") or str(Path.home() / ".mix")


@functools.cache
def missing_mix() -> str | None:
    """Why the tests with mix cannot run here; None when they can."""
    if shutil.which("mix") is None:
        return "mix is not installed (see ./scripts/test.sh --install)"
    environment = {
        "PATH": os.environ["PATH"],
        "HOME": str(Path.home()),
        "LANG": "C.UTF-8",
        "MIX_HOME": mix_home(),
        "HEX_OFFLINE": "1",
    }
    output = run(["mix", "hex.info"], cwd=Path("/"), environment=environment)
    if output.code != 0:
        return "mix has no Hex archive: `mix hex.info` does not work"
    return None


def require_mix() -> None:
    """Skip the test without mix and Hex, or fail it in CI. The `mix` marker calls this."""
    if reason := missing_mix():
        programs.skip_or_fail(reason)


class Mix:
    """One developer: a home with Hex's configuration, caches and credentials."""

    def __init__(self, home: Path, variables: Mapping[str, str] | None = None) -> None:
        require_mix()
        home.mkdir(parents=True, exist_ok=True)
        self.hex_home = home / "hex"
        self._environment = {
            "PATH": os.environ["PATH"],
            "HOME": str(home),
            "LANG": "C.UTF-8",
            "TERM": "dumb",
            **programs.FRUGAL_ERLANG,
            "MIX_HOME": mix_home(),
            "HEX_HOME": str(self.hex_home),
            # mix waits for itself forever if it gets the port of its lock's previous holder.
            "MIX_OS_CONCURRENCY_LOCK": "0",
            **default_proxy().environment,
            **(variables or {}),
        }

    def extended(self, variables: Mapping[str, str]) -> Mix:
        """Return the same developer with additional environment variables."""
        other = copy.copy(self)
        other._environment = self._environment | dict(variables)
        return other

    def start(self, directory: Path, *arguments: str, stdin: int = subprocess.DEVNULL) -> Started:
        """Start an interactive `mix ARGUMENTS`. Its output combines both streams."""
        return Started(
            ["mix", *arguments],
            cwd=directory,
            env=self._environment,
            stdin=stdin,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        )

    def shell(self, directory: Path, script: str) -> None:
        """Run shell commands in this developer's environment. Each must succeed."""
        output = run(["sh", "-ec", script], cwd=directory, environment=self._environment)
        assert output.code == 0, output.text

    def try_run(self, directory: Path, *arguments: str) -> Output:
        """Run `mix ARGUMENTS` in `directory`."""
        return run(["mix", *arguments], cwd=directory, environment=self._environment)

    def run(self, directory: Path, *arguments: str) -> str:
        """Run `mix ARGUMENTS`, which must succeed, and return both output streams."""
        output = self.try_run(directory, *arguments)
        assert output.code == 0, f"mix {' '.join(arguments)}: {output.code}\n{output.text}"
        return output.text


def write_project(
    directory: Path, app: str, version: str, deps: str = "[]", *, docs: str | None = None
) -> Path:
    """A mix library in `directory/app`, ready to publish; `docs` is the text of its one page.

    ExDoc is not needed: the project's own `docs` alias writes the page.
    """
    module = "".join(part.capitalize() for part in app.split("_"))
    project = directory / app
    (project / "lib").mkdir(parents=True)
    (project / "lib" / f"{app}.ex").write_text(
        f'defmodule {module} do\n  def answer, do: "{app} {version}"\nend\n'
    )
    page = docs or f"<p>{app} {version}</p>"
    (project / "mix.exs").write_text(f"""\
defmodule {module}.MixProject do
  use Mix.Project

  def project do
    [
      app: :{app},
      version: "{version}",
      description: "The library {app}",
      package: [licenses: ["Apache-2.0"], links: %{{"Home" => "https://example.org/{app}"}}],
      deps: {deps},
      aliases: [docs: &docs/1]
    ]
  end

  def application, do: []

  defp docs(_arguments) do
    File.mkdir_p!("doc")
    File.write!("doc/index.html", "{page}")
  end
end
""")
    return project
