"""`hexhub doctor`: diagnose problems on a node or a developer's machine."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from importlib.resources import files
from string import Template

import click

from hexhub import snippets
from hexhub.cli.common.exit_codes import ExitCode
from hexhub.cli.diagnostics import (
    checks_cluster,
    checks_local,
    checks_network,
    checks_sandbox,
    checks_sso,
    checks_upgrade,
)
from hexhub.cli.diagnostics.checks_backups import check_backups
from hexhub.cli.diagnostics.checks_local import Finding, now
from hexhub.cli.diagnostics.checks_storage import check_storage
from hexhub.cli.diagnostics.checks_trust_store import check_trust_store
from hexhub.cli.framework.follow_ups import with_hub
from hexhub.cli.framework.groups import CommandGroup
from hexhub.cli.framework.node import Failed, Options, as_json, show
from hexhub.cli.maintenance.tables import check_tables
from hexhub.cli.mirroring.evicted_prefetches import check_prefetches
from hexhub.cli.mirroring.source_requests import check_git
from hexhub.cli.mirroring.trust import check_trust
from hexhub.cli.mirroring.upstream import check_upstreams
from hexhub.cli.packages.package import SERVE_AGAIN
from hexhub.formats.configuration.rule_names import display_name
from hexhub.formats.text.shell import format_command
from hexhub.schema import PUBLIC

LEVELS = {"ok": "ok  ", "note": "note", "bad": "BAD "}
PROBE_TIMEOUT_S = 4.0
MACHINE_CHECKS = (
    "settings, disk, file limit, sandbox, key files, certificate, DNS, bucket, SMTP, upstream"
)


REJECTED_SHOWN = 5


def run_checks(options: Options) -> Iterator[Finding]:
    """Run all checks in order. They do not modify the hub."""
    skipped: set[str] = set()
    found = list(_check_all(options, skipped))
    yield from checks_upgrade.review_actions(options, found, skipped)


def _check_all(options: Options, skipped: set[str]) -> Iterator[Finding]:
    if options.is_remote:
        node = options.request("GET", "/whoami")["node"]  # fails once for invalid credentials
        yield from _check_hub(options, skipped)
        yield from check_storage(options)
        yield from check_trust_store(options)
        fix = "run doctor on each node's machine"
        yield Finding("machine", "note", f"not checked on {node}: {MACHINE_CHECKS}", fix)
        return
    config = options.config
    yield from checks_local.check_settings(config)
    yield from checks_local.check_files_and_variables(options.local)
    yield from checks_local.check_disk(config, options.node_dir)
    yield from checks_local.check_file_limit()
    yield from checks_sandbox.check_worker()
    yield from checks_local.check_root_secret(config)
    yield from checks_local.check_key_files(config)
    yield from checks_local.check_certificate(config)
    yield from checks_network.check_dns(config)
    yield from _check_hub(options, skipped)
    yield from checks_network.check_bucket(config)
    yield from check_storage(options)
    yield from check_trust_store(options)
    yield from checks_network.check_smtp(config)
    yield from checks_network.check_upstream(config)


def _check_hub(options: Options, skipped: set[str]) -> Iterator[Finding]:
    """Run the checks that only send requests to the node. Add those that fail to `skipped`."""
    for about, check in (
        ("node", checks_network.check_node),
        ("keys", checks_network.check_signing_key),
        ("keys", check_organization_keys),
        ("grants", check_grants),
        ("packages", check_public_packages),
        ("administrators", check_administrators),
        ("sso", checks_sso.check_deprovisioning),
        ("encryption", checks_sso.check_encrypted_values),
        ("set-up", check_hub_config),
        ("membership", checks_cluster.check_membership),
        ("members", checks_network.check_members),
        ("tables", check_tables),
        ("backups", check_backups),
        ("tasks", checks_cluster.check_background_tasks),
        ("upstreams", check_upstreams),
        ("rules", check_rules),
        ("names", check_withheld_names),
        ("name clashes", check_removed_names),
        ("signatures", check_trust),
        ("mirror", check_rejected_files),
        ("mirror", check_prefetches),
        ("sources", check_git),
    ):
        try:
            yield from check(options)
        except Failed as error:
            skipped.add(about)
            # A local node lacks the newer routes until it is restarted after an upgrade.
            if options.is_remote or (
                error.exit_code != ExitCode.NOT_FOUND and _is_reachable(options)
            ):
                yield Finding(about, "bad", f"not checked: {error}")


def _is_reachable(options: Options) -> bool:
    """Whether the node accepts commands. Other checks report an unreachable node."""
    try:
        options.request("GET", "/public-key", timeout_s=PROBE_TIMEOUT_S)
    except Failed:
        return False
    return True


def check_organization_keys(options: Options) -> Iterator[Finding]:
    """Report organization keys that lost administrative access in an upgrade."""
    found = options.request("GET", "/keys/narrowed")
    for key in found:
        message = (
            f"{key['name']} of {key['organization']} can no longer administer the organization, "
            "but was used for that directly or possibly through an access token"
        )
        fix = f"to restore access: {key['allow_again']}"
        yield Finding("keys", "note", message, fix, "narrowed_keys")


def check_grants(options: Options) -> Iterator[Finding]:
    """Report grants that their creator is no longer permitted to create."""
    try:
        found = options.request("GET", "/grants/review")
    except Failed as error:
        yield Finding("grants", "note", f"not checked: {error}", "run doctor on a running node")
        return
    for grant in found:
        owner = f" of {grant['organization']}" if grant["organization"] else ""
        problem = f'{grant["kind"]} "{grant["name"]}"{owner} {grant["reason"]}'
        is_known = grant["created_by"].partition(":")[0] in ("user", "operator")
        fix = f"replace or remove it: {grant['command']}"
        yield Finding("grants", "note", problem, fix, "" if is_known else "unknown_creators")


def check_public_packages(options: Options) -> Iterator[Finding]:
    """Report public packages that follow an organization's rules, or that a non-member owns."""
    try:
        rows = options.request("GET", "/packages/review")
    except Failed as error:
        if error.exit_code != ExitCode.NOT_FOUND:
            raise
        yield Finding("packages", "note", "not checked: the node runs a release before 0.5.0")
        return
    for row in rows:
        name = row["organization"]
        if row["rules"]:
            message = (
                f"since 0.5.0, the publishing rules of {name} ({', '.join(row['rules'])}) also "
                f"apply to its public packages: {', '.join(row['packages'])}"
            )
            yield Finding(
                "packages", "note", message, f"to review them: hexhub org publishing {name}"
            )
        for owner in row["non_member_owners"]:
            message = (
                f"{owner['username']} is not a member of {name}, but can publish its package "
                f"{owner['package']} as a direct owner"
            )
            fix = f"if unintended: {owner['command']}"
            action = "outside_owners" if owner["level"] == "full" else ""  # only these lost access
            yield Finding("packages", "note", message, fix, action)


def check_administrators(options: Options) -> Iterator[Finding]:
    """Report organizations, or the hub, whose administrators are all disabled or suspended."""
    found = options.request("GET", "/unattended")
    for row in found:
        message = f"{row['name']} has no active administrator"
        give = f"hexhub org member add {row['name']} NAME --role admin"
        if row["hub"]:
            give = "hexhub user admin NAME"
        yield Finding("administrators", "bad", message, f"hexhub user resume NAME, or {give}")


def check_rules(options: Options) -> Iterator[Finding]:
    """Report stored rules that probably miss their target."""
    try:
        rows = options.request("GET", "/rules/review")
    except Failed as error:
        if error.exit_code != ExitCode.NOT_FOUND:
            raise
        yield Finding("rules", "note", "not checked: the node runs a release before 0.7.0")
        return
    for row in rows:
        remove = format_command(
            "hexhub rules remove",
            display_name(row["id"]),
            options=f"--repository {row['repository']}",
        )
        fix = f"if the rule is a mistake, add the intended one and run: {remove}"
        yield Finding("rules", "note", " ".join(row["warnings"]), fix)


def check_withheld_names(options: Options) -> Iterator[Finding]:
    """Report cached upstream packages that are no longer served."""
    try:
        names = [row["name"] for row in options.request("GET", "/names/withheld")]
    except Failed as error:
        if error.exit_code != ExitCode.NOT_FOUND:
            raise
        yield Finding("names", "note", "not checked: the node runs a release before 0.5.0")
        return
    if names:
        message = f"cached upstream packages are withheld, so builds that use them fail: {', '.join(names)}"
        fix = f"{SERVE_AGAIN}, or if that is intended, hexhub mirror evict NAME"
        yield Finding("names", "note", message, fix, "withheld_packages")


def check_removed_names(options: Options) -> Iterator[Finding]:
    """Report removed packages whose names exist upstream, until an exception selects a package."""
    rows = options.request("GET", "/names/clashes")
    if count := sum(row.get("state", "hosted") != "hosted" for row in rows):
        message = f"removed or reverted packages whose names exist upstream: {count}"
        fix = (
            "list them with hexhub package clashes, then run "
            "hexhub package allow REPOSITORY/NAME with --wins upstream or --wins own"
        )
        yield Finding("name clashes", "note", message, fix, "removed_names")


def check_rejected_files(options: Options) -> Iterator[Finding]:
    """Report upstream registry files that the node keeps rejecting, so that its cache is stale."""
    try:
        rows = options.request("GET", "/mirror/rejected")
    except Failed as error:
        if error.exit_code != ExitCode.NOT_FOUND:
            raise
        yield Finding("mirror", "note", "not checked: the node runs a release before 0.5.0")
        return
    rows = [row for row in rows if not row.get("signature_failure")]  # `check_trust` has those
    for row in rows[:REJECTED_SHOWN]:
        message = (
            f"{row['path']} of {row['upstream']} has been rejected since {row['since'][:16]}: "
            f"{row['reason']}"
        )
        fix = "check the upstream's public key, and any proxy that changes its files"
        if row["accepted_at"]:
            upstream = "" if row["upstream"] == PUBLIC else f" --upstream {row['upstream']}"
            fix = (
                f"purge any caching proxy. The hub accepts the file at {row['accepted_at'][:16]} "
                f"UTC, or immediately after hexhub mirror evict --path {row['path']}{upstream}"
            )
        yield Finding("mirror", "bad", message, fix)
    if more := len(rows[REJECTED_SHOWN:]):
        yield Finding("mirror", "bad", f"{more} more files are rejected", "see the node's log")


def check_hub_config(options: Options) -> Iterator[Finding]:
    """Check that the configuration in HEXHUB_APPLY has been applied."""
    found = options.request("GET", "/setup/file")
    if found is not None:
        fix = f"run `hexhub apply -f {found['path']} --plan` to list pending changes"
        yield Finding("set-up", found["level"], f"{found['path']}: {found['state']}", fix)


@click.group(invoke_without_command=True, cls=CommandGroup)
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
    found = [replace(each, fix=with_hub(each.fix)) for each in run_checks(options)]
    lines = [_finding_text(each) for each in _merge_passed(found) if not each.action]
    actions = []
    for name, findings in checks_upgrade.list_outstanding(found).items():
        action = checks_upgrade.ACTIONS[name]
        lines.append(f"\nUpgrade to {action.release}: {action.title} ({name})")
        lines += map(_finding_text, findings)
        summary = {"id": name, "release": action.release, "title": action.title}
        actions.append({**summary, "findings": list(map(_finding_json, findings))})
    value = {
        "at": now().isoformat(),
        "findings": list(map(_finding_json, found)),
        "upgrade_actions": actions,
    }
    has_failed, node = any(each.level == "bad" for each in found), _node_name(options)
    if not has_failed:
        lines.append(f"\n{_summarize(found, node)}")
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
    if notes := sum(each.level == "note" for each in found):
        return f"No check failed on {node}. Read the {'note' if notes == 1 else f'{notes} notes'} above."
    return f"All checks passed on {node}."


def _check_name(finding: Finding) -> str:
    return "configuration" if finding.about == "set-up" else finding.about


def _finding_text(finding: Finding) -> str:
    fix = f"\n      fix: {finding.fix}" if finding.fix and finding.level != "ok" else ""
    return f"{LEVELS[finding.level]}  {_check_name(finding)}: {finding.message}{fix}"


def _finding_json(finding: Finding) -> dict[str, str]:
    """`about` and `said` are the released names of `check` and `message`."""
    return {
        "check": _check_name(finding),
        "message": finding.message,
        "about": finding.about,
        "level": finding.level,
        "said": finding.message,
        "fix": finding.fix,
    }


@doctor.command("client")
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
