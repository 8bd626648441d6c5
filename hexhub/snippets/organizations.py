"""Setups for projects that declare dependencies with `organization:`, as they do on hex.pm.

Hex sends credentials to two URLs: that of the `hexpm` repository, and the stored API URL, where it
exchanges keys and renews tokens during later commands. Both default to hex.pm, so every setup
changes both before it authenticates. The commands are the same for Hex 2.0 to 2.6.
"""

from __future__ import annotations

from dataclasses import replace

from hexhub.snippets import commands
from hexhub.snippets.target import Target

_RUN_SEPARATOR = " \\\n    && "


def replace_hexpm(target: Target) -> list[str]:
    """The commands that make Hex use the hub in place of hex.pm."""
    return [
        f"mix hex.config api_url {target.url}/api",
        f"mix hex.repo add hexpm {target.url}/repo --fetch-public-key {target.fingerprint}",
    ]


def sign_in(target: Target) -> str:
    """The commands that sign a developer in, for all of their organizations."""
    return _chain([*replace_hexpm(target), "mix hex.user auth"])


def fetch(target: Target) -> str:
    """The commands that fetch with an API key. Hex 2.6 keeps the authorization for 25 minutes."""
    return _chain(_fetch_steps(target))


def dependency(target: Target) -> str:
    """The mix.exs entry for a package of the organization."""
    return f'{{:{target.package}, "~> 1.0", organization: "{target.repository}"}}'


def dockerfile(target: Target) -> str:
    """Dockerfile steps that fetch with a build secret, and leave no credential in the layer."""
    steps = _fetch_steps(replace(target, read_key='"$(cat /run/secrets/hub_key)"'))
    prepare = f"RUN {commands.INSTALL_HEX}\n"
    if target.anonymous_read:
        steps.append(f"mix hex.organization deauth {target.repository}")
    else:  # with Hex 2.4, a copy of the key of `hexpm` survives `mix hex.repo remove hexpm`
        steps = ['export HEX_HOME="$(mktemp -d)"', *steps, 'rm -r "$HEX_HOME"']
        # The image keeps the URLs, or a later step would request private names from hex.pm.
        prepare += f"RUN {_RUN_SEPARATOR.join(replace_hexpm(target))}\n"
    return f"{prepare}RUN --mount=type=secret,id=hub_key \\\n    {_RUN_SEPARATOR.join(steps)}"


def _fetch_steps(target: Target) -> list[str]:
    # A separate command, because Hex 2.6 fails on `hex.repo add hexpm` with both options.
    public_access = f"mix hex.repo set hexpm --auth-key {target.read_key}"
    return [
        *replace_hexpm(target),
        *([] if target.anonymous_read else [public_access]),
        f"mix hex.organization auth {target.repository} --key {target.read_key}",
        "mix deps.get",
    ]


def _chain(steps: list[str]) -> str:
    """Stop at the first failure, after which a credential could go to hex.pm."""
    return " &&\n".join(steps)
