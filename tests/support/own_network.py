"""A private network for commands with fixed addresses, with free ports and custom host names.

It has no route out, and needs root.
"""

from __future__ import annotations

import ctypes
import os
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from tests.programs import skip_or_fail

CLONE_NEWNET = 0x40000000


@contextmanager
def own_network() -> Iterator[None]:
    """Move this thread, and the processes and threads that it starts, into a new network namespace."""
    if os.getuid() != 0:
        skip_or_fail("a network namespace requires root")
    libc = ctypes.CDLL(None, use_errno=True)
    before = os.open("/proc/thread-self/ns/net", os.O_RDONLY | os.O_CLOEXEC)
    if libc.unshare(CLONE_NEWNET) != 0:
        os.close(before)
        skip_or_fail(f"cannot create a network namespace: {os.strerror(ctypes.get_errno())}")
    try:
        subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
        yield
    finally:
        assert libc.setns(before, CLONE_NEWNET) == 0
        os.close(before)


@contextmanager
def network_of(pid: int) -> Iterator[None]:
    """Move this thread, and all processes and threads that it starts, into a process's network."""
    with own_network(), Path(f"/proc/{pid}/ns/net").open("rb") as other:
        assert ctypes.CDLL(None).setns(other.fileno(), CLONE_NEWNET) == 0
        yield


def with_hosts(hosts: Path, script: str) -> list[str]:
    """Return a command that runs a bash script with `hosts` as /etc/hosts."""
    bound = f"mount --bind '{hosts}' /etc/hosts && exec bash -euo pipefail -c \"$1\""
    return ["unshare", "--mount", "bash", "-c", bound, "bash", script]
