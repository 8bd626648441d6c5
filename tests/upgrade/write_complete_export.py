"""Writes a complete mirror's exports: `python -m tests.upgrade.write_complete_export`.

Run it once for each new format. The archive has `full.tar`, `later.tar` with a further release of
each package, their indexes, and the upstream's key.
"""

import tarfile
import tempfile
from pathlib import Path

from hexhub.cli.mirroring.bundle import FORMAT
from tests.support import generated_upstream
from tests.support.node import RunningNode
from tests.support.polling import until
from tests.upgrade.write import ARCHIVES

PACKAGES = 3


def archive_of(number):
    return ARCHIVES / f"complete-export-{number}.tar.gz"


def main():
    with tempfile.TemporaryDirectory() as temporary:
        root = Path(temporary)
        with generated_upstream.serving(
            root / "upstream", PACKAGES, plain=True, has_rsa=True
        ) as upstream:
            (root / "upstream.pem").write_text(upstream.public_key)
            node = RunningNode(root, upstream.settings)
            try:
                node.command("mirror", "complete", "on", "--wait")
                node.command("mirror", "export", str(root / "full.tar"))
                for number in range(PACKAGES):
                    upstream.publish(f"lib{number}")
                files = upstream.stats()["files"]
                until(lambda: node.operator("GET", "/mirror/complete")["stored"] == files, "a poll")
                node.command(
                    "mirror", "export", str(root / "later.tar"), "--since", str(root / "full.tar")
                )
            finally:
                node.stop()
        with tarfile.open(archive_of(FORMAT), "w:gz", compresslevel=9) as archive:
            for file in sorted([*root.glob("*.tar*"), root / "upstream.pem"]):
                archive.add(file, file.name)


if __name__ == "__main__":
    main()
