"""Writes small stores in the format of a checkout: `python -m tests.upgrade.write NAME CHECKOUT`.

Run it once for each release.
"""

from __future__ import annotations

import json
import subprocess
import sys
import tarfile
import tempfile
import threading
from pathlib import Path

from tests.hexhub.packages import docs, package
from tests.support.node import RunningNode

ARCHIVES = Path(__file__).with_name("archives")
SECRET = "0123456789abcdef" * 4
PASSPHRASE = "correct horse battery"
ACKNOWLEDGED = "acknowledged.json"
"""The file in a killed node's archive that lists the packages whose publish was acknowledged."""
WRITERS, WRITES = 4, 24
MOVED_VERSIONS = ("1.0.0", "1.1.0", "1.2.0")
START_MOVE = """
import asyncio, os
from pathlib import Path
from hexhub import config
from hexhub.domain.core import audit, budget
from hexhub.domain.lifecycle import package_moves
from hexhub.node import app

budget.BATCH_SIZE = 1  # one release per batch

async def main():
    async with app.open_hub(config.load(dict(os.environ), checkout=Path.cwd())) as hub:
        arguments = (audit.OPERATOR, "acme", "moving", "zenith", hub.now())
        assert (await hub.store.transact(package_moves.move, *arguments)).job

asyncio.run(main())
"""


def fill(node: RunningNode) -> None:
    """Add rows to most tables."""
    node.create_user("mara")
    node.create_user("nils")
    node.create_organization("acme", "mara")
    key = node.create_key("mara", "api", name="laptop")
    for version in ("1.0.0", "1.1.0"):
        body = package("decimal", version)
        assert node.request("POST", "/api/publish", key=key, body=body).status == 201
    path = "/api/packages/decimal/releases/1.0.0"
    assert node.request("POST", f"{path}/docs", key=key, body=docs()).status == 201
    inner = package("inner")
    assert node.request("POST", "/api/repos/acme/publish", key=key, body=inner).status == 201


def enable_controls(node: RunningNode) -> None:
    """Use the controls of the second release, and leave `reviewed` 1.1.0 waiting for approval."""
    key = node.create_key("mara", "api", name="controls")
    for name in ("reviewed", "trusted"):
        node.must_publish(package(name), key)
    for command in (
        "package publishing hexpm/reviewed --approvals 1",
        f"issuer add ci {node.url} --kind github",
        "publisher add hexpm/trusted --issuer ci --claim repository=acme/trusted",
        "publisher only hexpm/trusted",
        "rules license deny AGPL-*",
        "retention set acme --keep 20 --only prerelease",
        # No test causes this event, so nothing is ever sent.
        f"hook add {node.url}/hook --event release.retire",
    ):
        node.command(*command.split())
    assert node.publish(package("reviewed", "1.1.0"), key).status < 300


def stop_during_move(node: RunningNode) -> None:
    """Stop the node, and commit only the first batch of a move of acme/moving to zenith."""
    node.create_organization("zenith", "mara")
    key = node.create_key("mara", "api", name="move")
    for version in MOVED_VERSIONS:
        node.must_publish(package("moving", version), key, "acme")
    assert node.stop() == 0
    command = [sys.executable, "-c", START_MOVE]
    subprocess.run(command, cwd=node.root, env=node.environment, check=True)


def kill_under_writes(node: RunningNode) -> list[str]:
    """Kill a node while it publishes, and return the acknowledged packages."""
    key = node.create_key("mara", "api", name="writers")
    acknowledged: list[str] = []
    enough = threading.Event()

    def write(writer: int) -> None:
        for number in range(1000):
            name = f"written_{writer}_{number}"
            try:
                response = node.publish(package(name), key)
            except OSError:
                return
            if response.status == 201:
                acknowledged.append(name)
            if len(acknowledged) >= WRITES:
                enough.set()

    writers = [threading.Thread(target=write, args=(writer,)) for writer in range(WRITERS)]
    for one in writers:
        one.start()
    assert enough.wait(60)
    node.kill()
    for one in writers:
        one.join()
    return sorted(acknowledged)


def _archive(target: Path, data: Path) -> None:
    with tarfile.open(target, "w:gz", compresslevel=9) as archive:
        for part in ("cluster", "storage", "arriving", ACKNOWLEDGED):
            if (data / part).exists():
                archive.add(data / part, part)


def main(number: str, checkout: str) -> None:
    with tempfile.TemporaryDirectory() as folder:
        root = Path(folder)
        settings = {"SECRET_KEY_BASE": SECRET, "HEXHUB_README_PICTURES": "false"}
        node = RunningNode(root, settings, Path(checkout).resolve())
        fill(node)
        enable_controls(node)
        (root / "passphrase").write_text(PASSPHRASE)
        target = ARCHIVES / f"backup-{number}.tar.gz"
        node.command("backup", "create", str(target), "--passphrase-file", str(root / "passphrase"))
        (ARCHIVES / f"fingerprint-{number}").write_text(node.fingerprint() + "\n")
        stop_during_move(node)
        _archive(ARCHIVES / f"format-{number}.tar.gz", root / "data")
        node.restart()
        acknowledged = kill_under_writes(node)
        (root / "data" / ACKNOWLEDGED).write_text(json.dumps(acknowledged))
        _archive(ARCHIVES / f"killed-{number}.tar.gz", root / "data")


if __name__ == "__main__":
    main(*sys.argv[1:])
