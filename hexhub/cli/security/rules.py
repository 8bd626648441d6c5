"""Commands for rules that block releases."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from fnmatch import fnmatchcase
from pathlib import Path
from typing import Any

import click

from hexhub.cli.common.exit_codes import ExitCode
from hexhub.cli.common.local_node import warn
from hexhub.cli.common.lock_files import LockFile, read_lock
from hexhub.cli.framework.groups import CommandGroup, example
from hexhub.cli.framework.node import Failed, Options, as_json, format_table, print_warnings, show
from hexhub.cli.framework.targets import HUB_WIDE
from hexhub.cli.security import organization_rules
from hexhub.clock import SYSTEM_CLOCK
from hexhub.domain.core.typed_names import SUGGESTIONS_MAX, similar, with_suggestions
from hexhub.formats.configuration import digit_groups
from hexhub.formats.configuration.rule_names import (
    ALLOWING,
    DESPITE_ADVISORY,
    NARROW,
    cite,
    display_name,
    format_age,
    stored_id,
)
from hexhub.formats.dependencies import lockfile
from hexhub.formats.text.control_characters import for_terminal
from hexhub.formats.text.plurals import pluralize
from hexhub.formats.text.times import format_time


@click.group("rules", cls=CommandGroup, target=HUB_WIDE)
def rules() -> None:
    """Block releases by name, age, advisory or license.

    Rules for hexpm apply to upstream releases. Rules for an organization apply to its own releases.
    A vendor repository has only deny rules. Write a package as NAME or REPOSITORY/NAME.

    With --hub and an org-admin key in HEXHUB_API_KEY, an organization's administrator can run
    `deny`, `remove` and `list` for that organization.
    """


@rules.command("list")
@click.option("--repository", metavar="NAME", help="Only the rules of this repository.")
@as_json
@click.pass_obj
def rules_list(options: Options, repository: str | None, as_json: bool) -> None:
    """List the rules of every repository."""
    try:
        value = options.request("GET", "/rules")
    except Failed as error:
        value = organization_rules.resend(options, error, repository)
    value = [row for row in value if repository in (None, row["repository"])]
    rows: list[tuple[str, ...]] = [
        (row["repository"], display_name(row["id"]), _value(row), format_time(row["created_at"]))
        for row in value
    ]
    titles: tuple[str, ...] = ("REPOSITORY", "RULE", "VALUE", "SINCE")
    if any(row.get("reason") for row in value):
        titles += ("REASON",)
        rows = [(*cells, row["reason"] or "") for cells, row in zip(rows, value, strict=True)]
    if any(row.get("added_by") == "organization" for row in value):
        titles += ("ADDED BY",)
        rows = [(*cells, row["added_by"]) for cells, row in zip(rows, value, strict=True)]
    show(value, as_json, format_table(rows, titles) if rows else "no rules")


def _value(rule: dict[str, Any]) -> str:
    if rule.get("expires_on"):
        is_over = rule["expires_on"] < f"{SYSTEM_CLOCK.now():%Y-%m-%d}"
        return f"{'expired after' if is_over else 'until'} {rule['expires_on']}"
    return format_age(rule["value"]) if rule["kind"] == "cooldown" else rule["value"] or ""


def _add(options: Options, *, as_json: bool, reason: str | None, **values: object) -> None:
    body = values | ({"reason": reason} if reason else {})
    try:
        value = options.request("POST", "/rules", body=body)
    except Failed as error:
        where = body.pop("repository") or str(body["pattern"]).rpartition("/")[0]
        organization = str(where) if body["kind"] == "deny" else None
        value = organization_rules.resend(options, error, organization, "POST", body=body)
    show(value, as_json, f"Added rule '{display_name(value['id'])}'{_of(value['repository'])}")
    if not as_json:  # on stderr, because scripts read the line above
        for release in value.get("matched", ()):
            verb = "allows" if value["kind"] in ALLOWING else "blocks"
            click.echo(for_terminal(f"  {verb} {release}"), err=True)
        if value.get("matched") and not value.get("matched_all", True):
            click.echo("  and possibly more", err=True)
        if value["kind"] == "allow" and value.get("matched"):
            click.echo(
                "  overrides later advisories too; --despite lifts only one kind of rule", err=True
            )


def _of(repository: str) -> str:
    """The repository of a rule, unless it is hexpm."""
    return "" if repository == "hexpm" else f" for {repository}"


repository_option = click.option(
    "--repository",
    metavar="NAME",
    help="The repository of the rule: hexpm, an organization or a vendor. [default: hexpm]",
)
version_option = click.option(
    "--version", "requirement", metavar="REQ", help='Only versions that match, e.g. "< 1.4.0".'
)
package_option = click.option(
    "--package", "pattern", default="*", metavar="PATTERN", help="Only packages that match."
)


def rule_options(command: Callable[..., None]) -> Callable[..., None]:
    """Add the options of every command that adds a rule."""
    reason_option = click.option(
        "--reason", metavar="TEXT", help="Shown to everyone who can fetch from the repository."
    )
    return repository_option(reason_option(as_json(click.pass_obj(command))))


@rules.command("allow")
@example("jason --version '== 1.4.5' --despite cooldown")
@example("'phoenix*' --despite deny")
@example("cowlib --despite CVE-2026-1234 --reason 'No fix yet' --expires 2030-01-31")
@click.argument("pattern")
@click.option(
    "--despite",
    "lifted",
    multiple=True,
    metavar="cooldown|deny|ADVISORY",
    help="Lift only the cooldown, only less specific deny rules, or only the advisory with this ID.",
)
@click.option("--expires", metavar="YYYY-MM-DD", help="The last day of an advisory's exemption.")
@version_option
@rule_options
def rules_allow(
    options: Options, lifted: tuple[str, ...], expires: str | None, **values: Any
) -> None:
    """Exempt releases from the cooldown or an advisory, or add them to an allowlist.

    Without --despite, the rule overrides less specific deny rules, and every cooldown, advisory,
    retirement and license rule.
    """
    if len(lifted) > 1 and expires:
        raise click.UsageError("each rule exempts one advisory: run the command for each")
    despite = lifted[-1] if lifted else None
    if despite in (None, *NARROW) and expires is None:
        _add(options, kind=NARROW[despite] if despite else "allow", **values)
    elif despite not in (None, *NARROW) and expires and values["reason"]:
        _add(options, kind=DESPITE_ADVISORY, value=despite, expires_on=expires, **values)
    else:
        raise click.UsageError(
            "use --despite cooldown or --despite deny without --expires, "
            "or --despite ADVISORY_ID with --reason and --expires"
        )


@rules.command("deny")
@example("plug --version '< 1.4.0'")
@click.argument("pattern")
@version_option
@rule_options
def rules_deny(options: Options, **values: Any) -> None:
    """Block releases. Deny '*' to use an allowlist."""
    _add(options, kind="deny", **values)


@rules.command("cooldown")
@example("7d")
@click.argument("age")
@package_option
@rule_options
def rules_cooldown(options: Options, age: str, **values: Any) -> None:
    """Require a minimum release age, such as 12h, 7d, 2w or 1mo."""
    if problem := digit_groups.find_problem(age):
        warn(problem)
    _add(options, kind="cooldown", value=age, **values)


@rules.command("retired")
@package_option
@rule_options
def rules_retired(options: Options, **values: Any) -> None:
    """Block releases that were retired for security."""
    _add(options, kind="retired", **values)


@rules.command("advisory")
@example("high")
@click.argument("severity")
@package_option
@rule_options
def rules_advisory(options: Options, severity: str, **values: Any) -> None:
    """Block releases with an advisory of this severity or higher: low, medium, high, critical."""
    _add(options, kind="advisory", value=severity, **values)


@rules.group("license")
def licence() -> None:
    """Allow or block releases by license.

    LICENSE is an SPDX identifier or pattern such as MIT or `AGPL-*`, `none` (no declared license)
    or `unknown`. SPDX expressions are evaluated: `MIT OR AGPL-3.0-only` passes when `AGPL-*` is
    denied.
    """


@licence.command("deny")
@example("'AGPL-*'")
@click.argument("licence", metavar="LICENSE")
@package_option
@rule_options
def licence_deny(options: Options, licence: str, **values: Any) -> None:
    """Block releases under a license. Deny '*' to use an allowlist."""
    _add(options, kind="licence", value=f"deny {licence}", **values)


@licence.command("allow")
@example("MIT")
@click.argument("licence", metavar="LICENSE")
@package_option
@rule_options
def licence_allow(options: Options, licence: str, **values: Any) -> None:
    """Allow a license, overriding less specific license rules."""
    _add(options, kind="licence", value=f"allow {licence}", **values)


@rules.command("remove")
@example("'deny plug < 1.4.0'")
@click.argument("rule")
@repository_option
@as_json
@click.pass_obj
def rules_remove(options: Options, rule: str, repository: str | None, as_json: bool) -> None:
    """Remove a rule; RULE is its name in `rules list`."""
    body = {"id": stored_id(rule), "repository": repository}
    try:
        value = options.request("POST", "/rules/remove", body=body)
    except Failed as error:
        if error.exit_code == ExitCode.NOT_FOUND and not str(error).endswith("?"):
            text = f"{error}; `hexhub rules list` shows the names"
            raise Failed(text, ExitCode.NOT_FOUND) from None
        named = next((word.partition("/")[0] for word in rule.split() if "/" in word), None)
        organization = repository or named
        organization_rules.resend(options, error, organization, "DELETE", rule)
        value = {"id": stored_id(rule).replace(f"{organization}/", ""), "repository": organization}
    show(value, as_json, f"Removed rule '{display_name(value['id'])}'{_of(value['repository'])}")


def _verdict(value: dict[str, Any]) -> str:
    if value["refused"]:
        return f"refused by {cite(value['rule'], value['reason'])}"
    return "passes, but the upstream removed it" if value.get("removed") else "passes"


@rules.command("explain")
@example("plug 1.3.0")
@click.argument("package", metavar="[REPOSITORY/]PACKAGE")
@click.argument("version")
@as_json
@click.pass_obj
def rules_explain(options: Options, package: str, version: str, as_json: bool) -> None:
    """Show whether a release is allowed, and which rule decides."""
    repository, _, name = package.rpartition("/")
    body = {"repository": repository or "hexpm", "name": name, "version": version}
    value = options.request("POST", "/rules/judge", body=body)
    decided = f" ({value['reason']})" if not value["refused"] else ""
    unknown = ""
    if value.get("lookup") == "not_found":
        unknown = "was not found; verdict if it appears: "
    elif value.get("lookup") == "not_cached" and value["suggestions"]:
        unknown = "is not cached; verdict if it exists: "
    show(value, as_json, f"{package} {version} {unknown}{_verdict(value)}{decided}")
    _warn_if_outdated([value])


def _warn_if_outdated(verdicts: list[dict[str, Any]]) -> None:
    """The verdicts are those of a download, but they cannot reflect a later advisory."""
    for failure in dict.fromkeys(filter(None, (row.get("signature_failure") for row in verdicts))):
        click.echo(f"hexhub: the rules applied to outdated data, because {failure}", err=True)


@rules.command("test")
@example("--lock mix.lock --cooldown 14d")
@click.option(
    "--lock",
    "lock",
    required=True,
    type=click.Path(exists=True, dir_okay=False),
    help="A mix.lock, rebar.lock or manifest.toml.",
)
@click.option("--deny", multiple=True, metavar="PATTERN", help="Simulate a deny rule.")
@click.option("--cooldown", metavar="AGE", help="Simulate a minimum release age.")
@click.option("--retired", is_flag=True, help="Simulate blocking releases retired for security.")
@click.option("--advisory", metavar="SEVERITY", help="Simulate an advisory rule.")
@click.option(
    "--license",
    "--licence",
    "licences",
    multiple=True,
    metavar="LICENSE",
    help="Simulate denying this license.",
)
@repository_option
@as_json
@click.pass_obj
def rules_test(
    options: Options,
    lock: str,
    deny: tuple[str, ...],
    cooldown: str | None,
    retired: bool,
    advisory: str | None,
    licences: tuple[str, ...],
    repository: str | None,
    as_json: bool,
) -> None:
    """Test a lock file against current and simulated rules.

    Each release is checked against the rules of its repository. Simulated rules apply to
    --repository. Exit code 5: a release would be blocked.
    """
    extra: list[dict[str, object]] = [{"kind": "deny", "pattern": each} for each in deny]
    extra += [{"kind": "cooldown", "value": cooldown}] if cooldown else []
    extra += [{"kind": "retired"}] if retired else []
    extra += [{"kind": "advisory", "value": advisory}] if advisory else []
    extra += [{"kind": "licence", "value": f"deny {each}"} for each in licences]
    extra = [each | {"repository": repository} for each in extra]
    value, other = [], []
    for each in identify_releases(options, read_lock(lock)):
        body = {"repository": each.organization, "name": each.name}
        try:
            value.append(
                options.request(
                    "POST", "/rules/judge", body=body | {"version": each.version, "extra": extra}
                )
            )
        except Failed as error:
            if error.exit_code != ExitCode.NOT_FOUND:
                raise
            other.append((each.repository, each.name, each.version, "not from this hub"))
    rows = [(row["repository"], row["name"], row["version"], _verdict(row)) for row in value]
    text = format_table(rows + other, ("REPOSITORY", "PACKAGE", "VERSION", "VERDICT"))
    for pattern in dict.fromkeys(str(each.get("pattern", "*")) for each in extra):
        _warn_of_missed_entries(pattern, repository, value)
    show(value, as_json, text)
    _warn_if_outdated(value)
    refused = sum(row["refused"] for row in value)
    if refused:
        raise Failed(
            f"{refused} of {pluralize(len(value), 'release')} would be refused", ExitCode.INVALID
        )


def _warn_of_missed_entries(
    typed: str, repository: str | None, verdicts: list[dict[str, Any]]
) -> None:
    """Warn if a simulated rule misses its target. The likely target's verdict gets the warning."""
    prefix, _, pattern = typed.rpartition("/")
    where = prefix or repository or "hexpm"
    named = [row for row in verdicts if fnmatchcase(row["name"].lower(), pattern.lower())]
    likely = [row for row in named if row["repository"] != where]
    problem = "matches nothing in the lock file"
    if not named:
        close = similar(pattern, (row["name"] for row in verdicts))
        likely = [row for row in verdicts if row["name"] in close]
    elif len(likely) < len(named):
        if not likely or prefix or repository or not pattern.strip("*"):
            return
        problem = f"applies only to {where}"
    names = [f"{row['repository']}/{row['name']}" for row in likely[:SUGGESTIONS_MAX]]
    warning = with_suggestions(f"The simulated rule for {where}/{pattern} {problem}.", names)
    if likely:
        likely[0].setdefault("warnings", []).append(warning)
    else:
        print_warnings({"warnings": [warning]})


def identify_releases(options: Options, file: LockFile) -> Sequence[lockfile.LockedRelease]:
    """Only the hub knows the repository of a rebar.lock entry, or the release of a Git commit."""
    lock = file.lock
    if not lock.releases and not lock.external:
        return ()
    rows = options.upload("/rules/lock", {"file": Path(file.path).name}, file.data)
    return [lockfile.LockedRelease(row["name"], row["version"], row["repository"]) for row in rows]


COMMANDS = (rules,)
