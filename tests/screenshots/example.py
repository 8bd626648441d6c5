"""Example data for the screenshots: a small company's packages, and some from hex.pm."""

from __future__ import annotations

import subprocess
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from pathlib import Path

from tests.support.packages import Requirement, tarball


@dataclass(frozen=True)
class Example:
    """A package that is published here; `releases` are versions with their ages in days."""

    name: str
    description: str
    releases: tuple[tuple[str, float], ...]
    needs: Mapping[str, str] = field(default_factory=dict)
    """Requirements; `acme/NAME` for private packages."""
    organization: str | None = None
    owner: str = "mara"
    documented: bool = True
    downloads: int = 0
    """The downloads on a typical day."""
    licence: str = "Apache-2.0"
    changes: tuple[str, ...] = (
        "Keep the order of keys in logs",
        "Say which option was wrong",
        "Half the memory for long lists",
        "Work with Elixir 1.20",
    )

    def tarball(self, version: str) -> bytes:
        """The release, with sources that differ from version to version."""
        module = "".join(part.capitalize() for part in self.name.split("_"))
        versions = [each for each, _ in self.releases]
        so_far = versions[: versions.index(version) + 1]
        files = {
            "README.md": self._readme(module, version),
            "CHANGELOG.md": self._changelog(so_far),
            "LICENSE": "Apache License, Version 2.0\n",
            "mix.exs": MIX.format(module=module, name=self.name, version=version),
            f"lib/{self.name}.ex": LIBRARY.format(
                module=module,
                name=self.name,
                description=self.description,
                more="".join(MORE.format(number=number) for number in range(len(so_far))),
            ),
            f"lib/{self.name}/options.ex": OPTIONS.format(module=module, limit=len(so_far) * 50),
        }
        needs = {
            name.rpartition("/")[2]: Requirement(
                wanted, repository=name.rpartition("/")[0] or "hexpm"
            )
            for name, wanted in self.needs.items()
        }
        return tarball(
            self.name,
            version,
            {path: text.encode() for path, text in files.items()},
            requirements=needs,
            build_tools=("mix",),
            description=self.description,
            licenses=(self.licence,),
            pages={"Source": f"https://git.example.com/{self.organization or 'mara'}/{self.name}"},
        )

    def _readme(self, module: str, version: str) -> str:
        line = f'{{:{self.name}, "~> {version.rpartition(".")[0]}"'
        line += f', repo: "{self.organization}"}}' if self.organization else "}"
        return README.format(module=module, description=self.description, line=line, name=self.name)

    def _changelog(self, versions: list[str]) -> str:
        parts = [
            f"## {version}\n\n- {self.changes[at % len(self.changes)]}\n"
            for at, version in enumerate(versions)
        ]
        return "# Changelog\n\n" + "\n".join(reversed(parts))


README = """# {module}

{description}.

> [!NOTE]
> Upgrading from an earlier version? The [changelog](CHANGELOG.md) says what to change.

## Installation

```elixir
def deps do
  [{line}]
end
```

## Usage

```elixir
iex> {module}.new(limit: 50) |> {module}.run()
{{:ok, %{{done: 50}}}}
```

| Option | Default | |
|:---|---:|---|
| `:limit` | 50 | how many at once |
| `:timeout` | 5,000 | in milliseconds |
| `:name` | `{module}` | of the process |

- [x] works in a cluster
- [ ] survives a change of time zone
"""

MIX = """defmodule {module}.MixProject do
  use Mix.Project

  def project do
    [app: :{name}, version: "{version}", elixir: "~> 1.15"]
  end
end
"""

LIBRARY = '''defmodule {module} do
  @moduledoc """
  {description}.
  """

  alias {module}.Options

  @doc "Starts with the given options."
  @spec new(keyword()) :: Options.t()
  def new(options \\\\ []), do: struct!(Options, options)

  @doc "Runs until everything is done."
  def run(%Options{{limit: limit}}) when limit > 0 do
    {{:ok, %{{done: limit}}}}
  end
{more}end
'''

MORE = """
  defp step({number}, state), do: Map.update(state, :steps, 1, &(&1 + {number}))
"""

OPTIONS = """defmodule {module}.Options do
  @moduledoc false
  defstruct limit: {limit}, timeout: 5_000, name: {module}
  @type t :: %__MODULE__{{}}
end
"""

PUBLISHED = (
    Example(
        "lantern",
        "Accessible alerts, badges and empty states for Phoenix",
        (("1.0.0", 380), ("1.1.0", 300), ("1.2.0", 210), ("2.0.0", 95), ("2.1.0", 6)),
        {"plug": "~> 1.16"},
        downloads=140,
    ),
    Example(
        "harbor_client",
        "Client for the Harbor API with retries, typed answers and a mock for tests",
        (("3.0.0", 120), ("3.1.0", 19.5)),
        {"telemetry": "~> 1.2", "mime": "~> 2.0"},
        downloads=61,
    ),
    Example(
        "compass_rose",
        "Geographic distances and bounding boxes, without a database",
        (("1.2.2", 260), ("1.2.3", 41)),
        downloads=12,
        licence="MIT",
    ),
    Example(
        "tide",
        "Queues that slow down before they overflow",
        (("0.4.0", 75), ("0.5.0", 2.2)),
        {"telemetry": "~> 1.0"},
        owner="tomas",
        documented=False,
        downloads=33,
    ),
    Example(
        "paper_trail_lite",
        "Who changed what, in one table",
        (("0.1.0", 0.2),),
        documented=False,
    ),
    Example(
        "acme_ui",
        "Components for every service of Acme",
        (("1.9.0", 250), ("2.0.0", 100), ("2.0.1", 64), ("2.1.0", 0.05)),
        {"lantern": "~> 2.0", "plug": "~> 1.18"},
        "acme",
        downloads=210,
        changes=(
            "Buttons keep their width while they load",
            "`<.alert>` needs a `kind`",
            "Fix the focus ring in dark mode",
            "New: `<.empty>` for lists without rows",
        ),
    ),
    Example(
        "ledger",
        "Double-entry bookkeeping for our shops",
        (("1.1.0", 130), ("1.2.0", 12)),
        {"acme/acme_ui": "~> 2.0"},
        "acme",
        downloads=88,
    ),
    Example(
        "checkout",
        "The steps between a basket and an order",
        (("4.9.0", 90), ("5.0.0", 31), ("5.0.1", 3)),
        {"acme/acme_ui": "~> 2.0", "acme/ledger": "~> 1.1", "harbor_client": "~> 3.0"},
        "acme",
        owner="tomas",
        downloads=120,
    ),
    Example(
        "feature_flags",
        "Switches for gradual releases",
        (("2.2.0", 170), ("2.3.0", 22)),
        {"telemetry": "~> 1.0"},
        "acme",
        downloads=95,
    ),
)


@dataclass(frozen=True)
class Mirrored:
    """A hex.pm package that is built from a Git clone. `source` is its origin."""

    name: str
    description: str
    source: str
    licence: str
    needs: Mapping[str, str]
    newest: int = 12
    """How many releases, counted back from the last tag."""

    def releases(self, clones: Path) -> Iterator[tuple[str, float, bytes]]:
        """Version, time in seconds since 1970, and tarball of each, oldest first."""
        clone = clones / self.name
        listed = _git(
            clone,
            "for-each-ref",
            "--sort=creatordate",
            "--format=%(refname:short) %(creatordate:unix)",
            "refs/tags",
        )
        tags = [line.split() for line in listed.decode().splitlines()]
        for tag, at in tags[-self.newest :]:
            yield tag.removeprefix("v"), float(at), self._tarball(clone, tag)

    def _tarball(self, clone: Path, tag: str) -> bytes:
        paths = _git(clone, "ls-tree", "-r", "--name-only", tag).decode().splitlines()
        retained = [path for path in paths if path.startswith(("lib/", "src/")) or "/" not in path]
        files = {path: _git(clone, "show", f"{tag}:{path}") for path in retained}
        return tarball(
            self.name,
            tag.removeprefix("v"),
            files,
            requirements={name: Requirement(wanted) for name, wanted in self.needs.items()},
            build_tools=("mix" if "mix.exs" in files else "rebar3",),
            description=self.description,
            licenses=(self.licence,),
            pages={"GitHub": self.source},
        )


def _git(clone: Path, *arguments: str) -> bytes:
    return subprocess.run(
        ["git", "-C", str(clone), *arguments], check=True, capture_output=True
    ).stdout


MIRRORED = (
    Mirrored(
        "telemetry",
        "Dynamic dispatching library for metrics and instrumentations",
        "https://github.com/beam-telemetry/telemetry",
        "Apache-2.0",
        {},
    ),
    Mirrored(
        "mime",
        "A MIME type module for Elixir",
        "https://github.com/elixir-plug/mime",
        "Apache-2.0",
        {},
    ),
    Mirrored(
        "plug_crypto",
        "Crypto-related functionality for the web",
        "https://github.com/elixir-plug/plug_crypto",
        "Apache-2.0",
        {},
    ),
    Mirrored(
        "plug",
        "Compose web applications with functions",
        "https://github.com/elixir-plug/plug",
        "Apache-2.0",
        {"mime": "~> 1.0 or ~> 2.0", "plug_crypto": "~> 1.2 or ~> 2.0", "telemetry": "~> 1.0"},
        newest=20,
    ),
    Mirrored(
        "mox",
        "Mocks and explicit contracts for Elixir",
        "https://github.com/dashbitco/mox",
        "Apache-2.0",
        {},
        newest=3,
    ),
)
"""Their sources are public, and have their own licenses."""
