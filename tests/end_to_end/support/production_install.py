"""Installs a hub as the production page describes."""

from __future__ import annotations

import hashlib
import os
import re
import shutil
import subprocess

import pytest

from tests.end_to_end.support.clean import blocks
from tests.hexhub.packages import package
from tests.programs import require
from tests.support.debian_machine import debian_machine, require_namespaces
from tests.support.node import ROOT
from tests.support.wheel import build_wheel

TARBALL = package("core")
PUBLIC_TARBALL = package("open")
CA = "/var/lib/caddy/.local/share/caddy/pki/authorities/local/root.crt"
# The hub must not try to reach hex.pm. These are the only settings that the pages do not show.
NO_UPSTREAM = """mkdir -p /etc/hexhub
printf 'UPSTREAM_ENABLED=false\\nHEXHUB_README_PICTURES=false\\n' > /etc/hexhub/hexhub.env
chmod 600 /etc/hexhub/hexhub.env
"""


def read_page(name):
    return (ROOT / "docs/operations" / name).read_text("utf-8")


def section(name, heading):
    return [text for language, text in blocks(read_page(name), heading) if language == "sh"]


def whole_page(name):
    return re.findall(r"^```sh\n(.*?)^```", read_page(name), re.M | re.S)


def installation():
    """The blocks that lead from an empty machine to a CI key."""
    accounts = "## Create an administrator, an organization and a CI key"
    return section("production.md", "## Install") + section("production.md", accounts)


@pytest.fixture(scope="module")
def shared(tmp_path_factory):
    """The wheel, the constraints, and the packages that the offline instructions collect."""
    require_namespaces()
    for program in ("caddy", "curl", "dpkg", "systemd-sysusers"):
        require(program)
    if subprocess.run(["dpkg", "-s", "python3-venv"], capture_output=True, check=False).returncode:
        (pytest.fail if os.environ.get("CI") == "true" else pytest.skip)("install python3-venv")
    folder = tmp_path_factory.mktemp("shared")
    shutil.copy(build_wheel(tmp_path_factory), folder)
    shutil.copy(ROOT / "constraints.txt", folder)
    (folder / "core.tar").write_bytes(TARBALL)
    (folder / "public.tar").write_bytes(PUBLIC_TARBALL)
    collect_packages(folder)
    return folder


def collect_packages(folder):
    collect, _ = section("install.md", "## Offline installation")
    environment = os.environ | {"PATH": "/usr/bin:/bin"}  # Debian's Python, and this user's index
    subprocess.run(["bash", "-euc", collect], cwd=folder, env=environment, check=True)


@pytest.fixture(scope="module")
def hub(shared, tmp_path_factory):
    """A machine after the production page, with one private package."""
    with debian_machine(tmp_path_factory.mktemp("layers"), shared) as machine:
        index = "[global]\\nno-index = true\\nfind-links = /run/shared/packages\\n"
        machine.run(f"printf '{index}' > /etc/pip.conf\n{NO_UPSTREAM}")
        others = [block for block in whole_page("production.md") if block not in installation()]
        machine.installed = machine.run("".join(installation()))
        machine.key = machine.installed.stdout.splitlines()[-1]
        machine.reports = [machine.run(block).stdout for block in others]
        machine.run(
            "KEY=$(hexhub key create laptop --user mara)\n"
            'curl -fsS -H "Authorization: $KEY" -H "Content-Type: application/octet-stream" '
            "--data-binary @core.tar localhost:4000/api/repos/acme/publish"
        )
        yield machine


def assert_serves(machine, key, url="localhost:4000"):
    fetch = f"curl -fsS -H 'Authorization: {key}' {url}/repos/acme/tarballs/core-1.0.0.tar"
    assert machine.run(f"{fetch} | sha256sum").stdout[:64] == hashlib.sha256(TARBALL).hexdigest()
