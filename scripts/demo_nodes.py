"""The demo's nodes, and a client that verifies their responses as Hex does."""

from __future__ import annotations

import hashlib
import json
import shutil
import subprocess
from contextlib import ExitStack
from dataclasses import replace
from pathlib import Path

import hexhub
from hexhub.errors import HubError
from hexhub.formats.crypto import signing_key
from hexhub.formats.repository import envelope, registry
from scripts import temporary_hub
from scripts.sample_packages import Sample
from scripts.temporary_hub import StepFailed, TemporaryHub


def copy_program(root: Path) -> None:
    """Nodes that run from the checkout register in its data/, where its commands would find them."""
    shutil.copytree(Path(hexhub.__file__).parent, root / "hexhub")


class Node:
    """A restartable node. Closing `cleanup` kills it."""

    def __init__(self, name: str, root: Path, cleanup: ExitStack, ports: tuple[int, int]) -> None:
        self.name, self._folder, self._cleanup = name, root / name, cleanup
        self._folder.mkdir()
        (self._folder / "hexhub.toml").touch()
        self.address = f"{name}@127.0.0.1:{ports[1]}"
        self.settings = temporary_hub.isolated_settings(self._folder, *ports)
        self.settings |= {"HEXHUB_NODE_NAME": name, "PYTHONPATH": str(root)}
        self.hub = TemporaryHub(ports[0], self._folder / "hexhub.log", self.settings)
        self._process: subprocess.Popen[bytes] | None = None

    def start(self) -> None:
        """Start the process without waiting."""
        command = [*temporary_hub.HEXHUB, "serve"]
        self._process = self._cleanup.enter_context(
            temporary_hub.start_process(command, self.settings, self.hub.log, self._folder)
        )

    def wait_until_ready(self) -> None:
        """Wait until the node accepts writes. Raises StepFailed."""
        assert self._process is not None
        self.hub.wait_until_ready(self._process)

    def kill(self) -> None:
        """End the process without a shutdown. Raises StepFailed."""
        assert self._process is not None
        temporary_hub.kill_group(self._process)
        if self.hub.download("/health/live") is not None:
            raise StepFailed(f"{self.name} still responds")

    def leader(self) -> str | None:
        """Return the leader's name, if this node has a quorum."""
        status = self.hub.download("/api/cluster/status")
        return json.loads(status)["leader"] if status else None

    def publish(self, sample: Sample, key: str) -> None:
        """Publish a package and its documentation. Raises StepFailed."""
        docs, tarball = self._folder / sample.name, self._folder / f"{sample.name}.tar"
        docs.mkdir()
        (docs / "index.html").write_text(sample.page, "utf-8")
        tarball.write_bytes(sample.tarball)
        replace(self.hub, environment=self.settings | {"HEXHUB_API_KEY": key}).command(
            *("publish", str(tarball), "--docs", str(docs)),
            *("--hub", self.hub.url, "--organization", sample.repository),
        )
        self.download(f"{_base(sample)}/docs/{sample.name}-{sample.version}.tar.gz", key)

    def fetch(self, sample: Sample, key: str, public_key: bytes) -> None:
        """Check a release's signed entry and tarball, and its privacy. Raises StepFailed."""
        entry = self.download(f"{_base(sample)}/packages/{sample.name}", key)
        path = f"{_base(sample)}/tarballs/{sample.name}-{sample.version}.tar"
        tarball = self.download(path, key)
        try:
            signer = signing_key.load_public_key(public_key)
            package = registry.decode_package(envelope.unseal(entry, signer, size_max=1 << 20))
        except HubError as error:
            raise StepFailed(f"{self.name} returned an invalid registry entry: {error}") from None
        signed = {each.version: each.outer_checksum for each in package.releases}
        is_signed = signed.get(sample.version) == hashlib.sha256(tarball).digest()
        if tarball != sample.tarball or not is_signed:
            raise StepFailed(f"{self.name} returned a wrong tarball or checksum for {path}")
        if sample.repository != "hexpm" and self.hub.download(path) is not None:
            raise StepFailed(f"{self.name} served {path} without an API key")

    def download(self, path: str, key: str | None = None) -> bytes:
        """Return a file. Raises StepFailed."""
        if (body := self.hub.download(path, key)) is None:
            raise StepFailed(f"{self.name} did not serve {path}")
        return body


def _base(sample: Sample) -> str:
    return "/repo" if sample.repository == "hexpm" else f"/repo/repos/{sample.repository}"
