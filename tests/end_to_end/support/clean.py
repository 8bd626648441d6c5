"""An isolated checkout, project and home directory for the README's commands."""

from __future__ import annotations

import base64
import hashlib
import io
import os
import re
import shutil
import sys
import zipfile
from collections.abc import Mapping
from pathlib import Path

from cryptography.hazmat.primitives.asymmetric import rsa
from cryptography.hazmat.primitives.asymmetric.padding import PKCS1v15
from cryptography.hazmat.primitives.hashes import SHA512

from hexhub.formats.crypto import signing_key
from tests.end_to_end.support.blocking_proxy import default_proxy
from tests.end_to_end.support.mix import mix_home
from tests.programs import FRUGAL_ERLANG
from tests.support.node import ROOT, Output, run
from tests.support.own_network import with_hosts
from tests.support.source_copy import copy_source


def blocks(text: str, after: str) -> list[tuple[str, str]]:
    """The fenced blocks of a page, language and text, from a heading to the next."""
    part = text.partition(f"{after}\n")[2]
    assert part, f"{after} is not in the page"
    part = re.split(r"^#{2,} ", part, maxsplit=1, flags=re.MULTILINE)[0]
    return re.findall(r"^```(\w+)\n(.*?)^```", part, re.MULTILINE | re.DOTALL)


class Checkout:
    """A copy of the parts of this checkout that run a hub, with this Python for its `.venv`."""

    def __init__(self, root: Path) -> None:
        self.root = root
        copy_source(root, "hexhub", "cluster", "scripts")
        binaries = root / ".venv" / "bin"
        binaries.mkdir(parents=True)
        for name, arguments in (("python", '"$@"'), ("hexhub", '-m hexhub "$@"')):
            file = binaries / name
            file.write_text(f"#!/bin/sh\nPYTHONPATH={root} exec {sys.executable} {arguments}\n")
            file.chmod(0o755)
        mark_installed(root, ".installed-dev")


def mark_installed(root: Path, stamp: str) -> None:
    """Copy the dependency files, and write the stamp with which scripts/lib.sh skips installing."""
    copies = [
        Path(shutil.copy(ROOT / name, root)) for name in ("pyproject.toml", "constraints.txt")
    ]
    content = "".join(each.read_text() for each in copies)
    (root / ".venv" / stamp).write_text(f"{root.resolve()}\n{content}")


class Machine:
    """A home and a working directory. Commands see only the variables that are set here."""

    hosts: Path | None = None
    """What is /etc/hosts for its commands, which then run in a network without an outside."""

    def __init__(self, home: Path, directory: Path, variables: Mapping[str, str]) -> None:
        home.mkdir(parents=True, exist_ok=True)
        self.home = home
        self.directory = directory
        self.environment = {
            "PATH": os.environ["PATH"],
            "HOME": str(home),
            "LANG": "C.UTF-8",
            "TERM": "dumb",
            **FRUGAL_ERLANG,
            **variables,
        }

    def try_run(self, script: str) -> Output:
        plain = ["bash", "-euo", "pipefail", "-c", script]
        proxy = default_proxy().environment if self.hosts is None else {}
        return run(
            plain if self.hosts is None else with_hosts(self.hosts, script),
            cwd=self.directory,
            environment=proxy | self.environment,
        )

    def run(self, script: str) -> str:
        """Run shell commands, each of which must succeed."""
        output = self.try_run(script)
        assert output.code == 0, f"{script}\n{output.code}\n{output.text}"
        return output.text

    def verifies_build_lists(self) -> bool:
        """Whether this mix checks the signature of a build list. Elixir 1.19 does not."""
        return "mix local.public_keys" in self.run("cd && mix help --search local")

    def trusts(self, builds_key: bytes, upstream_key: str) -> None:
        """Trust the test's keys for builds and for the upstream registry."""
        for name, pem in (("builds.pem", builds_key), ("upstream.pem", upstream_key.encode())):
            (self.home / name).write_bytes(pem)
        if self.verifies_build_lists():
            self.run('mix local.public_keys --force "$HOME/builds.pem"')
        # Copy this machine's Hex into the home, which starts without one.
        installed = f"MIX_HOME={mix_home()}"
        self.run(f'{installed} mix hex.repo set hexpm --public-key "$HOME/upstream.pem"')


class Builds:
    """This machine's Hex and rebar3 in the layout of `installs/`, signed with a test key."""

    def __init__(self, elixir: str = "1.14.0", hex_home: Path | None = None) -> None:
        home = hex_home or Path(mix_home())
        self._key = rsa.generate_private_key(65537, 2048)
        self.public_key = signing_key.public_key_pem(self._key)
        rebar3 = shutil.which("rebar3")
        assert rebar3 is not None
        script = Path(rebar3).read_bytes()
        # Newer Elixir versions read unsigned lists that also name the oldest OTP release.
        builds = (
            ("hex-1.x.csv", "", "hex-9.9.9.ez", _hex_archive("hex-9.9.9", home)),
            ("rebar3-1.x.csv", "", "rebar3-9.9.9", script),
            ("hex.csv", ",25", "hex-9.9.9-otp-25.ez", _hex_archive("hex-9.9.9-otp-25", home)),
            ("rebar.csv", ",25", "rebar3-9.9.9-otp-25", script),
        )
        self.files: dict[str, bytes] = {}
        for listing, otp, name, body in builds:
            rows = f"9.9.9,{hashlib.sha512(body).hexdigest()},{elixir}{otp}\n".encode()
            self.files[f"/installs/{elixir}/{name}"] = body
            self.files[f"/installs/{listing}"] = rows
            if not otp:
                signature = base64.encodebytes(self._key.sign(rows, PKCS1v15(), SHA512()))
                self.files[f"/installs/{listing}.signed"] = signature


def _hex_archive(name: str, home: Path) -> bytes:
    """The installed Hex as an archive of this name."""
    (ebin,) = (home / "archives").glob("hex*/hex*/ebin")
    buffer = io.BytesIO()
    with zipfile.ZipFile(buffer, "w") as archive:
        for file in sorted(ebin.iterdir()):
            archive.write(file, f"{name}/ebin/{file.name}")
    return buffer.getvalue()
