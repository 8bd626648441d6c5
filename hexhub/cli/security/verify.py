"""`hexhub verify`: check a tarball against the signed registry and its build provenance."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Any

import click
from aiohttp import ClientError

from hexhub.cli.common import http_client
from hexhub.cli.common.exit_codes import ExitCode
from hexhub.cli.framework import input_files
from hexhub.cli.framework.groups import Command, example
from hexhub.cli.framework.node import Failed, Options, as_json, quote_segment, show
from hexhub.cli.framework.package_access import PackageAccess, select_access
from hexhub.cli.framework.targets import URL
from hexhub.errors import Malformed
from hexhub.formats.crypto import attestation, signing_key
from hexhub.formats.packages import tarball
from hexhub.formats.repository import envelope, registry
from hexhub.runtime.outbound.http_client import NotAllowed, TooLarge
from hexhub.schema import PUBLIC

FILE_MAX = 64 * 1024 * 1024
RESOURCE_MAX = 32 * 1024 * 1024
REQUEST_TIMEOUT_S = 30.0

Fetch = Callable[[str], Awaitable[tuple[int, bytes]]]


@click.command("verify", cls=Command, target=URL)
@example("core-1.2.0.tar --hub https://hub.example.com --organization acme")
@click.argument("file", metavar="TARBALL", type=click.Path(exists=True, dir_okay=False))
@click.option("--hub", metavar="URL", help="The hub's URL.  [env: HEXHUB_HUB]")
@click.option("--organization", help="The owning organization.  [default: the public repository]")
@click.option(
    "--fingerprint", help="The expected key fingerprint, from `hexhub public-key --fingerprint`."
)
@click.option(
    "--attestation",
    "attestation_file",
    type=click.Path(path_type=Path, exists=True, dir_okay=False),
    help="Also verify a saved attestation, which a retired key may have signed.",
)
@as_json
@click.pass_obj
def verify(
    options: Options,
    file: str,
    hub: str | None,
    organization: str | None,
    fingerprint: str | None,
    attestation_file: Path | None,
    as_json: bool,
) -> None:
    """Verify a tarball's checksum and build provenance.

    Compares TARBALL with the hub's signed registry. For private packages, set HEX_API_KEY to a key
    with read access. Exit code 1: verification failed.
    """
    access = select_access(options, hub, hex_url=False)
    hub = access.url
    data = Path(file).read_bytes() if Path(file).stat().st_size <= FILE_MAX else b""
    saved = input_files.read_text(attestation_file).encode() if attestation_file else None
    try:
        read = tarball.read_metadata(data)
        name, version = str(read.metadata.get("name")), str(read.metadata.get("version"))
        found = asyncio.run(
            _verify_release(data, name, version, access, organization, fingerprint, saved)
        )
    except Malformed as error:
        raise Failed(str(error)) from None
    except (ClientError, OSError, ValueError, NotAllowed, TooLarge) as error:
        raise Failed(
            f"cannot reach {hub}: {str(error) or type(error).__name__}", ExitCode.UNAVAILABLE
        ) from None
    built = found["built_from"] or "unknown (no provenance)"
    lines = [
        f"{name} {version} matches the signed registry of {hub}",
        f"key: {found['fingerprint']}"
        + ("" if fingerprint else " (not verified: use --fingerprint)"),
        f"built from: {built}",
    ]
    if signer := found.get("attestation_key"):
        status = "current" if signer == found["fingerprint"] else "retired"
        lines.append(f"saved attestation: signed by the {status} key {signer}")
    show(found, as_json, "\n".join(lines))


async def _verify_release(
    data: bytes,
    name: str,
    version: str,
    access: PackageAccess,
    organization: str | None,
    fingerprint: str | None,
    saved: bytes | None,
) -> dict[str, str | None]:
    """Verify the release and return its details. Raises Malformed on any mismatch."""
    client = http_client.create_client("verify", time_s=REQUEST_TIMEOUT_S, ca_file=access.ca_file)
    hub, secret = access.url, access.key
    headers = {"Authorization": secret} if secret else {}
    where = f"/repos/{quote_segment(organization)}" if organization else ""

    async def ask(path: str) -> tuple[int, bytes]:
        status, _, body = await http_client.fetch(
            client, "GET", hub, path, RESOURCE_MAX, headers=headers
        )
        return status, body

    try:
        status, pem = await ask("/public_key")
        if status != 200:
            raise Malformed(f"cannot fetch the public key of {hub} (HTTP {status})")
        key = signing_key.load_public_key(pem)
        shown = signing_key.fingerprint(key)
        if fingerprint and fingerprint != shown:
            raise Malformed(
                f"fingerprint mismatch: {hub} has the key {shown}. If the key was rotated, "
                "get the new fingerprint from the hub's operator"
            )
        status, body = await ask(f"{where or '/repo'}/packages/{quote_segment(name)}")
        if status != 200:
            raise Malformed(f"cannot fetch {name} from {hub} (HTTP {status})")
        known = registry.decode_package(envelope.unseal(body, key, size_max=RESOURCE_MAX))
        if (known.name, known.repository) != (name, organization or PUBLIC):
            raise Malformed(f"the registry entry is for {known.repository}/{known.name}")
        checksum = attestation.file_checksum(data)
        if not any(
            each.version == version and each.outer_checksum == checksum for each in known.releases
        ):
            raise Malformed(f"the registry has no {name} {version} with this file's checksum")
        path = f"/api{where}/packages/{quote_segment(name)}/releases/{quote_segment(version)}/provenance"
        status, body = await ask(path)
        if status == 429 or status >= 500 or (saved is not None and status != 200):
            raise Malformed(f"cannot fetch the provenance of {name} from {hub} (HTTP {status})")
        found = {"name": name, "version": version, "fingerprint": shown, "built_from": None}
        if status == 200:
            statement = attestation.verify(body, key)
            found["built_from"] = _built_from(statement, checksum)
            if saved is not None:
                found["attestation_key"] = await _verify_saved(ask, saved, statement)
        return found
    finally:
        await client.close()


async def _verify_saved(fetch: Fetch, saved: bytes, current: dict[str, Any]) -> str:
    """Verify a saved attestation and return its key's fingerprint. Raises Malformed.

    A retired key may be compromised, and a signature has no trusted time. The saved statement must
    therefore match `current`, the statement that the current key signed.
    """
    signer = attestation.key_id(saved)
    status, pem = await fetch(f"/public_key?fingerprint={quote_segment(signer)}")
    if status not in (200, 404):
        raise Malformed(f"cannot fetch the key of the saved attestation (HTTP {status})")
    key = signing_key.load_public_key(pem) if status == 200 else None
    if key is None or signing_key.fingerprint(key) != signer:
        raise Malformed("provenance: the saved attestation names a key that this hub never used")
    if not attestation.is_equivalent(attestation.verify(saved, key), current):
        raise Malformed("provenance: the saved attestation differs from the hub's current one")
    return signer


def _built_from(found: dict[str, Any], checksum: bytes) -> str:
    if not attestation.has_subject(found, checksum):
        raise Malformed("provenance: the statement is for a different file")
    sources = found["predicate"]["buildDefinition"]["resolvedDependencies"][0]
    commit = sources.get("digest", {}).get("gitCommit")
    return f"{sources['uri']}" + (f" at {commit}" if commit else "")


COMMANDS = (verify,)
