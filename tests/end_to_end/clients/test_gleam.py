"""Gleam against a node that stands in for hex.pm, in a private network.

Gleam has hex.pm's public key built in, and rejects the node's registry. A copy of the program,
patched with the node's key of the same length, fetches from it.
"""

from __future__ import annotations

import http.client
import os
import shutil
import ssl
from collections.abc import Iterator
from contextlib import closing, suppress
from pathlib import Path

import pytest

from tests import programs
from tests.end_to_end.support.clean import Machine
from tests.end_to_end.support.gleam import BEGIN, HOSTS, copy_with_key
from tests.hexhub.http import certificates
from tests.support.node import RunningNode
from tests.support.own_network import own_network

pytestmark = pytest.mark.subject("clients")


class NodeWithTls(RunningNode):
    """A node on the port of HTTPS."""

    def _is_live(self) -> bool:
        """Both sockets exist before the node serves them, so only a response proves this."""
        context = ssl.create_default_context(cafile=self.environment["TLS_CERT"])
        context.check_hostname = False
        connection = http.client.HTTPSConnection("127.0.0.1", timeout=60, context=context)
        with closing(connection), suppress(OSError, http.client.HTTPException):
            connection.request("GET", "/public_key")
            return connection.getresponse().read().startswith(BEGIN)
        return False


@pytest.fixture
def machine(tmp_path: Path) -> Iterator[Machine]:
    """A developer's machine with a key of the node, and `gleam` as a copy that trusts the node."""
    programs.require("gleam")
    programs.require("escript")
    certificate, key = certificates.write(tmp_path, HOSTS[0], "hub", HOSTS[1])
    (tmp_path / "hosts").write_text(f"127.0.0.1 localhost {' '.join(HOSTS)}\n")
    settings = {
        "PORT": "443",
        "TLS_CERT": str(certificate),
        "TLS_KEY": str(key),
        "HEXHUB_URL": "https://hex.pm",
    }
    with own_network():
        node = NodeWithTls(tmp_path, settings)
        try:
            node.create_user("mara")
            copy_with_key(node.command("public-key").encode(), tmp_path / "bin" / "gleam")
            variables = {
                "PATH": f"{tmp_path / 'bin'}:{os.environ['PATH']}",
                "GLEAM_CACERTS_PATH": str(certificate),
                "HEXPM_API_KEY": node.create_key("mara", "api"),
            }
            machine = Machine(tmp_path / "developer", tmp_path, variables)
            machine.hosts = tmp_path / "hosts"
            yield machine
        finally:
            node.stop()
        assert "Traceback" not in node.log_text()


def _project(folder: Path, name: str, code: str) -> None:
    (folder / name / "src").mkdir(parents=True)
    (folder / name / "gleam.toml").write_text(
        f'name = "{name}"\nversion = "1.0.0"\ndescription = "Seeds"\nlicences = ["Apache-2.0"]\n'
    )
    (folder / name / "README.md").write_text("Seeds\n")
    (folder / name / "src" / f"{name}.gleam").write_text(code)


def test_gleam_publishes_fetches_and_retires(machine: Machine, tmp_path: Path) -> None:
    _project(tmp_path, "seed", 'pub fn answer() -> String {\n  "seed"\n}\n')
    _project(tmp_path, "garden", "import seed\n\npub fn main() {\n  seed.answer()\n}\n")

    published = machine.run("cd seed && gleam publish --yes && gleam docs publish")
    added = machine.run("cd garden && gleam add seed && gleam build && cat manifest.toml")
    retired = machine.run("gleam hex retire seed 1.0.0 deprecated 'Use sprout'")

    assert published.count("Publishing documentation") == 2
    assert "https://hex.pm/packages/seed" in published
    assert 'name = "seed", version = "1.0.0", build_tools = ["gleam"]' in added
    assert "Retired seed 1.0.0" in retired
    refused = machine.try_run(
        f"cd garden && rm manifest.toml && {shutil.which('gleam')} deps download"
    )
    assert refused.code != 0
    assert "signature" in refused.text
