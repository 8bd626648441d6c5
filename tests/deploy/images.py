"""Builds images without a registry. Debian's Python stands in for the Dockerfile's base image."""

import os
import subprocess
import tempfile
from contextlib import contextmanager
from pathlib import Path

from tests.programs import require, skip_or_fail

BASE = "docker.io/library/python:3.11-slim"
BASE_PACKAGES = "python3.11,python3.11-venv,python-is-python3,ca-certificates,passwd"
TRUST = ("/etc/ssl/certs", "/etc/pip.conf")
"""A build needs these files, where they exist, to reach the package index."""


class Engine:
    """buildah and podman with a private image store."""

    def __init__(self, folder):
        self._store = ["--root", str(folder / "images"), "--runroot", str(folder / "run")]

    def command(self, program, *arguments):
        extra = ["--cgroup-manager", "cgroupfs"] if program == "podman" else []
        return [program, *extra, "--storage-driver", "vfs", *self._store, *arguments]

    def do(self, program, *arguments, timeout_s=900):
        done = subprocess.run(
            self.command(program, *arguments),
            capture_output=True,
            text=True,
            timeout=timeout_s,
            check=False,
            env={**os.environ, "BUILDAH_ISOLATION": "chroot"},
        )
        assert done.returncode == 0, (arguments, done.stdout[-2000:], done.stderr[-2000:])
        return done.stdout.strip()

    def build(self, tag, context):
        """Build the Dockerfile in the directory `context`."""
        trust = [f"--volume={path}:{path}:ro" for path in TRUST if Path(path).exists()]
        options = ["--pull-never", "--network", "host", "--format", "docker", *trust]
        self.do("buildah", "bud", *options, "--tag", tag, str(context))


@contextmanager
def engine_with_base(parent=None):
    """Yield an engine that has the image `BASE`."""
    if os.geteuid() != 0:
        skip_or_fail("building images requires root")
    for program in ("buildah", "mmdebstrap"):
        require(program)
    # podman needs a short path, and the images are too large to retain after a failure.
    with tempfile.TemporaryDirectory(dir=parent) as temporary:
        folder = Path(temporary)
        folder.chmod(0o755)  # apt downloads as another user
        base = folder / "base.tar"
        options = ["--quiet", "--variant=apt", f"--include={BASE_PACKAGES}"]
        subprocess.run(["mmdebstrap", *options, "bookworm", base], check=True, timeout=900)
        engine = Engine(folder)
        work = engine.do("buildah", "from", "scratch")
        engine.do("buildah", "add", "--quiet", work, str(base), "/")
        base.unlink()
        engine.do("buildah", "config", "--env", "PATH=/usr/sbin:/usr/bin:/sbin:/bin", work)
        engine.do("buildah", "commit", "--quiet", "--rm", work, BASE)
        yield engine
