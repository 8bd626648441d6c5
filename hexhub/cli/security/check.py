"""`hexhub check`: check a lock file against a hub."""

from __future__ import annotations

import asyncio
import sys
from pathlib import Path

import click
import msgspec
from aiohttp import ClientConnectorCertificateError, ClientError
from click.core import ParameterSource

from hexhub.cli.common.exit_codes import ExitCode
from hexhub.cli.common.http_client import certificate_failure, create_client, fetch
from hexhub.cli.framework.groups import Command, example
from hexhub.cli.framework.node import Failed, Options, as_json
from hexhub.cli.framework.package_access import PackageAccess, select_access
from hexhub.cli.framework.targets import URL
from hexhub.domain.projects.lock_findings import LEVELS
from hexhub.formats.decoding import DECODE_ERRORS
from hexhub.formats.dependencies import lockfile
from hexhub.formats.text.control_characters import for_terminal, json_for_terminal
from hexhub.runtime.outbound.http_client import NotAllowed, TooLarge

RESPONSE_SIZE_MAX = 32 * 1024 * 1024
REQUEST_TIMEOUT_S = 60.0
ADVICE = {
    403: "set HEX_API_KEY to a key that can read the private packages, or use --third-party",
    503: "the report names the cause. For an unavailable or disabled upstream, use --allow-incomplete",
}
REPORT_ONLY = "none"


@click.command("check", cls=Command, target=URL)
@example("mix.lock --hub https://hub.example.com")
@click.argument("lock", type=click.Path(exists=True, dir_okay=False))
@click.option("--hub", metavar="URL", help="The hub's URL.  [env: HEX_API_URL, HEXHUB_HUB]")
@click.option(
    "--fail",
    type=click.Choice((*LEVELS, REPORT_ONLY)),
    default="high",
    show_default=True,
    help="Exit with 5 for a finding at or above this severity, and with 6 for an incomplete check. "
    "`none` only reports.",
)
@click.option(
    "--allow-incomplete",
    is_flag=True,
    help="Pass even if packages are unchecked because the upstream is unavailable or disabled.",
)
@click.option(
    "--third-party",
    metavar="REPOSITORY",
    multiple=True,
    help="A repository outside this hub; repeatable. All others must be readable with the key.",
)
@click.option(
    "--project",
    metavar="ORG[/PROJECT]",
    help="Apply the advisories accepted for this project or organization.",
)
@click.option(
    "--format",
    "format",
    type=click.Choice(("text", "json", "sarif")),
    default="text",
    show_default=True,
    help="Output format.",
)
@as_json
@click.pass_obj
def check(
    options: Options,
    lock: str,
    hub: str | None,
    fail: str,
    allow_incomplete: bool,
    third_party: tuple[str, ...],
    project: str | None,
    format: str,
    as_json: bool,
) -> None:
    """Check a lock file for vulnerable releases.

    LOCK is a mix.lock, rebar.lock or manifest.toml. Reports advisories, retirements, removals,
    checksum mismatches and rule violations, each with the lowest fixed version. The hub does not
    store the file. Set HEX_API_KEY to a key with api:read.
    """
    access = select_access(options, hub, hex_url=True)
    format = "json" if as_json else format
    url = access.url
    with Path(lock).open("rb") as file:
        data = file.read(2 * lockfile.SIZE_MAX + 1)  # the hub refuses a file of that size
    query = {"format": format, "file": _source_path(Path(lock))}
    query |= {"fail": fail} if fail != REPORT_ONLY else {}
    query |= {"project": project} if project else {}
    query |= {"allow_incomplete": "true"} if allow_incomplete else {}
    query |= {"third_party": ",".join(third_party)} if third_party else {}
    try:
        status, outcome, body = asyncio.run(_request(access, data, query))
    except ClientConnectorCertificateError as error:
        raise certificate_failure(url, error.certificate_error) from None
    except (ClientError, OSError, ValueError, NotAllowed, TooLarge) as error:
        raise Failed(
            f"cannot reach {url}: {str(error) or type(error).__name__}", ExitCode.UNAVAILABLE
        ) from None
    text = body.decode("utf-8", "replace")
    incomplete = status in ADVICE and outcome == "incomplete"
    if not (status == 200 or (status == 422 and outcome == "failed") or incomplete):
        code = ExitCode.UNAVAILABLE if status in (429, 502, 503, 504) else ExitCode.FAILURE
        raise Failed(f"{lock}: {_message(body) or f'{url} returned {status}'}", code)
    if status == 200 and outcome is None:  # such as a proxy's sign-in page
        raise Failed(
            f"{url} did not return a check report. Verify the hub's URL.", ExitCode.UNAVAILABLE
        )
    terminal = sys.stdout.isatty()
    if terminal:
        text = for_terminal(text, lines=True) if format == "text" else json_for_terminal(text)
    click.echo(text.rstrip("\n"))
    if status == 422:
        source = click.get_current_context().get_parameter_source("fail")
        if source is ParameterSource.DEFAULT:
            raise Failed(
                f"a finding is {fail} or worse. To only report, use --fail none", ExitCode.INVALID
            )
        raise SystemExit(ExitCode.INVALID)
    if incomplete:
        raise Failed(f"the check is incomplete: {ADVICE[status]}", ExitCode.UNAVAILABLE)


def _source_path(lock: Path) -> str:
    """The path that code scanning expects: from the Git root, else from the current directory."""
    path = lock.parent.resolve() / lock.name
    root = next((each for each in path.parents if (each / ".git").exists()), Path.cwd())
    return (path.relative_to(root) if path.is_relative_to(root) else lock).as_posix()


def _message(body: bytes) -> str:
    """Extract the message from an error response."""
    try:
        value = msgspec.json.decode(body)
    except DECODE_ERRORS:
        return ""
    return str(value.get("message", "")) if isinstance(value, dict) else ""


async def _request(
    access: PackageAccess, data: bytes, query: dict[str, str]
) -> tuple[int, str | None, bytes]:
    client = create_client("check", time_s=REQUEST_TIMEOUT_S, ca_file=access.ca_file)
    secret = access.key
    headers = {"Content-Type": "application/octet-stream"}
    headers |= {"Authorization": secret} if secret else {}
    options = {"params": query, "data": data, "headers": headers}
    try:
        status, received, body = await fetch(
            client, "POST", access.url, "/api/check", RESPONSE_SIZE_MAX, **options
        )
        return status, received.get("X-Check-Outcome"), body
    finally:
        await client.close()


COMMANDS = (check,)
