"""Log file rotation, including external rotation and several writers."""

from __future__ import annotations

import json
import subprocess
import sys
from pathlib import Path

from hexhub.runtime.telemetry.log_file import LogFile

WRITERS = """
import os, sys
from pathlib import Path
from hexhub.runtime.telemetry.log_file import LogFile
file = LogFile(Path(sys.argv[1]), 20_000)
for number in range(300):
    file.write(f"{sys.argv[2]} {number:03}" + "." * 92 + "\\n")
"""


def test_a_full_log_is_rotated_and_one_old_file_is_retained(tmp_path: Path) -> None:
    path = tmp_path / "hexhub.log"
    file = LogFile(path, 100)
    for number in range(100):
        file.write(f"line {number:02}\n")
    file.close()
    assert sorted(each.name for each in tmp_path.iterdir()) == ["hexhub.log", "hexhub.log.1"]
    stored = path.with_name("hexhub.log.1").read_text() + path.read_text()
    first = int(stored[5:7])
    assert stored == "".join(f"line {number:02}\n" for number in range(first, 100))
    assert 12 < 100 - first < 30


def test_a_renamed_or_deleted_log_file_is_recreated(tmp_path: Path) -> None:
    path = tmp_path / "hexhub.log"
    file = LogFile(path, 1 << 20)
    file.write("one\n")
    path.rename(tmp_path / "rotated")
    file.write("two\n")
    assert path.read_text() == "two\n"
    path.unlink()
    file.write("three\nfour \ud800\n")
    file.close()
    assert path.read_text() == "three\nfour ?\n"
    assert (tmp_path / "rotated").read_text() == "one\n"


def test_several_processes_write_to_one_file(tmp_path: Path) -> None:
    path = tmp_path / "hexhub.log"
    writers = [
        subprocess.Popen([sys.executable, "-c", WRITERS, str(path), name]) for name in ("a", "b")
    ]
    assert [each.wait(60) for each in writers] == [0, 0]
    lines = (path.with_name("hexhub.log.1").read_text() + path.read_text()).splitlines()
    assert 200 <= len(lines) < 450  # the last 20 to 40 KB of 60
    assert {len(line) for line in lines} == {97}
    for name in ("a", "b"):
        numbers = [int(line[2:5]) for line in lines if line.startswith(name)]
        assert numbers == list(range(numbers[0], 300)) if numbers else True


def test_standard_output_follows_log_rotation(tmp_path: Path) -> None:
    """As `cluster.sh start --detach` starts a node: its streams are the very file."""
    path = tmp_path / "hexhub.log"
    script = (
        "import sys; from pathlib import Path; from hexhub.runtime.telemetry import logs\n"
        "log = logs.configure('auto', 'info', logs.open_file(Path(sys.argv[1]), 300))\n"
        "for number in range(20): log.info('request', number=number)\n"
        "print('printed', flush=True); raise SystemExit('the end')"
    )
    with path.open("ab") as out:
        subprocess.run(
            [sys.executable, "-c", script, str(path)], stdout=out, stderr=out, check=False
        )
    *lines, printed, end = path.read_text().splitlines()
    assert (printed, end) == ("printed", "the end")
    assert json.loads(lines[-1])["number"] == 19
    assert path.stat().st_size < 400
