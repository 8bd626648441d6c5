"""SIGKILL during a large apply leaves either the old or the new configuration."""

from __future__ import annotations

import json
import random
import threading
from pathlib import Path

import pytest

from tests.support.node import RunningNode
from tests.support.polling import until

pytestmark = pytest.mark.subject("cluster", "application")

COUNT = 1000
ROUNDS = 12


def set_up(folder: Path, name: str) -> Path:
    """A file that shares nothing with another one but an organization."""
    value = {
        "organizations": {"acme": {"members": {"mara": "admin", f"{name}@example.org": "read"}}},
        "reserved_names": [f"{name}{number:04d}_*" for number in range(COUNT)],
        "rules": [f"deny {name}"],
    }
    path = folder / f"{name}.json"
    path.write_text(json.dumps(value))
    return path


def test_a_kill_leaves_the_old_or_the_new_configuration(tmp_path: Path) -> None:
    random_ = random.Random(7)
    files = [set_up(tmp_path, name) for name in ("spring", "autumn")]
    node = RunningNode(tmp_path, {"HEXHUB_README_PICTURES": "false"})
    try:
        exports = []
        for file in files:
            node.command("apply", "--prune", "-f", str(file))
            exports.append(node.command("export"))
        assert exports[0] != exports[1]
        for round_ in range(ROUNDS):
            typed = ("apply", "--prune", "-f", str(files[round_ % 2]))
            applying = threading.Thread(target=node.try_command, args=typed)
            applying.start()
            applying.join(random_.uniform(0.5, 5))
            node.kill()
            applying.join()
            node.restart()
            # An apply of this size is written in batches, which the node resumes.
            until(lambda: node.command("export") in exports, f"a whole file in round {round_}")
    finally:
        node.stop()
    assert "Traceback" not in node.log_text()
