"""Selects the node on this machine that a command addresses, and loads that node's settings.

`config/systemd.py` reads the service's unit, and `config/launch.py` reads another running node's
environment from `/proc`, so no secret is copied to a file. A command writes a node's files inside
`node_files.writing`.
"""

from __future__ import annotations

import os
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass, field, replace
from functools import cached_property
from pathlib import Path

import click

from hexhub.cli.common.exit_codes import ExitCode
from hexhub.cli.common.failures import Failed
from hexhub.config import (
    DEFAULT,
    Config,
    declared,
    find_checkout,
    find_home,
    load,
    service_paths,
    systemd,
)
from hexhub.config.data_directories import in_checkout
from hexhub.config.launch import Launch, Variable, launch_of_process
from hexhub.errors import CannotStart
from hexhub.runtime.local import nodes

BUCKET = ("s3_bucket", "s3_bucket_path", "aws_s3_host")
PLACEMENT = ("node_name", "secret_key_base", "storage_type", "storage_path", *BUCKET)
"""A node cannot use data that a command wrote with other values of these settings."""


def warn(text: str) -> None:
    """Print a warning on standard error."""
    click.echo(f"hexhub: warning: {text}", err=True)


@dataclass(frozen=True)
class Shell:
    """The settings of this process: its options, its environment and its settings file."""

    flags: Mapping[str, str]
    file: str | None

    def load(self, launch: Launch | None = None, *, check: bool = True) -> Config:
        """Load the settings. They override those of `launch`. Raises CannotStart."""
        flags = dict(self.flags)
        if "data_dir" in flags:
            flags["data_dir"] = _resolve_path(flags["data_dir"])
        return load(
            os.environ,
            checkout=find_checkout(),
            home=find_home(os.environ),
            file=Path(_resolve_path(self.file)) if self.file else None,
            flags=flags,
            launch=launch,
            check=check,
        )


def _resolve_path(path: str) -> str:
    """Resolve a command-line path against the current directory.

    A path that exists only in the checkout is resolved there, as in earlier versions.
    """
    if os.path.exists(path) or not os.path.exists(find_checkout() / path):
        return os.path.abspath(path)
    return path


def load_launch(launch: Launch, *, check: bool = True) -> Config:
    """Load a node's settings as the node does, without this shell's. Raises CannotStart."""
    return load({}, checkout=launch.directory, launch=launch, check=check)


@dataclass
class LocalNode:
    """A running or stopped node. Its settings load on first use.

    Commands that only need the control socket thus work while a settings file is invalid.
    """

    shell: Shell
    data_dir: Path
    running: nodes.RunningNode | None = None
    service: systemd.Service | None = None
    explicit: bool = False
    """Whether DATA_DIR or `--data-dir` named the node."""
    rivals: list[LocalNode] = field(default_factory=list)
    """Other nodes that the command could address."""
    ambiguous_for_reads: bool = False
    is_only: bool = False
    """Whether the machine has no other node, running or stopped, that this user could address."""
    _announced: bool = False

    def __str__(self) -> str:
        if self.service is not None:
            return f"the systemd service ({self.data_dir})"
        return f"{self.running.name if self.running else 'the node'} ({self.data_dir})"

    @cached_property
    def launch(self) -> Launch | None:
        """The node's environment, if it is known."""
        if self.service is not None:
            return None if self.service.problem else self.service.launch
        if self.running is None:
            return None
        checkout = find_checkout() if in_checkout() else None
        found = launch_of_process(self.running.pid, find_home(os.environ), checkout)
        # In another container, the same process ID can belong to another node.
        is_ours = found and _is_same(load_launch(found, check=False).data_dir, self.data_dir)
        return found if is_ours else None

    @property
    def ignored_lines(self) -> tuple[tuple[str, str], ...]:
        """The problem and the fix for each line that systemd ignores in an environment file."""
        return self.service.ignored if self.service else ()

    @cached_property
    def config(self) -> Config:
        """The node's settings, with this shell's as overrides. Raises CannotStart."""
        if self.ambiguous_for_reads:
            return self.shell.load()
        if self.service is None:
            given = self.shell.load(check=False)
            other_port = given.sources["port"] != DEFAULT and not self._listens_on(given.port)
            if self.explicit or other_port:  # the shell describes the next start, or another node
                return self.shell.load()
            return self._merged
        if self.service.problem:
            warn(f"{self.service.problem}; using only this shell's settings. Try sudo")
        elif self.rivals:
            warn(f"using the settings of {self}; select another node with --data-dir")
        if names := _variable_names(self._overridden):
            warn(f"this shell overrides {names}, but the service does not see those values")
        return self._merged

    def running_and_pending_launch(self) -> tuple[Launch, Launch] | None:
        """The service's environment now and after a restart; None if either is unknown."""
        if self.service is None or self.running is None:
            return None
        launch, pid = self.service.launch, self.running.pid
        if (started := launch_of_process(pid, launch.home, launch.directory)) is None:
            return None
        before = started.environ
        if not self.service.problem:
            # The unit's own values can have specifiers, which only systemd expands.
            file = f"file {service_paths.environment_file()}"
            after = {
                name: each.value if each.origin == file else before.get(name)
                for name, each in launch.variables.items()
            }
        elif os.environ.get("MAINPID") == str(pid):
            # The service's user cannot read the file, but systemd has read it for ExecReload.
            after = {**{name: before.get(name) for name in launch.variables}, **os.environ}
        else:
            return None
        variables = {
            name: Variable(value, "environment")
            for name, value in after.items()
            if value is not None
        }
        return started, replace(started, variables=variables)

    @cached_property
    def own_config(self) -> Config:
        """The settings with which the node starts, as far as they are known."""
        return self._merged if self.launch is None else load_launch(self.launch, check=False)

    @cached_property
    def _merged(self) -> Config:
        shell = self.shell
        if self.launch is None and not _is_same(shell.load(check=False).data_dir, self.data_dir):
            flags = {"data_dir": str(self.data_dir)}
            if self.running is not None:
                flags["node_name"] = self.running.name
                if self.data_dir == find_home(os.environ) / self.running.name:
                    del flags["data_dir"]  # an explicit DATA_DIR would move the secret file
            shell = replace(shell, flags=flags | dict(shell.flags))
        return shell.load(self.launch)

    @cached_property
    def _overridden(self) -> list[str]:
        """The settings to which this shell gives other values than the node has."""
        merged = self._merged
        try:
            own = self.own_config
        except CannotStart:  # the shell replaces a setting that is invalid or unreadable
            return []
        return [
            name
            for name in declared()
            if merged.sources[name] != own.sources[name]
            and name != "data_dir"
            and getattr(merged, name) != getattr(own, name)
        ]

    def _listens_on(self, port: int) -> bool:
        return self.running is not None and self.running.port == port

    @property
    def listening(self) -> tuple[str, int]:
        """The node's host and port. A PORT in this shell overrides the registered one."""
        given = self.shell.load(check=False).sources["port"] != DEFAULT
        if self.running and self.running.port and not given and not self.ambiguous_for_reads:
            return self.running.host, self.running.port
        return self.config.host, self.config.port

    def ambiguity(self) -> Failed:
        """The error for a command that matches several nodes."""
        names = ", ".join(map(str, [self, *self.rivals]))
        if self.running is not None:
            return Failed(
                f"several nodes are running: set NODE_NAME or DATA_DIR to one of {names}",
                ExitCode.USAGE,
            )
        return Failed(
            f"this machine has several nodes: select one with --data-dir: {names}", ExitCode.USAGE
        )

    def confirm_target(self, *, always: bool = False) -> None:
        """Name the node before a change, unless it is the only one. Raises Failed if several match.

        A node that DATA_DIR names is not repeated, because `docker exec -t` would add the line to
        the output that a script captures.
        """
        if self.rivals:
            raise self.ambiguity()
        if not self._announced and (always or not (self.explicit or self.is_only)):
            click.echo(f"hexhub: target: {self}", err=True)
            self._announced = True

    def confirm_offline_change(self, *, strict: bool = False) -> None:
        """As `confirm_target`, for a command that itself writes the node's data.

        With `strict`, this shell must not contradict the service's defaults either.
        """
        self.confirm_target(always=True)
        if not _is_same(self.config.data_dir, self.data_dir):
            names = f"{self}, {self.config.data_dir}"
            raise Failed(f"select the node with --data-dir: one of {names}", ExitCode.USAGE)
        if self.service is None:
            return
        if self.service.problem and not self.explicit:
            raise Failed(
                f"{self.service.problem}: run this command with sudo", ExitCode.PERMISSION_DENIED
            )
        conflicts = [
            name
            for name in self._overridden
            if name in PLACEMENT
            and (self.own_config.sources[name] != DEFAULT or (strict and self._uses_default(name)))
        ]
        if conflicts:
            raise Failed(
                f"this shell and the service set {_variable_names(conflicts)} differently: "
                f"unset the shell's value, or change the service's in {service_paths.SETTINGS}",
                ExitCode.USAGE,
            )

    def _uses_default(self, name: str) -> bool:
        """Whether the service would behave differently with this shell's value of a setting."""
        own = self.own_config
        if name in BUCKET:  # with local storage, they only locate a backup
            return own.storage_type != "local"
        if name == "secret_key_base" and (given := self.config.secret_key_base):
            with suppress(OSError):
                return own.secret_file.read_bytes().strip() != given.reveal().encode()
        return True


def select_node(shell: Shell, *, connects: bool = True) -> LocalNode:
    """Select the node that a command addresses. Raises CannotStart.

    In order: the one that DATA_DIR or NODE_NAME names, the only running one, the service, and the
    one in the default directory. A running node with a DATA_DIR of its own is selected implicitly
    only for a command that `connects` to it.
    """
    given = shell.load(check=False)
    service = _find_service(shell)
    running = [
        LocalNode(shell, Path(node.data_dir), node)
        for node in nodes.nodes(given.home)
        if service is None or not _is_same(Path(node.data_dir), service.data_dir)
    ]
    usual = next(
        (node for node in running if _is_same(node.data_dir, given.data_dir)),
        LocalNode(shell, given.data_dir),
    )
    if given.sources["data_dir"] != DEFAULT:
        if service and _is_same(given.data_dir, service.data_dir) and systemd.is_configured():
            usual = service
        return replace(usual, data_dir=given.data_dir, explicit=True)
    has_data = os.path.exists(usual.data_dir)
    if given.sources["node_name"] != DEFAULT:
        return (
            service if service and not has_data and _is_named(service, given.node_name) else usual
        )
    if not connects:
        running = [node for node in running if node.data_dir.parent == given.home]
    if service is not None and not _is_accessible(service.data_dir):
        # Another user's service is only a last resort: the refused connection advises sudo.
        if not running and not has_data:
            if connects:
                return service
            warn(f"{service} belongs to another user: use sudo to address it")
        service = None
    if service is not None and service.running:
        running.append(service)
    if running:
        first, *rivals = running
        several = sum(node.service is None for node in running) > 1
        has_stopped = (has_data and first is not usual) or (service and first is not service)
        is_only = not (rivals or has_stopped)
        return replace(first, rivals=rivals, ambiguous_for_reads=several, is_only=is_only)
    if service is None or (has_data and not systemd.is_configured()):
        return usual
    return replace(service, rivals=[usual] if has_data else [])


def any_node_exists(shell: Shell) -> bool:
    """Whether this shell names a node, or this machine has one, running or stopped.

    A node with its own DATA_DIR leaves its registration in `home`. In doubt, a node exists.
    """
    try:
        given = shell.load(check=False)
        if given.files or any(given.sources[name] != DEFAULT for name in ("data_dir", "node_name")):
            return True
        if os.path.lexists(given.home) and any(given.home.iterdir()):
            return True
    except (CannotStart, OSError):
        return True
    return systemd.is_configured() or os.path.exists(service_paths.DATA)


def _find_service(shell: Shell) -> LocalNode | None:
    if not (systemd.is_configured() or os.path.exists(service_paths.DATA)):
        return None
    service = systemd.read_service()
    data_dir = service.data_dir
    if data_dir is None:  # a handwritten unit
        try:
            data_dir = load_launch(service.launch, check=False).data_dir
        except CannotStart:
            data_dir = service_paths.DATA
    if not _is_accessible(data_dir):
        problem = f"the systemd service ({data_dir}) belongs to another user"
        return LocalNode(shell, data_dir, None, replace(service, problem=problem))
    registered = nodes.nodes(service.launch.home)
    running = next((node for node in registered if _is_same(Path(node.data_dir), data_dir)), None)
    return LocalNode(shell, data_dir, running, service)


def _is_named(node: LocalNode, name: str) -> bool:
    """Whether the service's settings, and not the default, give it this name."""
    try:
        own = node.own_config
    except CannotStart:
        return False
    return node.launch is not None and own.sources["node_name"] != DEFAULT and own.node_name == name


def _is_accessible(folder: Path) -> bool:
    """Whether this user can use the directory, or create it."""
    if os.path.exists(folder):
        return os.access(folder, os.R_OK | os.X_OK)
    return os.access(next(filter(os.path.exists, folder.parents)), os.W_OK)


def _is_same(first: Path, second: Path) -> bool:
    return os.path.realpath(first) == os.path.realpath(second)


def _variable_names(names: list[str]) -> str:
    return ", ".join(declared()[name].variable_name(name) for name in names)
