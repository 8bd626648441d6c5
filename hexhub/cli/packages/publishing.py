"""Commands for publishing requirements: release approvals and secret scanning."""

from __future__ import annotations

from typing import Any

import click

from hexhub.cli.accounts.org import org
from hexhub.cli.common.exit_codes import ExitCode
from hexhub.cli.framework.groups import example
from hexhub.cli.framework.node import Failed, Options, as_json, format_table, quote_segment, show
from hexhub.cli.packages.package import package
from hexhub.cli.remote import job_polling
from hexhub.formats.text.times import format_time

DEFAULT = "default"


approvals_option = click.option(
    "--approvals",
    type=click.IntRange(0, 2),
    help="The number of approvals that a release requires.",
)
mapping_option = click.option(
    "--require-ci-mapping/--no-require-ci-mapping",
    "mapping",
    default=None,
    help="Block approval until the user who started the CI run is identified.",
)
ignore_option = click.option(
    "--secret-scan-ignore",
    "ignore",
    metavar="GLOB",
    multiple=True,
    help="Exempt files from the secret scan. Repeatable; replaces the list. '' clears it.",
)


@org.command("publishing")
@example("acme --approvals 1 --secret-scan block")
@click.argument("organization")
@click.option(
    "--secret-scan",
    type=click.Choice(["warn", "block", "off", DEFAULT]),
    help="Action for releases that contain secrets. `default` uses SECRET_SCAN.",
)
@click.option(
    "--immutable-releases/--no-immutable-releases",
    "immutable",
    default=None,
    help="Allow replacing and reverting only for an hour, or a day for a new package.",
)
@approvals_option
@mapping_option
@ignore_option
@as_json
@click.pass_obj
def organization_publishing(
    options: Options,
    organization: str,
    secret_scan: str | None,
    immutable: bool | None,
    approvals: int | None,
    mapping: bool | None,
    ignore: tuple[str, ...],
    as_json: bool,
) -> None:
    """Show or change an organization's publishing rules."""
    given: dict[str, object] = {} if immutable is None else {"immutable_releases": immutable}
    if secret_scan is not None:
        given["secret_scan"] = None if secret_scan == DEFAULT else secret_scan
    if approvals is not None:
        given["approvals"] = approvals
    _rules(
        options,
        f"/orgs/{quote_segment(organization)}/publishing",
        given | _exemptions(ignore) | _mapping(mapping),
        as_json,
    )


@package.command("publishing")
@example("acme/core --secret-scan-ignore 'test/fixtures/*'")
@click.argument("name", metavar="REPOSITORY/NAME")
@approvals_option
@mapping_option
@ignore_option
@as_json
@click.pass_obj
def package_publishing(
    options: Options,
    name: str,
    approvals: int | None,
    mapping: bool | None,
    ignore: tuple[str, ...],
    as_json: bool,
) -> None:
    """Show or change a package's approval and secret scan settings.

    They apply in addition to the organization's settings.
    """
    given: dict[str, object] = {} if approvals is None else {"approvals": approvals}
    repository, package_name = _split(name)
    path = f"/repos/{quote_segment(repository)}/packages/{quote_segment(package_name)}/publishing"
    _rules(options, path, given | _exemptions(ignore) | _mapping(mapping), as_json)


def _exemptions(ignore: tuple[str, ...]) -> dict[str, object]:
    return {"secret_scan_ignore": list(filter(None, ignore))} if ignore else {}


def _mapping(required: bool | None) -> dict[str, object]:
    return {} if required is None else {"require_ci_mapping": required}


def _setting(value: object) -> str:
    if isinstance(value, bool):
        return "yes" if value else "no"
    if isinstance(value, list):
        return " ".join(value) or "none"
    return DEFAULT if value is None else str(value)


def _rules(options: Options, path: str, given: dict[str, object], as_json: bool) -> None:
    value = options.request("PATCH", path, body=given) if given else options.request("GET", path)
    rows = [
        (name.replace("_", " "), _setting(setting))
        for name, setting in value.items()
        if name not in ("lowering", "warnings")
    ]
    show(value, as_json, format_table(rows, ("RULE", "VALUE")))


def _split(name: str) -> tuple[str, str]:
    repository, slash, package_name = name.partition("/")
    if not slash:
        raise Failed("include the repository: hexpm/NAME or ORGANIZATION/NAME", ExitCode.USAGE)
    return repository, package_name


@package.command("staged")
@click.argument("repository", required=False)
@as_json
@click.pass_obj
def staged(options: Options, repository: str | None, as_json: bool) -> None:
    """List releases awaiting approval."""
    value = options.request(
        "GET", "/staged", query={"repository": repository} if repository else {}
    )
    rows = [
        (
            f"{row['repository']}/{row['package']}",
            row["version"] + (" (docs only)" if row.get("docs_only") else ""),
            row["publisher"] or "",
            f"{len(row['approvals'])} of {row['needed']}",
            format_time(row["staged_at"]),
        )
        for row in value
    ]
    titles = ("PACKAGE", "VERSION", "PUBLISHED BY", "APPROVALS", "SINCE")
    show(
        value, as_json, format_table(rows, titles) if rows else "no releases are awaiting approval"
    )


@package.command("approve")
@example("acme/core 1.2.0")
@click.argument("name", metavar="REPOSITORY/NAME")
@click.argument("version")
@click.option("--checksum", help="Refuse if the tarball no longer has this reviewed checksum.")
@as_json
@click.pass_obj
def approve(options: Options, name: str, version: str, checksum: str | None, as_json: bool) -> None:
    """Publish a staged release, bypassing any remaining approvals."""
    body = None if checksum is None else {"checksum": checksum}
    value = options.request("POST", _decision(name, version, "approve"), body=body)
    show(value, as_json, f"Published {name} {version}")


@package.command("reject")
@example("acme/core 1.2.0 --reason 'Missing changelog'")
@click.argument("name", metavar="REPOSITORY/NAME")
@click.argument("version")
@click.option("--reason", required=True, help="The reason, for the publisher.")
@as_json
@click.pass_obj
def reject(options: Options, name: str, version: str, reason: str, as_json: bool) -> None:
    """Reject a staged release. Its version can be reused."""
    value = options.request("POST", _decision(name, version, "reject"), body={"reason": reason})
    show(value, as_json, f"Rejected {name} {version}")


def _decision(name: str, version: str, act: str) -> str:
    repository, package_name = _split(name)
    return f"/staged/{quote_segment(repository)}/{quote_segment(package_name)}/{quote_segment(version)}/{act}"


@package.command("scan")
@example("acme/core")
@example("--all --detach")
@click.argument("name", metavar="REPOSITORY/NAME", required=False)
@click.option("--all", "every", is_flag=True, help="Scan all repositories.")
@click.option("--detach", is_flag=True, help="Run the scan in the background.")
@as_json
@click.pass_obj
def scan(options: Options, name: str | None, every: bool, detach: bool, as_json: bool) -> None:
    """Scan existing releases for secrets.

    New releases are scanned on publish. Use this command for older releases or after an upgrade.
    """
    if every == bool(name):
        raise click.UsageError("specify either a package or --all")
    body = {}
    if name:
        repository, package_name = _split(name)
        body = {"repository": repository, "package": package_name}
    job = options.request("POST", "/secrets/scan", body=body)["job"]
    if detach:
        show({"job": job}, as_json, f"Started the scan in the background: /admin/jobs/{job}")
        return
    follow_scan(options, job, as_json)


def follow_scan(options: Options, job: str, as_json: bool) -> None:
    """Wait for a scan job and print its findings. Raises Failed if it is incomplete."""
    # Unlike other jobs, a lost scan has exited with 1 since the command was released.
    value = job_polling.wait(options.transport, job, "releases", lost_code=ExitCode.FAILURE)
    if value["state"] != "done":
        raise Failed(f"{value['state']}: {value['result']}")
    found = options.request("GET", "/secrets")
    if "/" in (name := value["subject"]):
        found = [row for row in found if f"{row['repository']}/{row['package']}" == name]
    show(found, as_json, f"{value['result']}\n{_format_findings(found)}".strip())
    if value["failed"]:
        raise Failed(
            f"the scan is incomplete for {value['failed']} of the releases", ExitCode.PARTIAL
        )


def _format_findings(found: list[dict[str, Any]]) -> str:
    rows = [
        (
            f"{row['repository']}/{row['package']}",
            row["version"],
            f"{each['file']}:{each['line']}" if each["line"] else each["file"],
            f"{each['kind']} ({each['key']})" if each.get("key") else each["kind"],
        )
        for row in found
        for each in row["findings"]
        or [{"file": "", "line": None, "kind": f"not scanned: {row['reason']}"}]
    ]
    return format_table(rows, ("PACKAGE", "VERSION", "LOCATION", "TYPE")) if rows else ""


COMMANDS: tuple[click.Command, ...] = ()
