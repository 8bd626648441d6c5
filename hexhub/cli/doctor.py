"""`hexhub doctor`: diagnose problems on a node or a developer's machine."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from dataclasses import replace
from importlib.resources import files
from string import Template

import click

from hexhub import snippets
from hexhub.cli.common.exit_codes import ExitCode
from hexhub.cli.diagnostics import (
    checks_local,
    checks_network,
    checks_sandbox,
    checks_upgrade,
    node_findings,
)
from hexhub.cli.diagnostics.checks_local import now
from hexhub.cli.diagnostics.checks_member_list import check_member_list
from hexhub.cli.diagnostics.cluster_state import read_state
from hexhub.cli.diagnostics.finding_text import address_fix, describe_condition, describe_finding
from hexhub.cli.framework.groups import CommandGroup, example
from hexhub.cli.framework.node import Failed, Options, as_json, show
from hexhub.cli.framework.targets import ONE_NODE, THIS_CLUSTER
from hexhub.cli.server import key_chain_check
from hexhub.monitoring.findings import conditions
from hexhub.monitoring.findings.backups import NOT_SCHEDULED
from hexhub.monitoring.findings.finding import Finding
from hexhub.monitoring.findings.upgrade import ACTIONS

MACHINE_CHECKS = (
    "settings, disk, file limit, sandbox, key files, certificate, DNS, bucket, SMTP, upstream"
)


def run_checks(options: Options) -> Iterator[Finding]:
    """Run all checks in order. They do not modify the hub."""
    skipped: set[str] = set()
    found = list(_check_all(options, skipped))
    yield from checks_upgrade.review_actions(options, found, skipped)


def _check_all(options: Options, skipped: set[str]) -> Iterator[Finding]:
    if options.is_remote:
        node = options.request("GET", "/whoami")["node"]  # fails once for invalid credentials
        yield from node_findings.collect(options, skipped)
        fix = "run doctor on each node's machine"
        yield Finding("machine", "note", f"not checked on {node}: {MACHINE_CHECKS}", fix)
        return
    config = options.config
    yield from checks_local.check_settings(config)
    yield from checks_local.check_files_and_variables(options.local)
    found, is_running = node_findings.collect(options, skipped), node_findings.is_reachable(options)
    is_low = any(each.about == "disk" and each.is_local for each in found)
    for each in checks_local.check_disk(options.node_dir, is_running=is_running):
        if each.level != "ok" or not is_low:
            yield each
    if not is_running:  # a running node reports its own
        yield from checks_local.check_file_limit()
    yield from checks_sandbox.check_worker()
    yield from checks_local.check_root_secret(config)
    yield from checks_local.check_key_files(config)
    yield from checks_local.check_certificate(config)
    yield from checks_network.check_dns(config)
    for each in found:
        if each.message != NOT_SCHEDULED.message:  # `check_settings` reports it
            yield checks_network.explain_unreachable(options, each)
    yield from checks_network.check_signing_key(options)
    with suppress(Failed):  # the node's checks report it
        yield from check_member_list(options, read_state(options))
    yield from checks_network.check_bucket(config)
    if not any(each.about == "mail" for each in found):  # one more failed login risks a ban
        yield from checks_network.check_smtp(config)
    yield from (upstream := list(checks_network.check_upstream(config)))
    # The node has reported its own failures, and an outage needs no second finding.
    is_reported = any(each.about == key_chain_check.ABOUT and each.level == "bad" for each in found)
    if not is_reported and not any(each.cause == "upstream_outage" for each in upstream):
        yield from key_chain_check.check_key_chain(config)


@click.group(invoke_without_command=True, cls=CommandGroup, target=THIS_CLUSTER)
@as_json
@click.pass_context
def doctor(context: click.Context, as_json: bool) -> None:
    """Diagnose problems and suggest fixes.

    Checks settings, disk space, file limits, secrets, keys, TLS, DNS, storage, cluster members,
    clocks, background tasks, SMTP and the upstream. Shows the schema migration, and lists the
    outstanding upgrade actions that it can detect. Makes no changes. Exit code 1: a check failed.
    With --hub, the checks that need the node's machine are skipped and listed.
    """
    if context.invoked_subcommand is not None:
        return
    options: Options = context.obj
    listed = [address_fix(options, each) for each in run_checks(options)]
    # Scripts rely on `findings` and the exit code to describe the addressed node.
    found = [each for each in listed if each.is_local]
    others = [each for each in listed if not each.is_local]
    shown = [each for each in listed if not (each.action and each.is_local)]
    urgent = [each for each in conditions.group(shown) if each.impact != "note"]
    grouped = {each for condition in urgent for each in (*condition.findings, *condition.related)}
    lines = [describe_finding(each) for each in _merge_passed(shown) if each not in grouped]
    actions = []
    for name, findings in checks_upgrade.list_outstanding(found).items():
        action = ACTIONS[name]
        lines.append(f"\nUpgrade to {action.release}: {action.title} ({name})")
        lines += map(describe_finding, findings)
        summary = {"id": name, "release": action.release, "title": action.title}
        actions.append({**summary, "findings": list(map(_finding_json, findings))})
    lines += (describe_condition(options, each) for each in urgent)
    value = {
        "at": now().isoformat(),
        "findings": list(map(_finding_json, found)),
        "other_members": list(map(_finding_json, others)),
        "upgrade_actions": actions,
    }
    has_failed, node = any(each.level == "bad" for each in found), _node_name(options)
    if not has_failed:
        lines.append(f"\n{_summarize(listed, node)}")
    show(value, as_json, "\n".join(lines))
    if has_failed:
        raise Failed(f"some checks failed on {node}", ExitCode.FAILURE)


def _node_name(options: Options) -> str:
    if options.is_remote:
        return options.target_node or options.hub_url
    return options.local.running.name if options.local.running else "this node"


def _merge_passed(found: list[Finding]) -> list[Finding]:
    """Give each subject's passed checks one line."""
    merged: dict[object, Finding] = {}
    for position, each in enumerate(found):
        key = each.about if each.level == "ok" else position
        first = merged.get(key)
        merged[key] = replace(first, message=f"{first.message}; {each.message}") if first else each
    return list(merged.values())


def _summarize(found: list[Finding], node: str) -> str:
    """A note may be a check that could not run, so it is not reported as passed."""
    if failing := sorted({name for each in found if each.level == "bad" for name in each.members}):
        return f"No check failed on {node}, but checks failed on {', '.join(failing)}."
    if notes := sum(each.level == "note" for each in found):
        return f"No check failed on {node}. Read the {'note' if notes == 1 else f'{notes} notes'} above."
    return f"All checks passed on {node}."


def _finding_json(finding: Finding) -> dict[str, object]:
    return {
        "check": finding.check,
        "message": finding.message,
        "level": finding.level,
        "fix": finding.fix,
        "members": finding.members,
    }


@doctor.command("client", target=ONE_NODE)
@example("> doctor.sh")
@click.option("--url", help="The hub URL that developers use.", show_default="HEXHUB_URL")
@click.pass_obj
def client(options: Options, url: str | None) -> None:
    """Print a POSIX script that checks a developer's machine against this hub."""
    fingerprint = options.request("GET", "/public-key")["fingerprint"]
    text = (files("hexhub.cli") / "generated" / "doctor_client.txt").read_text("utf-8")
    public_url, has_mirror = _client_settings(options)
    given = (url or public_url).rstrip("/")
    if "'" in given:
        raise Failed("the URL must not contain a quote", ExitCode.USAGE)
    mirrors = "yes" if has_mirror else "no"
    add = snippets.render("mix-repository", snippets.Target("$URL", "ORG", "$FINGERPRINT"))
    filled = Template(text).substitute(
        url=given,
        fingerprint=fingerprint,
        mirrors=mirrors,
        add_repository=add,
        profile=snippets.profile_name(given),
    )
    click.echo(filled, nl=False)


def _client_settings(options: Options) -> tuple[str, bool]:
    """Return the hub's public URL, and whether it mirrors an upstream."""
    if not options.is_remote:
        return options.config.url, options.config.upstream_enabled
    with options.open("GET", "/mirror/stats", check=False) as response:
        if response.status not in (200, 422):  # 422: the mirror is disabled
            raise response.failure()
    return options.request("GET", "/whoami")["url"], response.status == 200


COMMANDS = (doctor,)
