"""`hexhub publish`: upload a package tarball and its documentation to a hub."""

from __future__ import annotations

import gzip
import io
import tarfile
from pathlib import Path

import click

from hexhub.cli.common.exit_codes import ExitCode
from hexhub.cli.common.failures import AccessDenied
from hexhub.cli.common.transport import Request, Response
from hexhub.cli.framework.groups import Command, example
from hexhub.cli.framework.node import Failed, Options, as_json, quote_segment, show
from hexhub.cli.framework.targets import URL
from hexhub.errors import Malformed
from hexhub.formats.packages import docs_archive, file_tree, tarball
from hexhub.formats.text.control_characters import for_terminal

TIMEOUT_S = 120.0


@click.command("publish", cls=Command, target=URL)
@example("build/core-1.2.0.tar --hub https://hub.example.com --organization acme")
@click.argument(
    "file", metavar="TARBALL", type=click.Path(exists=True, dir_okay=False, path_type=Path)
)
@click.option(
    "--organization",
    metavar="ORG",
    required=True,
    help="The organization to publish to, or hexpm for the hub's public repository.",
)
@click.option(
    "--docs",
    metavar="DIR",
    type=click.Path(exists=True, file_okay=False, path_type=Path),
    help="Also publish this directory as the release's documentation.",
)
@click.option("--replace", is_flag=True, help="Overwrite the release. This changes its Git commit.")
@as_json
@click.pass_obj
def publish(
    options: Options, file: Path, organization: str, docs: Path | None, replace: bool, as_json: bool
) -> None:
    """Publish a package tarball.

    TARBALL is the output of `gleam export hex-tarball` or `mix hex.build`. Select the hub with
    --hub, and set HEXHUB_API_KEY to a key that can publish the package.
    """
    if not organization.strip():
        raise click.BadParameter("must not be empty", param_hint="--organization")
    if options.hub_client.api_key is None:
        raise AccessDenied(
            "set HEXHUB_API_KEY to a key that can publish the package. "
            "A login only permits administration"
        )
    with file.open("rb") as opened:
        data = opened.read(tarball.TARBALL_SIZE_MAX + 1)
    try:
        package = tarball.read_metadata(data)
    except Malformed as error:
        raise Failed(f"{file} is not a valid package tarball: {error}", ExitCode.INVALID) from None
    archive = _pack_docs(docs) if docs else None
    label = for_terminal(f"{organization}/{package.name} {package.version}")
    repository, name, version = (
        quote_segment(str(each)) for each in (organization, package.name, package.version)
    )
    path = f"/api/repos/{repository}/packages/{name}/releases"

    response, message = _upload(options, f"{path}?replace={str(replace).lower()}", data)
    if response.status in (200, 201):
        release = response.json()
        # The hub retains the tarball of a repeated release, which may be packed differently.
        is_repeat = response.status == 200 and not replace
        field, expected = (
            ("version", package.version)
            if is_repeat
            else ("checksum", package.outer_checksum.hex())
        )
        if (
            not isinstance(release, dict)
            or "checksum" not in release
            or release.get(field) != expected
        ):
            raise Failed(f"{options.hub_url} did not confirm the release. Verify the hub's URL.")
        staged = message.startswith(f'"{package.name} {package.version} is awaiting approval')
        state, url = "staged" if staged else "published", release.get("html_url")
        text = f"Staged {label} for approval: {url}" if staged else f"Published {label}: {url}"
        if is_repeat and not staged:
            state, text = "unchanged", f"{label} is unchanged"
    else:
        raise response.failure()

    if archive is not None:
        try:
            response, _ = _upload(options, f"{path}/{version}/docs", archive)
            if response.status != 201:
                raise response.failure()
        except Failed as error:
            raise Failed(
                f"{label} is {state}, but its documentation was not uploaded ({error}); "
                "run the command again",
                ExitCode.PARTIAL,
            ) from None
        text += "\nUploaded the documentation"
    result = {"repository": organization, "package": package.name, "version": package.version}
    show({**result, "state": state, "html_url": url}, as_json, text)


def _upload(options: Options, path: str, content: bytes) -> tuple[Response, str]:
    """Send a file, and print the hub's warning. Returns the buffered response and the warning."""
    request = Request("POST", path, content=content, timeout_s=TIMEOUT_S)
    with options.hub_client.open(request) as response:
        response.print_warning()
        buffered = Response(response.status, response.headers, iter([response.data]))
    return buffered, response.headers.get("x-hex-message", "")


def _pack_docs(directory: Path) -> bytes:
    """Build and validate a reproducible docs archive. Raises Failed."""
    if not (directory / "index.html").is_file():
        raise Failed(
            f"{directory} has no index.html: pass the generated documentation", ExitCode.INVALID
        )

    def normalize(entry: tarfile.TarInfo) -> tarfile.TarInfo:
        # A link could publish a file from outside the directory.
        if (directory / entry.name).is_symlink():
            raise Malformed(f"{entry.name} is a symbolic link")
        if archive.offset + entry.size > file_tree.tar_size_max():
            raise Malformed("too big (uncompressed)")
        mode = 0o755 if entry.isdir() else 0o644
        entry.mode, entry.mtime = mode, 0
        entry.uid, entry.gid, entry.uname, entry.gname = 0, 0, "", ""
        return entry

    buffer = io.BytesIO()
    try:
        with (
            gzip.GzipFile(fileobj=buffer, mode="wb", mtime=0) as compressed,
            tarfile.open(fileobj=compressed, mode="w", dereference=True) as archive,
        ):
            for path in sorted(directory.iterdir()):
                archive.add(path, path.name, filter=normalize)
        docs_archive.check(buffer.getvalue())
    except (Malformed, OSError) as error:
        raise Failed(
            f"cannot publish {directory} as documentation: {error}", ExitCode.INVALID
        ) from None
    return buffer.getvalue()


COMMANDS = (publish,)
