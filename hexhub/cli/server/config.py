"""Commands that show, check and reload settings."""

from __future__ import annotations

from dataclasses import asdict, replace
from typing import Any

import click

from hexhub.cli.common.exit_codes import ExitCode
from hexhub.cli.common.local_node import warn
from hexhub.cli.diagnostics.checks_local import (
    check_certificate,
    check_extras,
    check_files_and_variables,
    check_key_files,
)
from hexhub.cli.diagnostics.checks_settings import warn_about_differences
from hexhub.cli.framework.groups import CommandGroup
from hexhub.cli.framework.node import Failed, Options, as_json, format_table, show
from hexhub.cli.framework.targets import SETTINGS, STANDALONE
from hexhub.cli.server import pending_restart
from hexhub.config import DEFAULT, Setting, check_data_dir, check_listening, describe, reference
from hexhub.runtime.outbound import trust_store

STATE_TIMEOUT_S = 4.0


@click.group(cls=CommandGroup)
def config() -> None:
    """Show, validate and reload settings."""


@config.command("show", target=SETTINGS)
@as_json
@click.pass_obj
def config_show(options: Options, as_json: bool) -> None:
    """Show every setting, its value, and its source.

    On a running cluster member, also shows inherited values, and differences from other members.
    """
    for problem, fix in options.local.ignored_lines:
        warn(f"{problem}: {fix}")
    state = _read_running_state(options)
    settings = [_with_inherited(each, state) for each in describe(options.config)]
    rows = [(setting.name, setting.value, setting.source) for setting in settings]
    show([asdict(s) for s in settings], as_json, format_table(rows, ("NAME", "VALUE", "SOURCE")))
    warn_about_differences(state.get("setting_differences", ()))


def _read_running_state(options: Options) -> dict[str, Any]:
    """The node's cluster state; empty if it is stopped, because the command also works then."""
    try:
        with options.open("GET", "/cluster", timeout_s=STATE_TIMEOUT_S, check=False) as response:
            return dict(response.json())
    except Failed as error:
        if options.local.running is not None:
            warn(f"inherited values are not shown: {error}")
        elif _has_ever_had_peers(options):
            warn("this node is stopped, so any inherited values are not shown: start it first")
        return {}


def _has_ever_had_peers(options: Options) -> bool:
    """Reads only the address book. Opening the tables would lock out a node that is starting."""
    directory = options.config.data_dir / "cluster"
    try:
        if not directory.is_dir():
            return False
        from cluster import addresses_on_disk

        return len(addresses_on_disk(directory)) > 1
    except OSError:
        return False


def _with_inherited(setting: Setting, state: dict[str, Any]) -> Setting:
    inherited = state.get("inherited_settings", {}).get(setting.name)
    if inherited is None or setting.source != DEFAULT:
        return setting
    source = f"inherited from {', '.join(inherited['voters'])}"
    return replace(setting, value=inherited["value"], source=source)


@config.command("reference", target=STANDALONE)
def config_reference() -> None:
    """Print the settings reference as Markdown."""
    click.echo(reference(), nl=False)


@config.command("check", target=SETTINGS)
@as_json
@click.pass_obj
def config_check(options: Options, as_json: bool) -> None:
    """Validate the settings without starting a node.

    Exit code 1: a setting is invalid, or systemd ignores a line of the service's environment file.
    """
    if ignored := options.local.ignored_lines:
        raise Failed("\n".join(f"{problem}: {fix}" for problem, fix in ignored))
    check_listening(options.config)
    check_data_dir(options.config)
    check_extras(options.config)
    settings = options.config
    if settings.upstream_ca_file is not None:
        try:
            trust_store.client_context(settings.upstream_ca_file)
        except OSError as error:
            advice = "set it to a file with CA certificates (PEM)"
            raise Failed(f"HEXHUB_UPSTREAM_CA_FILE cannot be loaded ({error}): {advice}") from None
    if settings.upstream_enabled and not settings.offline and settings.upstream_key_unknown:
        from hexhub.mirror.client.upstream import KEY_COMMAND, KEY_UNKNOWN

        click.echo(f"warning: UPSTREAM_URL: {KEY_UNKNOWN}. Run `{KEY_COMMAND}`.", err=True)
    for finding in check_files_and_variables(options.local):
        if finding.level == "bad":
            raise Failed(f"{finding.message}: run `{finding.fix}`")
        warn(f"{finding.message}: {finding.fix}")
    # Only warnings: these files may be accessible only to the node, as systemd credentials are.
    for finding in (*check_key_files(settings), *check_certificate(settings)):
        if finding.level == "bad":
            warn(f"{finding.about}: {finding.message}: {finding.fix}")
    show({"valid": True, "good": True}, as_json, "the settings are valid")


@config.command("reload")
@as_json
@click.pass_obj
def config_reload(options: Options, as_json: bool) -> None:
    """Reload the settings file and secret files, like SIGHUP.

    Exit code 10: some changes require a restart. Exit code 1: the settings are invalid and nothing
    was changed.
    """
    value = options.request("POST", "/config/reload")
    if not options.is_remote and (launches := options.local.running_and_pending_launch()):
        value["needs_restart"] += pending_restart.find_variables(
            *launches, has_peers=lambda: len(options.request("GET", "/cluster")["members"]) > 1
        )
    lines = [f"{name} has changed" for name in value["changed"]]
    lines += [f"{name} needs a restart" for name in value["needs_restart"]]
    show(value, as_json, "\n".join(lines) or "nothing changed")
    warn_about_differences(value.get("differences", ()), value["changed"])
    if value["needs_restart"]:
        raise Failed("some settings need a restart", ExitCode.PARTIAL)


COMMANDS = (config,)
