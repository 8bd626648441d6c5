"""What a command acts on. A subcommand has its group's target, unless it declares one."""

from __future__ import annotations

from typing import NamedTuple

from hexhub.cli.common.exit_codes import ExitCode
from hexhub.cli.framework.node import Failed, Options


class Target(NamedTuple):
    """How a command selects its node or hub."""

    local_reason: str = ""
    """Why the command refuses `--hub`."""
    connects: bool = True
    """False if the command works while the node is stopped."""
    needs_node: bool = True
    is_hub_wide: bool = False
    uses_default_hub: bool = True

    @property
    def uses_operator_routes(self) -> bool:
        """Whether `--hub` decides between a hub and the local node."""
        return self.needs_node and not self.local_reason

    def select(self, options: Options, path: str) -> None:
        """Prepare the options for the command `path`. Raises Failed if they contradict it."""
        options.connects, options.is_hub_wide = self.connects, self.is_hub_wide
        if self.uses_operator_routes and self.uses_default_hub:
            options.select_default_hub()
        if not options.is_remote:
            return
        if path == "serve" and options.hub is None:
            options.hub = ""  # an inherited HEXHUB_HUB must not prevent a node from starting
        elif self.local_reason:
            options.require_local(f"`hexhub {path}` {self.local_reason}")
        elif self.needs_node and (options.data_dir or options.config_file):
            raise Failed(
                "--data-dir and --config select a local node, but --hub or HEXHUB_HUB selects "
                f"{options.hub_url}: omit them, or use --hub= for the local node",
                ExitCode.USAGE,
            )


ONE_NODE = Target()
"""The default. If several nodes run on this machine, the user must name one."""
HUB_WIDE = Target(is_hub_wide=True)
"""Has the same effect on every member, or is a report that names the member it describes."""
THIS_MACHINE = Target(uses_default_hub=False)
"""Also runs before a node's first start."""
THIS_CLUSTER = THIS_MACHINE._replace(is_hub_wide=True)
LOCAL_NODE = Target("needs the node's data directory")
DATA_DIR = LOCAL_NODE._replace(connects=False)
SETTINGS = Target("uses the node's settings", connects=False)
STANDALONE = Target(needs_node=False, uses_default_hub=False)
"""Needs neither a node nor a hub, and ignores `--hub`."""
URL = Target(needs_node=False)
"""Always connects to a hub's URL."""
