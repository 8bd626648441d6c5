"""Renders the service's environment file with a member's settings."""

from __future__ import annotations

from collections.abc import Mapping

from hexhub.cli.server.service_cluster.refusal import MANUAL_SETUP, refusal
from hexhub.config import DEFAULT, Config, declared, service_paths, sources, systemd
from hexhub.config.launch import Launch


def render(launch: Launch, config: Config, settings: Mapping[str, str]) -> str:
    """Replace these settings, and remove CLUSTER_NODES, whose default is the new list.

    Raises Failed if the result would not take effect, or would change another variable.
    """
    file = service_paths.environment_file()
    if file.is_symlink():
        raise refusal(f"{file} is a link, which another program may manage: {MANUAL_SETUP}")
    added = {sources.PREFIX + name.upper(): value for name, value in settings.items()}
    bare = [name.upper() for name, about in declared().items() if about.bare and name in settings]
    replaced = {*added, *bare, "CLUSTER_NODES", "HEXHUB_CLUSTER_NODES"}
    origins = {name: each.origin for name, each in launch.variables.items() if name in replaced}
    for name, origin in (origins | {"CLUSTER_NODES": config.sources["cluster_nodes"]}).items():
        if origin not in (DEFAULT, f"file {file}"):
            raise refusal(f"{name} is set in the {origin}: move it to {file}")
    before = sources.read(file, "environment file") if file.exists() else ""
    lines = before.removesuffix("\n").split("\n") if before else []
    kept = "".join(f"{line}\n" for line in lines if line.partition("=")[0].strip() not in replaced)
    after = kept + "".join(f"{name}={value}\n" for name, value in added.items())
    variables, _ = systemd.parse_environment(before)
    others = {name: value for name, value in variables.items() if name not in replaced}
    if systemd.parse_environment(after) != (others | added, {}):
        raise refusal(
            f"{file} cannot be edited safely: write each setting as NAME=value on one line, and "
            "run `hexhub config check`"
        )
    return after
