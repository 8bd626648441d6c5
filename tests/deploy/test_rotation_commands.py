"""The Kubernetes page's root secret rotation survives a failure of any command, and can be repeated.

The block runs without `set -e`, as when it is pasted into a terminal. Shell functions stand in
for the programs. test_kubernetes_page.py runs the real ones.
"""

from __future__ import annotations

import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path

import pytest

from tests.deploy import manual
from tests.programs import require

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="needs GNU coreutils")

OLD = "0a" * 32 + "\n"
# Each of these files holds a root secret: `data` the one that encrypts the database, `running` the
# nodes' own, and `hub/secret` the one for their next start.
PROGRAMS = r"""
step() {
  [ "$FAILURE" != "before $1" ] || return 1
  "$@" || return 1
  [ "$FAILURE" != "after $1" ]
}
rotate() { new=$(cat); { cmp -s running data || [ "$new" = "$(cat data)" ]; } && echo "$new" > data; }
store() { cat > hub/secret; }
restart() { cp hub/secret running; cmp -s running data || touch outage; }
kubectl() {
  case $1 in
    exec) step rotate ;;
    create) cat "${5##*=}" ;;
    patch) step store ;;
    delete) step restart ;;
  esac
}
"""
FAILURES = [
    f"{when} {step}" for step in ("rotate", "store", "restart") for when in ("before", "after")
]


@dataclass
class Terminal:
    folder: Path
    block: str

    def paste(self, failure=""):
        command = ["bash", "-c", f"FAILURE='{failure}'\n{PROGRAMS}\n{self.block}"]
        done = subprocess.run(command, cwd=self.folder, capture_output=True, check=False)
        assert not (self.folder / "outage").exists(), "the nodes restarted with another secret"
        assert self.read("hub/secret") in (self.read("data"), self.read("running"))
        return done.returncode

    def read(self, name):
        return (self.folder / name).read_text()

    def saved_secrets(self):
        files = list(self.folder.glob("root-secret/*"))
        assert not [file for file in files if file.stat().st_mode & 0o077]
        return {file.read_text() for file in files}


@pytest.fixture
def terminal(tmp_path):
    require("openssl")
    (tmp_path / "hub").mkdir()
    for name in ("data", "running", "hub/secret"):
        (tmp_path / name).write_text(OLD)
    blocks = manual.blocks("operations/secret-rotation.md", "Rotate the root secret on Kubernetes")
    return Terminal(tmp_path, blocks[1])


@pytest.mark.parametrize("failure", FAILURES)
def test_repeating_the_block_completes_a_failed_rotation(terminal, failure):
    for _ in range(2):
        assert terminal.paste(failure) != 0
    assert terminal.paste() == 0
    assert terminal.read("running") == terminal.read("data") != OLD
    assert terminal.saved_secrets() - {OLD} == {terminal.read("data")}


def test_the_next_rotation_uses_another_secret(terminal):
    used = {OLD}
    for _ in range(2):
        assert terminal.paste() == 0
        assert terminal.read("running") not in used
        assert terminal.read("running") in terminal.saved_secrets()
        used.add(terminal.read("running"))
