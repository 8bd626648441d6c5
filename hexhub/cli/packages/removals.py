"""Commands that move packages, change their owners, or remove packages and organizations."""

from __future__ import annotations

from typing import Any

import click

from hexhub.cli.accounts.org import org
from hexhub.cli.common.exit_codes import ExitCode
from hexhub.cli.framework.deleting import Consent, confirmation_options
from hexhub.cli.framework.groups import example
from hexhub.cli.framework.node import Failed, Options, as_json, quote_segment, show
from hexhub.cli.packages.package import package
from hexhub.domain.core.typed_names import suggest_versions, with_suggestions
from hexhub.formats.text.control_characters import for_terminal

TIMEOUT_S = 3600.0
"""These operations take longer as the data grows."""

reason_option = click.option("--reason", help="The reason, for the owners and the audit log.")


def _require_reason(reason: str | None) -> None:
    if not reason:
        raise click.UsageError("specify --reason, or preview with --dry-run")


@package.command("remove", show_job=lambda job: show_removal(job.value, job.as_json))
@example("acme/core 1.2.0 --reason 'Leaked credentials'")
@click.argument("package_name", metavar="REPOSITORY/NAME")
@click.argument("version", required=False)
@reason_option
@as_json
@click.pass_obj
@confirmation_options
def package_remove(
    options: Options,
    package_name: str,
    version: str | None,
    reason: str | None,
    as_json: bool,
    consent: Consent,
) -> None:
    """Remove a package, or one version of it. The name (or the version) stays reserved."""
    if version == "":  # an unset variable must not widen the removal
        raise Failed("VERSION is empty: omit it to remove the whole package", ExitCode.USAGE)
    path = _path(package_name)
    if not consent.dry_run:
        _require_reason(reason)
    versions = options.request("GET", f"{path}/versions")
    if version and version not in versions:
        problem = f"{package_name} has no version {version}"
        raise Failed(
            with_suggestions(problem, suggest_versions(version, versions)), ExitCode.NOT_FOUND
        )
    what = f"{package_name} with all its versions ({' '.join(versions)})"
    warnings = [f"The name {package_name} can never be published again."]
    if version and _loses_name(options, path, version):
        warnings.append(
            "This is the last published version. To retain the name, publish another first."
        )
    elif version:
        what, warnings = f"version {version} of {package_name}", []
    if not consent.confirm(what, as_json, warnings=warnings):
        return
    if version:
        path += f"/releases/{quote_segment(version)}"
    value = options.request("POST", f"{path}/remove", body={"reason": reason}, timeout_s=TIMEOUT_S)
    show_removal(value, as_json)


def _loses_name(options: Options, path: str, version: str) -> bool:
    try:
        shown = options.request("GET", path)
    except Failed as error:
        if error.exit_code != ExitCode.NOT_FOUND:
            raise
        return False  # it has only staged or expired releases
    return shown["versions"] == [version] and not shown.get("retains_name")


def show_removal(value: dict[str, Any], as_json: bool) -> None:
    """Print the result of `package remove`."""
    what = f"{value['repository']}/{value['name']}"
    if value.get("package_removed"):
        what += f" with its last version, {value['version']}"
    elif "version" in value:
        what = f"version {value['version']} of {what}"
    show(value, as_json, f"Removed {what}; it cannot be published again")
    if problem := value.get("erasure_problem"):
        warning = f"its files are not deleted yet, because {problem}. See `hexhub doctor`."
        click.echo(f"hexhub: warning: {warning}", err=True)


@package.command("add-owner")
@example("hexpm/acorn mara")
@click.argument("package_name", metavar="REPOSITORY/NAME")
@click.argument("username")
@as_json
@click.pass_obj
def package_add_owner(options: Options, package_name: str, username: str, as_json: bool) -> None:
    """Add a full owner to a package.

    If a public package has no active full owner, USERNAME can also be an organization, which
    replaces all owners.
    """
    value = options.request("PUT", f"{_path(package_name)}/owners/{quote_segment(username)}")
    show(value, as_json, f"{value['username']} is a full owner of {package_name}")


@package.command("remove-owner")
@example("hexpm/acorn olaf")
@click.argument("package_name", metavar="REPOSITORY/NAME")
@click.argument("username")
@as_json
@click.pass_obj
def package_remove_owner(options: Options, package_name: str, username: str, as_json: bool) -> None:
    """Remove an owner of a package."""
    value = options.request("DELETE", f"{_path(package_name)}/owners/{quote_segment(username)}")
    show(value, as_json, f"Removed {username} from the owners of {package_name}")


@package.command(
    "move",
    show_job=lambda job: show_move(
        job.value, job.as_json, f"{job.arguments['repository']}/{job.arguments['name']}"
    ),
)
@example("hexpm/core acme")
@click.argument("package_name", metavar="REPOSITORY/NAME")
@click.argument("target", metavar="REPOSITORY")
@as_json
@click.pass_obj
def package_move(options: Options, package_name: str, target: str, as_json: bool) -> None:
    """Move a package to hexpm or an organization's repository."""
    path = f"{_path(package_name)}/move"
    value = options.request("POST", path, body={"to": target}, timeout_s=TIMEOUT_S)
    show_move(value, as_json, package_name)


def show_move(value: dict[str, Any], as_json: bool, package_name: str) -> None:
    """Print the result of `package move`."""
    lines = [f"{package_name} is now {value['repository']}/{value['name']}"]
    titles = {
        "owners": "Owners",
        "publishers": "Trusted publishers",
        "rules": "Rules",
        "dropped": "Not moved",
    }
    lines += [
        f"{title}: {for_terminal(', '.join(value[key]))}"
        for key, title in titles.items()
        if value.get(key)
    ]
    show(value, as_json, "\n".join(lines))


def _path(package_name: str) -> str:
    repository, slash, name = package_name.partition("/")
    if not slash:
        raise click.BadParameter("expected REPOSITORY/NAME, such as hexpm/acorn")
    return f"/repos/{quote_segment(repository)}/packages/{quote_segment(name)}"


@org.command(
    "delete",
    show_job=lambda job: show_org_deletion(job.value, job.as_json, job.arguments["organization"]),
)
@example("acme --dry-run")
@example("acme --reason 'Team dissolved'")
@click.argument("name")
@reason_option
@as_json
@click.pass_obj
@confirmation_options
def org_delete(
    options: Options, name: str, reason: str | None, as_json: bool, consent: Consent
) -> None:
    """Remove an organization with its packages, keys and policies. The name stays reserved."""
    if consent.dry_run:
        value = options.request("GET", f"/orgs/{quote_segment(name)}/extent")
        lines = [
            f"would remove the organization {name} with",
            f"  packages: {', '.join(value['packages']) or 'none'}",
            f"  members: {', '.join(value['members']) or 'none'}",
            f"  keys: {value['keys']}, policies: {value['policies']}",
        ]
        if value["left_without_owner"]:
            listed = ", ".join(value["left_without_owner"])
            lines.append(f"  transfer these public packages first: {listed}")
        show(value, as_json, "\n".join(lines))
        return
    _require_reason(reason)
    if not consent.confirm(
        f"the organization {name} with its packages, keys and policies", as_json
    ):
        return
    path = f"/orgs/{quote_segment(name)}/remove"
    value = options.request("POST", path, body={"reason": reason}, timeout_s=TIMEOUT_S)
    show_org_deletion(value, as_json, name)


def show_org_deletion(value: dict[str, Any], as_json: bool, name: str) -> None:
    """Print the result of `org delete`."""
    show(value, as_json, f"Removed organization {name}; the name stays reserved")


COMMANDS: tuple[click.Command, ...] = ()
