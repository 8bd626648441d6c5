"""A disposable copy of this Debian machine, in private mount, network and PID namespaces.

Overlays in memory receive every change to the system directories, including new users. The machine
has no network besides loopback, and all its processes exit with it. Needs root.
"""

from __future__ import annotations

import os
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from tests.programs import skip_or_fail
from tests.support.node import ROOT, Output, run

HOST = "hub.example.com"
PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

# The real file systems are detached before anything is deleted.
BOOT = f"""
mount -t tmpfs tmpfs "$LAYERS"
cd "$LAYERS"
overlay() {{
  mkdir -p "upper$1" "work$1" "root$2"
  mount -t overlay overlay -o "lowerdir=$2,upperdir=$PWD/upper$1,workdir=$PWD/work$1" "root$2"
}}
overlay 0 /
for name in etc opt usr var; do overlay "-$name" "/$name"; done
for name in run srv tmp; do mount -t tmpfs -o mode=755 tmpfs "root/$name"; done
chmod 1777 root/tmp
mount --rbind /dev root/dev
mount -t proc proc root/proc
mkdir root/run/shared root/run/home root/run/old
mount --bind "$SHARED" root/run/shared
install "$SYSTEMCTL" root/usr/local/sbin/systemctl
cd root
pivot_root . run/old
umount -l /run/old
cd /
rm -rf /etc/hexhub /etc/sysusers.d /etc/systemd/system/hexhub.* /etc/xdg/pip /var/lib/hexhub \\
  /var/backups/hexhub /opt/hexhub /usr/local/bin/hexhub /usr/local/bin/python3 /backup \\
  /etc/hosts /etc/resolv.conf
sed -i '/^hexhub:/d' /etc/passwd /etc/group /etc/shadow /etc/gshadow
echo '127.0.0.1 localhost {HOST}' > /etc/hosts
echo 'nameserver 127.0.0.1' > /etc/resolv.conf
cat > /usr/local/sbin/apt-get <<'END'
#!/bin/sh -e
# The packages are installed already. Debian starts a service when it installs its package.
[ "$1" = update ] && exit
shift 2
dpkg -s "$@" > /dev/null
systemctl start caddy
timeout 120 sh -c 'until curl -sfo /dev/null localhost:2019/config/; do sleep 0.1; done'
END
chmod 755 /usr/local/sbin/apt-get
ip link set lo up
echo booted
read -r _ || true
"""


class DebianMachine:
    """Runs scripts in a fresh root shell, whose directory is shared with the test."""

    def __init__(self, pid: int) -> None:
        self.pid = pid

    def try_run(self, script: str) -> Output:
        spaces = [f"--{option}=/proc/{self.pid}/ns/{name}" for option, name in _NAMESPACES]
        shell = ["bash", "-euo", "pipefail", "-c", f"cd /run/shared\n{script}"]
        environment = {"PATH": PATH, "HOME": "/run/home", "LANG": "C.UTF-8"}
        return run(["nsenter", *spaces, *shell], cwd=ROOT, environment=environment)

    def run(self, script: str) -> Output:
        """Run a script in which every command must succeed."""
        output = self.try_run(script)
        if output.code != 0:
            logs = self.try_run("tail -n 15 /run/units/*.log").text
            pytest.fail(f"{script}\nexited with {output.code}:\n{output.text}\n{logs}")
        return output


_NAMESPACES = (("mount", "mnt"), ("net", "net"), ("pid", "pid_for_children"))


def require_namespaces() -> None:
    """Skip the test, or fail in CI, unless this process can create namespaces."""
    probe = ["unshare", "--mount", "--net", "--pid", "--fork", "true"]
    if os.getuid() != 0 or subprocess.run(probe, capture_output=True, check=False).returncode:
        skip_or_fail("private namespaces require root")


@contextmanager
def debian_machine(layers: Path, shared: Path) -> Iterator[DebianMachine]:
    """Boot a machine. `layers` is an empty directory."""
    environment = {
        "PATH": PATH,
        "LAYERS": str(layers),
        "SHARED": str(shared),
        "SYSTEMCTL": str(Path(__file__).with_name("systemctl.py")),
    }
    unshare = ["unshare", "--mount", "--propagation=private", "--net", "--pid", "--kill-child"]
    with subprocess.Popen(
        [*unshare, "bash", "-euc", BOOT],
        env=environment,
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
    ) as init:
        assert init.stdout is not None
        first = init.stdout.readline()
        assert first == "booted\n", first
        yield DebianMachine(init.pid)  # closing its standard input stops the machine
