"""Formats a tool's recipe for the place where it runs: a laptop, Docker, Nix or a CI job."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from textwrap import indent

from hexhub.snippets import recipes
from hexhub.snippets.recipes import Recipe
from hexhub.snippets.target import Target

TOOLS: dict[str, Callable[[Target], Recipe]] = {
    "mix": recipes.mix,
    "rebar3": recipes.rebar3,
    "gleam": recipes.gleam,
}


def laptop(tool: str, target: Target) -> str:
    """The commands that configure a machine. Empty if the tool needs no configuration."""
    return subshell(TOOLS[tool](target).laptop)


def undo(tool: str, target: Target) -> str:
    """The commands that reverse `laptop`."""
    return subshell(TOOLS[tool](target).undo)


def project(tool: str, target: Target) -> str:
    """The commands that fetch a project's dependencies after `laptop`, with allowed sources."""
    return subshell(TOOLS[tool](target).project)


def docker(tool: str, target: Target) -> str:
    """Dockerfile steps that fetch dependencies, with any key as a build secret."""
    recipe = TOOLS[tool](target)
    fetch, mount = list(recipe.image_fetch), ""
    if target.needs_key:
        fetch.insert(0, 'export HUB_KEY="$(cat /run/secrets/hub_key)"')
        mount = "--mount=type=secret,id=hub_key \\\n    "
    lines = [f"ADD --chmod=644 {url} {path}" for url, path in recipe.image_downloads.items()]
    if variables := [f"{name}={value}" for name, value in recipe.image_variables.items()]:
        lines.append("ENV " + " \\\n    ".join(variables))
    if recipe.image:
        lines.append(f"RUN {_chain(recipe.image)}")
    return "\n".join([*lines, f"RUN {mount}{_chain(fetch)}"])


def ci(tool: str, target: Target) -> str:
    """The commands of a CI job that has any key in HUB_KEY."""
    return "\n".join(["set -e", *job_steps(tool, target)])


def nix(target: Target) -> str:
    """The attributes of nixpkgs' `mixRelease` that fetch dependencies, with any key in HUB_KEY."""
    steps = "\n".join(['export HOME="$TMPDIR"', *recipes.mix(target).configure])
    # fetchMixDeps discards these two attributes if they are among its arguments.
    overrides, build = "", ""
    if target.needs_key:
        overrides += '  impureEnvVars = old.impureEnvVars ++ [ "HUB_KEY" ];\n'
    if recipes.replaces_hexpm(target):
        overrides += (
            "  nativeBuildInputs = old.nativeBuildInputs ++ [ curl beamPackages.erlang ];\n"
        )
        build = 'env.HUB_PROFILE = "off";'
    return f"""\
mixFodDeps = (beamPackages.fetchMixDeps {{
  pname = "${{pname}}-deps";
  inherit src version;
  hash = lib.fakeHash;
}}).overrideAttrs (old: {{
{overrides}  postConfigure = ''
{indent(steps, "    ")}
  '';
}});
{build}"""


def job_steps(tool: str, target: Target) -> list[str]:
    """The same commands for a workflow whose shell already stops at the first failure."""
    return list(TOOLS[tool](target).job)


def subshell(steps: Sequence[str]) -> str:
    """Stop at the first failure, without closing the user's terminal or changing its variables."""
    return "\n".join(["(", "set -e", *steps, ")"] if len(steps) > 1 else steps)


def _chain(steps: Sequence[str]) -> str:
    return " \\\n    && ".join(steps)
