"""The commands in the docs on accounts, organizations and the mirror succeed.

Each section runs in one shell. The other commands in docs/ run in test_recipes, test_quick_start,
test_operations_pages, test_backup, test_cluster_sh and test_doctor.
"""

from __future__ import annotations

import json
import re
import sys
import zipfile
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest

from tests.end_to_end.support.clean import Machine
from tests.end_to_end.support.mirror_settings import mirroring
from tests.hexhub.formats.advisories.osv_records import advisory
from tests.support.node import ROOT, RunningNode
from tests.support.packages import mix_project, tarball

pytestmark = pytest.mark.subject("operations")

PAGES = (
    "configuration-as-code",
    "retention",
    "secret-scanning",
    "accounts",
    "api-keys",
    "organizations",
    "rate-limits",
    "email",
    "mirror",
    "package-rules",
)
NEEDS_A_PROVIDER = ("hexhub user unlink", "hexhub sso scim-token")  # test_leavers has one
UPSTREAM_RELEASES = (
    ("jason", "1.4.0"),
    ("jason", "1.4.5"),
    ("plug", "1.16.0"),
    ("rebar3_hex", "7.0.0"),
)
BLOCK_OR_TABLE = re.compile(
    r"^ *```\w*\n(.*?)^ *```|^\| Command \| Effect \|\n((?:\|[^\n]*\n)+)", re.M | re.S
)
POLICY = {"repositories": [{"repository": "hexpm", "cooldown": "7d"}]}
LOCK = '%{{"jason": {{:hex, :jason, "1.4.5", "{}", [:mix], [], "hexpm", "{}"}}}}\n'


def _blocks() -> Iterator[tuple[str, str]]:
    """The `hexhub` commands of each section, by page and first command."""
    for page in PAGES:
        files = (ROOT / "docs" / folder / f"{page}.md" for folder in (".", "reference"))
        text = "\n## Reference\n".join(file.read_text("utf-8") for file in files if file.exists())
        assert text, page
        for section in re.split(r"^##+ .*", text, flags=re.M):
            blocks = [
                block or "".join(re.findall(r"^\|([^|]+)", table, flags=re.M)).replace("`", "\n")
                for block, table in BLOCK_OR_TABLE.findall(section)
            ]
            lines = [
                line
                for line in map(str.strip, "".join(blocks).splitlines())
                if re.match(r"hexhub |export (HEXHUB_)?UPSTREAM_URL", line)
                and not line.startswith(NEEDS_A_PROVIDER)
            ]
            if lines:
                yield f"{page}: {lines[0].partition('  ')[0]}", "\n".join(lines)


BLOCKS = dict(_blocks())


@dataclass
class Lab:
    """A hub with an upstream, and a machine on which one types."""

    upstream: RunningNode
    hub: RunningNode
    key: str
    machine: Machine


@pytest.fixture(scope="module")
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Lab]:
    folder = tmp_path_factory.mktemp("typed")
    (folder / "upstream").mkdir()
    (folder / "hub").mkdir()
    upstream = RunningNode(folder / "upstream", {})
    hub = None
    try:
        upstream.create_user("author")
        author = upstream.create_key("author", "api")
        for name, version in UPSTREAM_RELEASES:
            upstream.must_publish(tarball(name, version, mix_project(name, version)), author)
        pem = folder / "upstream.pem"
        pem.write_text(upstream.public_key())
        hub = RunningNode(folder / "hub", mirroring(upstream.url, pem))
        hub.create_user("admin")
        key = hub.create_key("admin", "api")
        for version in ("1.0.0", "1.0.1"):
            hub.must_publish(tarball("acorn", version, mix_project("acorn", version)), key)
        yield Lab(upstream, hub, key, _machine(folder, hub, upstream))
    finally:
        if hub is not None:
            hub.stop()
        upstream.stop()


def _machine(folder: Path, hub: RunningNode, upstream: RunningNode) -> Machine:
    """With the files that the lines name."""
    desk = folder / "desk"
    desk.mkdir()
    program = desk / "bin" / "hexhub"
    program.parent.mkdir()
    program.write_text(f'#!/bin/sh\nPYTHONPATH={ROOT} exec {sys.executable} -m hexhub "$@"\n')
    program.chmod(0o755)
    (desk / "policy.json").write_text(json.dumps(POLICY))
    with zipfile.ZipFile(desk / "all.zip", "w") as archive:
        archive.writestr("EEF-1.json", json.dumps(advisory()))
    release = upstream.request("GET", "/api/packages/jason/releases/1.4.5").json()
    sums = (release["checksum"], release["checksum"])
    (desk / "mix.lock").write_text(LOCK.format(*sums))
    path = f"{program.parent}:{hub.environment['PATH']}"
    return Machine(folder / "home", desk, hub.environment | {"PATH": path})


@pytest.mark.parametrize("block", BLOCKS)
def test_a_documented_command_block_succeeds(lab: Lab, block: str) -> None:
    """With people and organizations of its own, since names of deleted ones are never given again."""
    number = list(BLOCKS).index(block)
    text = BLOCKS[block].replace("verify-email NAME", "verify-email mara")
    text = text.replace("name@example.org", "mara@example.org")
    text = re.sub(r"\b(mara|olaf|acme|zenith)\b", rf"\g<1>{number}", text)
    if not re.search(r"user create mara", text):
        lab.hub.create_user(f"mara{number}")
    lab.hub.create_user(f"olaf{number}")
    if "org create" not in text:
        lab.hub.create_organization(f"acme{number}", admin="admin")
        lab.hub.create_organization(f"zenith{number}", admin="admin")
        for name, version in (("core", "2.1.0"), ("acorn", "1.0.0"), ("client", "1.0.0")):
            release = tarball(name, version, mix_project(name, version))
            lab.hub.must_publish(release, lab.key, f"acme{number}")
    if "--hub https://hub.example.com" in text:  # the page states this prerequisite
        create = f"hexhub key create rules --org acme{number} --preset org-admin"
        text = text.replace("https://hub.example.com", lab.hub.url)
        text = f"export HEXHUB_API_KEY=$({create})\n{text}"
    text = text.replace("https://hub.example.com", lab.upstream.url)
    text = text.replace("SHA256:…", lab.upstream.fingerprint())
    text = re.sub(r" \[(--[\w-]+)\]", r" \1", text)  # an option that may be left out
    text = text.replace("CLIENT_ID", "$(hexhub client list | grep Build | cut -d ' ' -f 1)")
    if "--permission admin" in text:  # the page states this prerequisite
        lab.hub.operator("POST", f"/users/mara{number}/admin", admin=True)
    if "key grant ci" in text:  # made in the block before
        lab.hub.command("key", "create", "ci", "--org", f"acme{number}")
    # It ends with 5 where rules refuse something, as those of the lines before may.
    text = re.sub(r"^(hexhub rules test [^#\n]*)", r"\1 || test $? = 5 ", text, flags=re.M)
    assert lab.hub.request("GET", "/tarballs/jason-1.4.0.tar").status in (200, 403)
    lab.machine.run(f"exec < <(yes)\n{text}")


def test_command_blocks_are_found_in_the_docs() -> None:
    assert len(BLOCKS) > 12
