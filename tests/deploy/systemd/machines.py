"""Debian machines that boot systemd in private namespaces, on a network without a route out."""

import os
import secrets
import shutil
import subprocess
import tempfile
from contextlib import ExitStack, contextmanager
from pathlib import Path

import pytest

from tests.deploy.containers.machine import DISK, NAMESPACES, require_programs
from tests.support.debian_machine import PATH
from tests.support.node import ROOT, run
from tests.support.own_network import own_network
from tests.support.polling import until

PACKAGES = (
    "systemd,systemd-sysv,dbus,iproute2,curl,openssh-server,ca-certificates,python3-venv,caddy"
)
CUSTOMIZE = """
: > etc/machine-id
: > etc/resolv.conf
rm -f etc/apt/sources.list etc/apt/sources.list.d/*
for unit in apt-daily.timer apt-daily-upgrade.timer fstrim.timer e2scrub_all.timer getty.target \\
  e2scrub_reap.service systemd-{binfmt,sysctl}.service proc-sys-fs-binfmt_misc.automount; do
  ln -sf /dev/null "etc/systemd/system/$unit"
done
printf '[global]\\nno-index = true\\nfind-links = packages\\ncompile = false\\n' > etc/pip.conf
install -D -m 600 etc/ssh/ssh_host_ed25519_key root/.ssh/id_ed25519
cp etc/ssh/ssh_host_ed25519_key.pub root/.ssh/authorized_keys
echo "* $(cat etc/ssh/ssh_host_ed25519_key.pub)" > root/.ssh/known_hosts
"""


def cgroup_root():
    """Skip the test unless machines can boot here."""
    require_programs("mmdebstrap", "findmnt", "ip", "curl")
    found = subprocess.getoutput("findmnt -nft cgroup2 -o TARGET")
    if os.geteuid() != 0 or not os.access(found, os.W_OK):
        pytest.skip("systemd machines require root and a writable cgroup2 mount")
    return Path(found)


@contextmanager
def image():
    """Yield the machines' root file system. An archive in TEST_IMAGES is reused."""
    cgroup_root()
    with tempfile.TemporaryDirectory(dir=DISK) as temporary:
        archive = Path(os.environ.get("TEST_IMAGES", temporary), "systemd/root.tar")
        archive.parent.mkdir(exist_ok=True)  # the container tests load every archive above it
        if not archive.exists():
            options = ["--quiet", "--variant=apt", f"--include={PACKAGES}"]
            subprocess.run(["mmdebstrap", *options, "bookworm", archive], check=True)
        root = Path(temporary, "root")
        root.mkdir()
        subprocess.run(["tar", "--numeric-owner", "-xf", archive, "-C", root], check=True)
        subprocess.run(["bash", "-euc", CUSTOMIZE], cwd=root, check=True)
        yield root


class Machine:
    """Runs scripts in a fresh root shell, in a directory that all machines share."""

    def __init__(self, number, folder, image, shared):
        self.name, self.address = f"machine{number}", f"10.0.0.{number}"
        self._mac = f"02:00:00:00:00:{number:02x}"
        self._folder, self._image, self._shared = folder, image, shared
        self._cgroup = cgroup_root() / f"hexhub-test-{secrets.token_hex(4)}"
        self._process = None

    def boot(self):
        self._folder.mkdir(exist_ok=True)
        self._cgroup.mkdir()
        enter = ["sh", "-ec", f'echo $$ > {self._cgroup}/cgroup.procs; exec "$@"', "sh"]
        boot = [Path(__file__).with_name("boot.sh"), self._image, self._shared, self.name]
        self._process = process = subprocess.Popen(
            [*enter, "unshare", *NAMESPACES, "--kill-child", "bash", "-eu", *boot],
            cwd=self._folder,
            env={"PATH": PATH},
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
            start_new_session=True,
        )
        with process.stdin, process.stdout:
            assert process.stdout.readline() == "isolated\n"
            # The link of the previous boot disappears some time after its namespace.
            link = f"m{process.pid} up master lan type veth peer name eth0 address {self._mac}"
            subprocess.run(f"ip link add {link} netns {process.pid}".split(), check=True)
            self.run(f"ip addr add {self.address}/24 dev eth0; ip link set eth0 up")
            process.stdin.write("\n")
        until(self._has_booted, f"{self.name} boots")

    def _has_booted(self):
        return self.try_run("systemctl is-system-running").stdout.strip() in ("running", "degraded")

    def reboot(self):
        self.try_run("systemctl poweroff")  # the shutdown can end this command
        self._process.wait(120)
        self.kill()
        self.boot()

    def replace(self):
        """Lose the machine, and boot a new one at its address."""
        self.kill()
        shutil.rmtree(self._folder)
        self.boot()

    def kill(self):
        if self._process is None:
            return
        (self._cgroup / "cgroup.kill").write_text("1")
        self._process.wait()
        self._process = None
        until(lambda: "populated 0" in (self._cgroup / "cgroup.events").read_text(), "it stops")
        for folder, _, _ in os.walk(self._cgroup, topdown=False):
            os.rmdir(folder)

    def try_run(self, script):
        pid = self._process.pid
        enter = ["nsenter", "-t", str(pid), "-m", "-u", "-i", "-n"]
        shell = ["bash", "-euo", "pipefail", "-c", f"cd /shared\n{script}"]
        command = [*enter, f"--pid=/proc/{pid}/ns/pid_for_children", *shell]
        environment = {"PATH": PATH, "HOME": "/root", "LANG": "C.UTF-8"}
        return run(command, cwd=ROOT, environment=environment, timeout_s=600)

    def run(self, script):
        """Run a script in which every command must succeed."""
        output = self.try_run(script)
        if output.code != 0:
            log = self.try_run("journalctl -u hexhub -o cat | grep -v '\"path\"' | tail -20").text
            pytest.fail(f"{self.name}: {script}\nexited with {output.code}:\n{output.text}\n{log}")
        return output


@contextmanager
def three_machines(image, shared):
    """Boot 10.0.0.1 to 10.0.0.3, and move this thread into their network."""
    with tempfile.TemporaryDirectory(dir=DISK) as folder, own_network(), ExitStack() as stack:
        bridge = "ip link add lan up address 02:00:00:00:ff:ff type bridge"
        subprocess.run(["sh", "-ec", f"{bridge}; ip addr add 10.0.0.254/24 dev lan"], check=True)
        machines = [Machine(n, Path(folder, str(n)), image, shared) for n in (1, 2, 3)]
        for machine in machines:
            stack.callback(machine.kill)
            machine.boot()
        yield machines
