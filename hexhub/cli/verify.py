"""`hexhub verify`: check a tarball against the signed registry and its build provenance."""

from __future__ import annotations

import asyncio
import os
from pathlib import Path

import click
from aiohttp import ClientError
from cryptography.hazmat.primitives.asymmetric.rsa import RSAPublicKey

from hexhub import __version__
from hexhub.cli.node import Failed, as_json, quote_segment, show
from hexhub.errors import Malformed
from hexhub.formats import attestation, envelope, registry, signing_key, tarball
from hexhub.outbound import Client, NotAllowed, TooLarge
from hexhub.schema import PUBLIC

FILE_MAX = 64 * 1024 * 1024
RESOURCE_MAX = 32 * 1024 * 1024
REQUEST_TIMEOUT_S = 30.0


@click.command("verify")
@click.argument("file", metavar="TARBALL", type=click.Path(exists=True, dir_okay=False))
@click.option("--hub", required=True, metavar="URL", help="The hub's URL.")
@click.option("--organization", help="The owning organization.  [default: the public repository]")
@click.option(
    "--fingerprint", help="The expected key fingerprint, from `hexhub public-key --fingerprint`."
)
@as_json
def verify(
    file: str, hub: str, organization: str | None, fingerprint: str | None, as_json: bool
) -> None:
    """Verify a tarball's checksum and build provenance.

    Compares TARBALL with the hub's signed registry. For private packages, set HEX_API_KEY to a key
    with read access. Exit code 1: verification failed.
    """
    data = Path(file).read_bytes() if Path(file).stat().st_size <= FILE_MAX else b""
    try:
        read = tarball.read_metadata(data)
        name, version = str(read.metadata.get("name")), str(read.metadata.get("version"))
        found = asyncio.run(
            _verify_release(data, name, version, hub.rstrip("/"), organization, fingerprint)
        )
    except Malformed as error:
        raise Failed(str(error)) from None
    except (ClientError, OSError, ValueError, NotAllowed, TooLarge) as error:
        raise Failed(f"cannot reach {hub}: {str(error) or type(error).__name__}", 6) from None
    built = found["built_from"] or "unknown (no provenance)"
    lines = (
        f"{name} {version} matches the signed registry of {hub}",
        f"key: {found['fingerprint']}"
        + ("" if fingerprint else " (not verified: use --fingerprint)"),
        f"built from: {built}",
    )
    show(found, as_json, "\n".join(lines))


async def _verify_release(
    data: bytes,
    name: str,
    version: str,
    hub: str,
    organization: str | None,
    fingerprint: str | None,
) -> dict[str, str | None]:
    """Verify the release and return its details. Raises Malformed on any mismatch."""
    client = Client(user_agent=f"HexHub/{__version__} (verify)", time_s=REQUEST_TIMEOUT_S)
    secret = os.environ.get("HEX_API_KEY")
    headers = {"Authorization": secret} if secret else {}
    where = f"/repos/{quote_segment(organization)}" if organization else ""

    async def ask(path: str) -> tuple[int, bytes]:
        return await client.get(f"{hub}{path}", RESOURCE_MAX, headers=headers)

    try:
        status, pem = await ask("/public_key")
        if status != 200:
            raise Malformed(f"cannot fetch the public key of {hub} (HTTP {status})")
        key = signing_key.load_public_key(pem)
        shown = signing_key.fingerprint(key)
        if fingerprint and fingerprint != shown:
            raise Malformed(f"fingerprint mismatch: {hub} has the key {shown}")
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
        built = _built_from(body, key, checksum) if status == 200 else None
        return {"name": name, "version": version, "fingerprint": shown, "built_from": built}
    finally:
        await client.close()


def _built_from(body: bytes, key: RSAPublicKey, checksum: bytes) -> str:
    found = attestation.verify(body, key)
    if not attestation.has_subject(found, checksum):
        raise Malformed("provenance: the statement is for a different file")
    sources = found["predicate"]["buildDefinition"]["resolvedDependencies"][0]
    commit = sources.get("digest", {}).get("gitCommit")
    return f"{sources['uri']}" + (f" at {commit}" if commit else "")


COMMANDS = (verify,)
