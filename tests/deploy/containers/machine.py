"""Runs a container runtime in private network, mount, PID and cgroup namespaces, with no route out.

It changes no firewall rule, mount or sysctl of the host.
"""

import os
import secrets
import shutil
import subprocess
import tempfile
from contextlib import contextmanager, suppress
from pathlib import Path

import pytest

from tests.support.node import run
from tests.support.own_network import network_of
from tests.support.polling import until

HERE = Path(__file__).parent
DISK = "/var/tmp"  # TMPDIR can be in memory, and the images need several gigabytes
NAMESPACES = ("--net", "--mount", "--pid", "--uts", "--ipc", "--cgroup")
PROBE = """ip link add probe type bridge && ip link add one type veth peer name two &&
    nft add table probe && test -e /proc/sys/net/bridge && grep -qw overlay /proc/filesystems"""


def require_programs(*programs):
    """CI does not install these, so their absence is never a failure."""
    if missing := [each for each in programs if shutil.which(each) is None]:
        pytest.skip(f"{', '.join(missing)} not installed (see docs/contributing/testing.md)")


def require_kernel():
    if os.geteuid() != 0:
        pytest.skip("containers require root")
    if not Path("/sys/fs/cgroup/memory").is_dir():
        pytest.skip("the container tests support only cgroup v1")
    require_programs("containerd", "runc", "nft", "ip")
    probe = ["unshare", *NAMESPACES, "--fork", "sh", "-c", PROBE]
    done = subprocess.run(probe, capture_output=True, text=True, check=False)
    if done.returncode:
        pytest.skip(f"the kernel lacks namespaces, overlayfs or bridge netfilter: {done.stderr}")


class Shell:
    """Runs commands as an operator would, in a directory."""

    def __init__(self, folder, environment, diagnose):
        self.folder, self._diagnose = folder, diagnose
        self.environment = {"PATH": os.environ["PATH"], "HOME": str(folder), **environment}

    def try_run(self, script):
        command = ["bash", "-euo", "pipefail", "-c", script]
        return run(command, cwd=self.folder, environment=self.environment, timeout_s=600)

    def __call__(self, script):
        """Return the standard output of a script in which every command must succeed."""
        done = self.try_run(script)
        assert done.code == 0, f"{script}\n{done.text}\n{self.diagnosis()}"
        return done.stdout

    def diagnosis(self):
        return self.try_run(self._diagnose).text

    def until(self, script):
        """Repeat a script until it succeeds."""
        until(lambda: self.try_run(script).code == 0, lambda: f"{script}\n{self.diagnosis()}", 300)


@contextmanager
def running(script, archives):
    """Boot with a script of this directory, and move this thread into the machine's network.

    Yields the machine's directory.
    """
    with tempfile.TemporaryDirectory(dir=DISK) as temporary, _cgroups() as cgroups:
        state = Path(temporary)
        (state / "log").mkdir()
        (state / "cgroups").write_text("".join(f"{name}\n" for name in cgroups))
        join = "".join(f"echo $$ >{each}/cgroup.procs; " for each in cgroups.values())
        unshare = ["unshare", *NAMESPACES, "--kill-child", "--mount-proc"]
        boot = '. "$1"; . "$2"; touch ready; read -r _ || true'
        command = [*unshare, "bash", "-euc", boot, "init", HERE / "isolate.sh", HERE / script]
        log = state / "log/init.log"
        with (
            log.open("wb") as output,
            subprocess.Popen(  # closing its standard input stops the machine
                ["bash", "-ec", f'{join} exec "$@"', "bash", *command],
                cwd=state,
                env={"PATH": os.environ["PATH"], "ARCHIVES": str(archives)},
                stdin=subprocess.PIPE,
                stdout=output,
                stderr=output,
            ) as init,
        ):
            until(lambda: (state / "ready").exists() or init.poll() is not None, log.read_text, 600)
            assert init.poll() is None, log.read_text()
            with network_of(init.pid):
                yield state


@contextmanager
def _cgroups():
    """Yield a new cgroup per hierarchy, below the caller's, so that the caller's limits apply."""
    group, created = f"hexhub-tests-{secrets.token_hex(4)}", {}
    try:
        for line in Path("/proc/self/cgroup").read_text().splitlines():
            _, controllers, path = line.split(":", 2)
            if not controllers:
                continue
            parent = Path("/sys/fs/cgroup", controllers.removeprefix("name="), path.lstrip("/"))
            (parent / group).mkdir()
            created[controllers] = parent / group
            for name in ("cpuset.cpus", "cpuset.mems"):
                if (parent / name).exists():
                    (parent / group / name).write_text((parent / name).read_text())
        yield created
    finally:
        until(lambda: all(map(_remove_cgroup, created.values())), "the containers have exited")


def _remove_cgroup(directory):
    for each, _, _ in os.walk(directory, topdown=False):
        with suppress(OSError):  # it still has a process
            Path(each).rmdir()
    return not directory.exists()
