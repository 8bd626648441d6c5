"""Compares the resolver with the solver of the installed Hex client."""

import random

import pytest

from hexhub.domain.catalog.resolver import Candidate, Resolver
from tests.end_to_end.support.mix import Mix

pytestmark = [pytest.mark.subject("mirror"), pytest.mark.mix]

SOLVE = """
defmodule Listed do
  def versions(_repo, _name), do: {:ok, Process.get(:versions)}
  def dependencies(_repo, _name, _version), do: {:ok, []}
  def prefetch(_packages), do: :ok
end

Mix.Local.append_archives()
Logger.configure(level: :error)

for line <- File.stream!("cases.txt") do
  [requirement | versions] = line |> String.trim() |> String.split(",")
  Process.put(:versions, versions |> Enum.map(&Version.parse!/1) |> Enum.sort(Version))
  constraint = Hex.Solver.parse_constraint!(requirement)
  request = %{repo: nil, name: "a", label: "a", constraint: constraint, optional: false, dependencies: []}

  case Hex.Solver.run(Listed, [request], [], []) do
    {:ok, %{"a" => {version, _repo}}} -> IO.puts("selected #{version}")
    {:error, _} -> IO.puts("selected None")
  end
end
"""


def test_the_resolver_selects_the_same_version_as_hex(tmp_path):
    rng = random.Random(1)

    def version(majors="012"):
        numbers = ".".join([rng.choice(majors), *rng.choices("012", k=2)])
        return numbers + rng.choice(["", "", "-0", "-dev.2", "-rc.1"])

    def requirement():
        return rng.choice(
            [
                f"{rng.choice(['==', '>', '>=', '<', '<=', '~>'])} {version()}",
                f"~> {version()[:3]}{rng.choice(['', '-dev'])}",
                f">= {version('01')} and < {version('2')}",
                f"~> {version('01')} or ~> {version('2')[:3]}",
            ]
        )

    cases = [
        (requirement(), *sorted({version() for _ in range(rng.randint(1, 12))}))
        for _ in range(2000)
    ]
    (tmp_path / "cases.txt").write_text("\n".join(map(",".join, cases)))
    (tmp_path / "solve.exs").write_text(SOLVE)
    output = Mix(tmp_path / "home").run(tmp_path, "run", "--no-mix-exs", "solve.exs")
    selected = [line.split()[1] for line in output.splitlines() if line.startswith("selected ")]
    differences = [
        (text, theirs, ours)
        for (text, *versions), theirs in zip(cases, selected, strict=True)
        if (ours := str(Resolver(map(Candidate, versions)).select(text))) != theirs
    ]
    assert not differences, differences[:20]
