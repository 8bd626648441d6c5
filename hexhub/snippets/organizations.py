"""Commands for dependencies that are declared with `organization:`, as they are on hex.pm.

Each replaces hex.pm before it authenticates, so it is safe on a machine without the hub's setup.
"""

from __future__ import annotations

from hexhub.snippets import recipes
from hexhub.snippets.target import Target


def sign_in(target: Target) -> str:
    """The commands that sign a developer in, for all of their organizations."""
    return _chain([*recipes.replace_hexpm(target), "mix hex.user auth"])


def fetch(target: Target) -> str:
    """The commands that fetch with an API key. Hex 2.6 keeps the authorization for 25 minutes."""
    return _chain(
        [
            *recipes.replace_hexpm(target),
            *recipes.authenticate_hexpm(target, target.read_key),
            f"mix hex.organization auth {target.repository} --key {target.read_key}",
            "mix deps.get",
        ]
    )


def dependency(target: Target) -> str:
    """The mix.exs entry for a package of the organization."""
    return f'{{:{target.package}, "~> 1.0", organization: "{target.repository}"}}'


def _chain(steps: list[str]) -> str:
    """Stop at the first failure, after which a credential could go to hex.pm."""
    return " &&\n".join(steps)
