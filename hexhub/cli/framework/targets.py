"""States what each command acts on, and enforces it when a hub is selected.

A command that is not listed here uses operator routes, and works with and without `--hub`.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

import click

from hexhub.cli.common.exit_codes import ExitCode
from hexhub.cli.framework.hub_wide import HUB_WIDE
from hexhub.cli.framework.node import Failed, Options

_DATA = "needs the node's data directory"
_SETTINGS = "uses the node's settings"

LOCAL_ONLY = {
    "backup restore": _DATA,
    "cluster init": _DATA,
    "cluster join": _DATA,
    "cluster recover": _DATA,
    "config check": _SETTINGS,
    "config init": "writes the node's settings file",
    "config show": _SETTINGS,
    "gen-config caddy": _SETTINGS,
    "gen-config haproxy": _SETTINGS,
    "gen-config nginx": _SETTINGS,
    "gen-config systemd": _SETTINGS,
    "mirror key": _SETTINGS,
    "secret rotate": _DATA,
    "serve": _DATA,
    "service install": "installs a service on this machine",
    "service rotate-secret": "restarts the service on this machine",
    "storage migrate": _DATA,
}
"""Commands that refuse `--hub`, with the reason."""

WITHOUT_SOCKET = LOCAL_ONLY.keys() - {"cluster init", "cluster join", "secret rotate"}
"""Commands that use a node's files, and work while it is stopped."""

STANDALONE = frozenset(
    {
        "audit verify",
        "backup verify",
        "completion",
        "config reference",
        "gen-config compose",
        "gen-config sysusers",
        "help",
        "man",
        "routes",
        "version",
    }
)
"""Commands that need neither a node nor a hub, and ignore `--hub`."""

URL_ONLY = frozenset({"check", "login", "logout", "mcp", "publish", "verify"})
"""Commands that always connect to a hub's URL."""

THIS_MACHINE = frozenset({"doctor", "health"})
"""Commands that also run before a node's first start, so they never use the default hub."""


def uses_operator_routes(path: str) -> bool:
    """Whether `--hub` decides between a hub and the local node for a command such as `user list`."""
    return not (path in LOCAL_ONLY or path in STANDALONE or path in URL_ONLY)


def enforce_targets(command: click.Command, path: str) -> None:
    """Make a command and its subcommands validate the selected target before they run."""
    if isinstance(command, click.Group):
        for name, subcommand in command.commands.items():
            enforce_targets(subcommand, f"{path} {name}")
        if not command.invoke_without_command:
            return
    if command.callback is not None and not isinstance(command.callback, _CheckedCallback):
        command.callback = _CheckedCallback(path, command.callback)


@dataclass(frozen=True)
class _CheckedCallback:
    path: str
    callback: Callable[..., Any]

    def __call__(self, /, **parameters: Any) -> Any:
        options = click.get_current_context().find_object(Options)
        if options is not None:
            options.connects = self.path not in WITHOUT_SOCKET
            options.is_hub_wide = self.path in HUB_WIDE
            if uses_operator_routes(self.path) and self.path not in THIS_MACHINE:
                options.select_default_hub()
            if options.is_remote:
                self._check(options)
        return self.callback(**parameters)

    def _check(self, options: Options) -> None:
        if self.path == "serve" and options.hub is None:
            options.hub = ""  # an inherited HEXHUB_HUB must not prevent a node from starting
        elif self.path in LOCAL_ONLY:
            options.require_local(f"`hexhub {self.path}` {LOCAL_ONLY[self.path]}")
        elif uses_operator_routes(self.path) and (options.data_dir or options.config_file):
            raise Failed(
                "--data-dir and --config select a local node, but --hub or HEXHUB_HUB selects "
                f"{options.hub_url}: omit them, or use --hub= for the local node",
                ExitCode.USAGE,
            )
