"""The demo's upstream: signed static files, as on hex.pm. A complete mirror cannot follow a hub."""

from __future__ import annotations

import threading
from collections.abc import Mapping, Sequence
from contextlib import ExitStack
from datetime import timedelta
from functools import partial
from http.server import SimpleHTTPRequestHandler
from pathlib import Path
from socketserver import ThreadingTCPServer
from typing import Any

from hexhub.clock import SYSTEM_CLOCK
from hexhub.formats.crypto import signing_key
from hexhub.formats.packages import tarball
from hexhub.formats.repository import registry, resource_path
from scripts import signing_chain
from scripts.sample_packages import Sample
from scripts.temporary_hub import POLL_S

RELEASE_AGE = timedelta(days=30)


class _Handler(SimpleHTTPRequestHandler):
    def __init__(self, headers: Mapping[str, str], *arguments: Any, directory: str) -> None:
        self._freshness_headers = headers
        super().__init__(*arguments, directory=directory)

    def end_headers(self) -> None:
        if header := self._freshness_headers.get(self.path[1:]):
            self.send_header(signing_chain.HEADER, header)
        super().end_headers()

    def log_message(self, *_: object) -> None:
        """The demo prints only its steps."""


class _Server(ThreadingTCPServer):
    allow_reuse_address = daemon_threads = True
    request_queue_size = 64

    def handle_error(self, *_: object) -> None:
        """A killed node resets its connections."""


class Upstream:
    """A restartable repository. Closing `cleanup` stops it."""

    def __init__(self, root: Path, cleanup: ExitStack, port: int) -> None:
        self._folder, self._port = root / "upstream", port
        self._running = cleanup.enter_context(ExitStack())
        self.url, self.key_file = f"http://127.0.0.1:{port}", self._folder / "public_key"
        self.root_settings = signing_chain.root_settings(root)
        self._headers: dict[str, str] = {}

    def build(self, samples: Sequence[Sample]) -> None:
        """Write the files of these packages, which must have no dependencies."""
        validity_s = 59 * signing_chain.DAY_S  # nothing renews them while the demo runs
        chain = signing_chain.SigningChain(header_s=validity_s, list_s=validity_s)
        at = SYSTEM_CLOCK.now() - RELEASE_AGE
        samples = sorted(samples, key=lambda each: each.name)
        names = (registry.NamesEntry(each.name, at) for each in samples)
        versions = (registry.VersionsEntry(each.name, (each.version,)) for each in samples)
        files = {path: chain.key_list(path) or b"" for path in resource_path.KEY_LISTS}
        files["public_key"] = signing_key.public_key_pem(signing_key.generate())
        payloads = {
            "names": registry.encode_names("hexpm", names),
            "versions": registry.encode_versions("hexpm", versions),
        }
        for each in samples:
            read = tarball.read_metadata(each.tarball)
            release = registry.RegistryRelease(
                each.version, read.inner_checksum, read.outer_checksum, published_at=at
            )
            package = registry.RegistryPackage(each.name, "hexpm", (release,))
            payloads[f"packages/{each.name}"] = registry.encode_package(package)
            files[f"tarballs/{each.name}-{each.version}.tar"] = each.tarball
        for path, payload in payloads.items():
            files[path], self._headers[path] = chain.seal(path, payload), chain.header(payload)
        for path, content in files.items():
            (self._folder / path).parent.mkdir(parents=True, exist_ok=True)
            (self._folder / path).write_bytes(content)

    def start(self) -> None:
        """Serve the files on a thread."""
        handler = partial(_Handler, self._headers, directory=str(self._folder))
        server = self._running.enter_context(_Server(("127.0.0.1", self._port), handler))
        threading.Thread(target=server.serve_forever, args=(POLL_S,), daemon=True).start()
        self._running.callback(server.shutdown)

    def stop(self) -> None:
        """Close the port. No connection outlasts its response."""
        self._running.close()
