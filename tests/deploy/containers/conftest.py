"""The images that the container tests run."""

import os
import tempfile
from pathlib import Path

import pytest

from hexhub import __version__
from tests.deploy.containers import machine
from tests.deploy.images import BASE, engine_with_base
from tests.support.node import ROOT
from tests.upgrade import releases

PAUSE = f'FROM {BASE}\nENTRYPOINT ["sleep", "infinity"]'
HAPROXY = f"""FROM {BASE}
RUN apt-get update && apt-get install --yes --no-install-recommends haproxy
USER haproxy
STOPSIGNAL SIGUSR1
CMD ["haproxy", "-W", "-db", "-f", "/usr/local/etc/haproxy/haproxy.cfg"]"""


@pytest.fixture(scope="session")
def archives():
    """A directory of image archives. In TEST_IMAGES, existing archives are reused."""
    machine.require_kernel()
    with tempfile.TemporaryDirectory(dir=machine.DISK) as temporary:
        folder = Path(os.environ.get("TEST_IMAGES", temporary))
        contexts = {
            f"hexhub:{__version__}": ROOT,
            f"hexhub:{releases.PREVIOUS_VERSION}": releases.check_out(releases.PREVIOUS),
            "pause:1": _context(Path(temporary, "pause"), PAUSE),
            "haproxy:lts": _context(Path(temporary, "haproxy"), HAPROXY),
        }
        files = {tag: folder / f"{tag.replace(':', '-')}.tar" for tag in contexts}
        if missing := [tag for tag in contexts if not files[tag].exists()]:
            with engine_with_base(machine.DISK) as engine:
                for tag in missing:
                    engine.build(tag, contexts[tag])
                    engine.do("buildah", "push", tag, f"docker-archive:{files[tag]}:{tag}")
        yield folder


def _context(folder, dockerfile):
    folder.mkdir()
    (folder / "Dockerfile").write_text(dockerfile)
    return folder
