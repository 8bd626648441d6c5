"""Applies a plan, and waits for its outcome. Every step can be repeated after an interruption."""

from __future__ import annotations

import os
import time
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

import click

from hexhub.cli.common.exit_codes import ExitCode
from hexhub.cli.common.local_node import load_launch, warn
from hexhub.cli.common.node_files import Account
from hexhub.cli.diagnostics.cluster_state import read_state
from hexhub.cli.diagnostics.health import PATHS, request_health
from hexhub.cli.framework.node import Failed, Options
from hexhub.cli.server.service_cluster.plan import Plan, shared_secret_file
from hexhub.config import declared, service_paths, systemd
from hexhub.formats.text.control_characters import for_terminal
from hexhub.runtime.local import private_files

POLL_S = 0.5


def write_settings(account: Account, plan: Plan) -> None:
    """Store the plan's settings, and let the service read them. Raises OSError."""
    folder = service_paths.SETTINGS
    folder.mkdir(exist_ok=True)
    if plan.generated_secret:
        private_files.replace(shared_secret_file(), plan.generated_secret.read_text("utf-8"))
        _grant(account, shared_secret_file())
    private_files.replace(service_paths.environment_file(), plan.environment)
    _grant(account, service_paths.environment_file())
    if plan.joins:
        for file in _named_files():
            _grant(account, file)
        return
    for file in load_launch(systemd.read_service().launch).files:
        if not file.is_relative_to(folder):
            warn(f"{file} is outside {folder}: copy it to the other machines too")


def _named_files() -> Iterator[Path]:
    """Yield the copied files that the service reads. Earlier root secrets are not among them."""
    launch, folder = systemd.read_service().launch, service_paths.SETTINGS.resolve()
    config = load_launch(launch)
    settings = (getattr(config, name) for name in declared())
    variables = (Path(each) for each in launch.environ.values() if each.startswith(f"{folder}/"))
    for named in (*config.files, *settings, *variables):
        if isinstance(named, Path) and named.resolve().is_relative_to(folder):
            pattern = "*.y*ml" if named.resolve() == folder else "**/*"
            for file in map(Path.resolve, named.glob(pattern) if named.is_dir() else [named]):
                if file.is_file() and file.is_relative_to(folder):
                    yield file


def _grant(account: Account, file: Path) -> None:
    file, folder = file.resolve(), service_paths.SETTINGS.resolve()
    for parent in (each for each in file.parents if each.is_relative_to(folder)):
        os.chown(parent, 0, account.gid)
        parent.chmod(parent.stat().st_mode & 0o755 | 0o750)
    os.chown(file, 0, account.gid)
    file.chmod(0o640)


def wait_until_member(node: Options, plan: Plan, timeout_s: float) -> None:
    """Return once the restarted service is a ready member. Raises Failed."""
    deadline, shown = time.monotonic() + timeout_s, ""
    while reason := _find_obstacle(replace(node), plan):  # each start registers its address
        if time.monotonic() > deadline:
            raise Failed(
                f"the service is installed, but is not a ready member: {reason}. It keeps "
                "trying: see `hexhub cluster status` and `journalctl -u hexhub`",
                ExitCode.UNAVAILABLE,
            )
        if reason != shown:
            click.echo(f"Waiting: {reason}", err=True)
        shown = reason
        time.sleep(POLL_S)
    with suppress(Failed):  # it has no scheduled backups
        if problem := replace(node).request("GET", "/backups")["problem"]:
            warn(f"this node cannot create backups: {for_terminal(problem)}")
            warn("if a discarded hub used the backup directory, move its content elsewhere")


def _find_obstacle(node: Options, plan: Plan) -> str:
    try:
        state = read_state(node)
        status, _ = request_health(node, PATHS["ready"])
    except Failed:
        return "the node has not started"
    if reason := state.get("state_reason") or state.get("waiting_for"):
        return for_terminal(reason)
    if state["role"] == "joining" or (plan.joins and len(state["members"]) == 1):
        return "the leader has not added this node"
    if not state["quorum"]:
        return "the cluster has no quorum"
    return "" if status == 200 else f"{PATHS['ready']} returns {status}"
