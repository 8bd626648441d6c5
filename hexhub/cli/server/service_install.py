"""`hexhub service install`: set up and start the systemd service."""

from __future__ import annotations

import os
import re
import secrets
import shutil
import subprocess
import sys
from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path

import click

from hexhub.cli.common import node_files
from hexhub.cli.common.exit_codes import ExitCode
from hexhub.cli.common.local_node import load_launch, warn
from hexhub.cli.diagnostics.checks_local import check_extras
from hexhub.cli.diagnostics.health import PATHS, wait_for_health
from hexhub.cli.framework.groups import CommandGroup, example
from hexhub.cli.framework.node import Failed, Options, as_json, show
from hexhub.cli.framework.targets import Target
from hexhub.cli.server import service as generated
from hexhub.cli.server.service_cluster import changes, existing_data, plan
from hexhub.config import (
    Config,
    check_listening,
    load,
    service_paths,
    systemd,
)
from hexhub.config.example import chosen_settings
from hexhub.config.loading import settings_files_of

SYSUSERS = Path("/etc/sysusers.d/hexhub.conf")
LINK = Path("/usr/local/bin/hexhub")
START_TIMEOUT_S = 120


@click.group("service", cls=CommandGroup)
def service() -> None:
    """Install the systemd service and rotate its root secret."""


@service.command(
    "install", target=Target(local_reason="installs a service on this machine", connects=False)
)
@example("--url https://hub.example.com --behind-proxy 127.0.0.1 --backup-dir /var/backups/hexhub")
@example("--cluster hex_hub1@10.0.0.1,hub2@10.0.0.2,hub3@10.0.0.3")
@example("--join")
@click.option("--url", help="Public URL of the hub.")
@click.option("--behind-proxy", metavar="ADDRESS", help="IP address of the reverse proxy.")
@click.option(
    "--backup-dir",
    metavar="DIR",
    help="Schedule daily backups to this directory or S3 URL, with a generated passphrase.",
)
@click.option(
    "--backup-type",
    type=click.Choice(["archive", "incremental"]),
    help="Type of the backups in a directory, as in HEXHUB_BACKUP_TYPE.",
)
@click.option(
    "--metrics",
    type=click.Choice(["open", "token", "loopback"]),
    help="Access to /metrics, as in HEXHUB_METRICS.",
)
@click.option(
    "--cluster",
    metavar="NAME@HOST,...",
    help="Configure this machine as a member of a cluster with these voters, including itself.",
)
@click.option("--join", is_flag=True, help="Join the cluster whose /etc/hexhub was copied here.")
@click.option("--no-start", is_flag=True, help="Do not start the service, as before a restore.")
@as_json
@click.pass_obj
def install(
    options: Options,
    url: str | None,
    behind_proxy: str | None,
    backup_dir: str | None,
    backup_type: str | None,
    metrics: str | None,
    cluster: str | None,
    join: bool,
    no_start: bool,
    as_json: bool,
) -> None:
    """Install and start the systemd service.

    Creates the service user, /etc/hexhub/hexhub.toml, the directories, the unit and a link in
    /usr/local/bin. Run it again after you change STORAGE_PATH or HEXHUB_BACKUP_DIR: it regenerates
    the unit and restarts the service. Requires root.

    Only --cluster and --join change existing settings: they write this machine's name and address,
    and the member list, to /etc/hexhub/hexhub.env. They wait until the node is a ready member.
    """
    require_root(options, "installing the service")
    given = {"url": url, "behind_proxy": behind_proxy, "metrics": metrics}
    given |= {"backup_dir": backup_dir, "backup_type": backup_type}
    settings = {name: text for name, text in given.items() if text}
    program = generated.find_program()
    found, member = systemd.read_service(), None
    if found.problem:
        raise Failed(found.problem)
    if cluster is not None or join:
        requested = load({}, checkout=Path.cwd(), flags=settings, launch=found.launch, check=False)
        member = plan.build(found.launch, requested, cluster, joins=join, starts=not no_start)
    _check_settings(found, settings, member.settings if member else {})
    if member is None and not no_start:
        plan.check_restart(load_launch(found.launch, check=False))
    try:
        _render_unit(program, [])  # refuse a customized unit before any change
        account = _create_user()
        _check_program(account, program)
        if member:
            changes.write_settings(account, member)
        if not settings_files_of(systemd.read_service().launch):
            _write_settings(account, settings)
        config = load_launch(systemd.read_service().launch)
        writable = sorted(generated.writable_directories(config))
        for folder in (service_paths.DATA, *map(Path, writable)):
            account.create_directory(folder)
        if member and member.data.kind == "waiting":
            run_program("systemctl", "stop", "hexhub")
            if moved := existing_data.set_aside_if_outdated(config):
                warn(f"moved this node's empty tables, which had another root secret, to {moved}")
        service_paths.UNIT.write_text(_render_unit(program, writable), "utf-8")
        service_paths.UNIT.chmod(0o644)
        if not os.path.lexists(LINK):
            LINK.symlink_to(program)
    except OSError as error:
        raise Failed(f"{error.filename} cannot be written: {error.strerror}") from None
    installed = Options(str(config.data_dir), None, hub="")
    if problems := list(node_files.find_inaccessible(installed.local)):
        lines = "".join(f"\n  {problem}: run `{fix}`" for problem, fix in problems)
        raise Failed(f"correct these permissions, then repeat this command:{lines}")
    run_program("systemctl", "daemon-reload")
    run_program("systemctl", "enable", "hexhub")
    if not no_start:
        run_program("systemctl", "restart", "hexhub")
        if member:
            changes.wait_until_member(installed, member, START_TIMEOUT_S)
        else:  # `installed` describes the previous process, which may have had another port
            _wait_until_started(replace(installed))
    _report(config, member, started=not no_start, as_json=as_json)


def _report(config: Config, member: plan.Plan | None, *, started: bool, as_json: bool) -> None:
    files = [
        str(file) for file in (*config.files, service_paths.environment_file()) if file.exists()
    ]
    value = {"unit": str(service_paths.UNIT), "files": files, "started": started}
    lines = [f"Installed {value['unit']}." + (" The service is running." if started else "")]
    if member:
        variables = {f"HEXHUB_{name.upper()}": text for name, text in member.settings.items()}
        value["settings"] = variables
        lines += [f"  {name}={text}" for name, text in variables.items()]
    if member and member.data.kind == "single":
        lines.append(
            f"Copy {service_paths.SETTINGS} to each other machine, and run "
            "`hexhub service install --join` there."
        )
    lines.append(f"Store a copy of these files elsewhere: {', '.join(files)}")
    show(value, as_json, "\n".join(lines))


def require_root(options: Options, action: str) -> None:
    """Raise Failed unless root runs the command, without options that select another node."""
    if os.geteuid() != 0:
        raise Failed(f"{action} requires root: use sudo", ExitCode.PERMISSION_DENIED)
    if options.data_dir or options.config_file:
        advice = f"omit them, and put the settings in {service_paths.SETTINGS}"
        raise Failed(
            f"--data-dir and --config do not apply to the service: {advice}", ExitCode.USAGE
        )


def _check_settings(
    found: systemd.Service, settings: dict[str, str], member: Mapping[str, str]
) -> None:
    """Validate the options before anything is written. Raises Failed or CannotStart."""
    wanted = load({}, checkout=Path.cwd(), flags={**member, **settings}, launch=found.launch)
    if isinstance(wanted.backup_dir, Path) and "backup_dir" in settings:
        settings["backup_dir"] = str(wanted.backup_dir)
    check_listening(wanted)
    check_extras(wanted)
    for folder in map(Path, generated.writable_directories(wanted)):
        if any(map(folder.is_relative_to, generated.HIDDEN)):
            raise Failed(
                f"the unit hides {folder} from the service: use /srv or /var/backups",
                ExitCode.USAGE,
            )
    _refuse_changes(settings, wanted, found)


def _refuse_changes(settings: dict[str, str], wanted: Config, found: systemd.Service) -> None:
    current = load_launch(found.launch, check=False)
    files = settings_files_of(found.launch)
    for name in settings:
        source = current.sources[name]
        if getattr(current, name) != getattr(wanted, name) and (files or source != "default"):
            place = files[0] if source == "default" else source.removeprefix("file ")
            option = "--" + name.replace("_", "-")
            raise Failed(
                f"{option} differs from the existing settings: omit it and edit {place}",
                ExitCode.INVALID,
            )


def _create_user() -> node_files.Account:
    name = systemd.read_service().user
    if name == "root":  # a handwritten unit, which the generated one replaces
        name = systemd.USER
    if node_files.find_account(name) is None:
        SYSUSERS.parent.mkdir(exist_ok=True)
        SYSUSERS.write_text(generated.sysusers_entry() + "\n")
        run_program("systemd-sysusers", str(SYSUSERS))
    account = node_files.find_account(name)
    if account is None:
        raise Failed(f"the unit's user {name} does not exist: create it with useradd --system")
    return account


def _check_program(account: node_files.Account, program: str) -> None:
    """Raise Failed if the service cannot run this installation, as after a umask of 027."""
    if not all(account.can("-r", Path(file)) for file in (program, __file__)):
        raise Failed(
            f"the service's user {account.name} cannot read this installation: run "
            f"`chmod -R a+rX {sys.prefix}`, check its parent directories, and repeat this command"
        )


def _write_settings(account: node_files.Account, settings: dict[str, str]) -> None:
    has_passphrase = load_launch(systemd.read_service().launch, check=False).backup_passphrase
    if "backup_dir" in settings and not has_passphrase:
        passphrase = service_paths.SETTINGS / "passphrase"
        if not passphrase.exists():
            account.create_settings_file(passphrase, secrets.token_urlsafe(24) + "\n")
        settings = settings | {"backup_passphrase_file": str(passphrase)}
    account.create_settings_file(service_paths.settings_file(), chosen_settings(settings))


def _render_unit(program: str, writable: list[str]) -> str:
    """Return the new unit. Raises Failed instead of discarding an operator's changes to it."""
    unit = service_paths.UNIT
    existing = unit.read_text("utf-8") if unit.exists() else ""
    # An earlier directory may still be in use, such as the source of a storage migration.
    allowed = re.findall(r"^ReadWritePaths=.*\n", existing, re.MULTILINE)
    text = generated.render_unit(program, writable, allowed)
    if changed := _custom_lines(existing, text):
        names = ", ".join(sorted({line.partition("=")[0] for line in changed}))
        raise Failed(
            f"{unit} has changes that would be lost ({names}): move them to a drop-in with "
            "`systemctl edit hexhub`, delete the unit, and repeat this command",
            ExitCode.INVALID,
        )
    return text


def _custom_lines(existing: str, new: str) -> set[str]:
    lines = set(existing.splitlines()) - set(new.splitlines())
    return {line for line in lines if line.strip() and not line.startswith("#")}


def run_program(*command: str) -> str:
    """Run one of systemd's programs and return its output. Raises Failed."""
    if shutil.which(command[0]) is None:
        raise Failed(f"{command[0]} is not installed: this command requires systemd")
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    if done.returncode != 0:
        raise Failed(f"`{' '.join(command)}` failed: {done.stderr.strip()}")
    return done.stdout


def _wait_until_started(options: Options) -> None:
    advice = "see `journalctl -u hexhub`"
    # A member of a new cluster is not ready until the other members have started.
    clustered = options.config.clustering_enabled
    try:
        status, _ = wait_for_health(
            options, PATHS["live" if clustered else "ready"], START_TIMEOUT_S
        )
    except Failed as error:
        raise Failed(
            f"the service did not start ({error}): {advice}", ExitCode.UNAVAILABLE
        ) from None
    if status != 200:
        raise Failed(
            f"the service is not ready: run `hexhub doctor`, and {advice}", ExitCode.UNAVAILABLE
        )
    if not clustered:
        options.request("GET", "/public-key")  # another program may have answered on the port


COMMANDS = (service,)
