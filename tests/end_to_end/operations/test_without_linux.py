"""Simulates macOS by removing the Linux-only APIs from a node's Python."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.support.node import RunningNode
from tests.support.packages import tarball

pytestmark = pytest.mark.subject("operations")

ONLY_LINUX = {
    # First, because importing `socket` chooses asyncio's selector.
    "select": "epoll EPOLL* POLLMSG POLLRDHUP",
    "os": "O_TMPFILE O_DIRECT O_PATH O_NOATIME MFD_* EFD_* GRND_* POSIX_FADV_* RWF_* SCHED_* SPLICE_* XATTR_* "
    "copy_file_range eventfd fdatasync getrandom getresuid getresgid getxattr listxattr memfd_create "
    "pidfd_open pipe2 posix_fadvise posix_fallocate removexattr sched_* setresuid setresgid setxattr "
    "splice",
    "socket": "AF_NETLINK AF_PACKET AF_VSOCK MSG_CMSG_CLOEXEC MSG_CONFIRM MSG_ERRQUEUE MSG_MORE "
    "SCM_CREDENTIALS SOCK_CLOEXEC SOCK_NONBLOCK SO_BINDTODEVICE SO_DOMAIN SO_INCOMING_CPU SO_MARK "
    "SO_PASSCRED SO_PEERCRED SO_PRIORITY SO_PROTOCOL TCP_CORK TCP_DEFER_ACCEPT TCP_INFO TCP_KEEPIDLE "
    "TCP_LINGER2 TCP_QUICKACK TCP_SYNCNT TCP_USER_TIMEOUT",
    "signal": "SIGPOLL SIGPWR SIGRTMAX SIGRTMIN pidfd_send_signal sigtimedwait sigwaitinfo",
    "time": "CLOCK_BOOTTIME CLOCK_TAI pthread_getcpuclockid",
    "resource": "prlimit RLIMIT_NICE RLIMIT_OFILE RLIMIT_RTPRIO RLIMIT_SIGPENDING RUSAGE_THREAD",
    "mmap": "MADV_DODUMP MADV_DOFORK MADV_DONTDUMP MADV_DONTFORK MADV_HUGEPAGE MADV_REMOVE MAP_POPULATE",
    "fcntl": "F_ADD_SEALS F_GET_SEALS F_SEAL_* F_SETPIPE_SZ F_GETPIPE_SZ",
}
"""Patterns of names by module, as typeshed has them."""

TAKE_AWAY = f"""
import fnmatch, importlib
for module, patterns in {ONLY_LINUX!r}.items():
    module = importlib.import_module(module)
    for pattern in patterns.split():
        for name in fnmatch.filter(dir(module), pattern):
            delattr(module, name)
"""


def test_a_node_works_without_linux_only_apis(tmp_path: Path) -> None:
    (tmp_path / "sitecustomize.py").write_text(TAKE_AWAY)
    node = RunningNode(tmp_path, {"PYTHONPATH": str(tmp_path), "WORKERS": "1"})
    try:
        for path in ("/health", "/health/live", "/health/read", "/health/ready", "/metrics", "/"):
            assert node.request("GET", path).status == 200, path
        assert node.command("health", "ready") == "ok"
        node.create_user("mara")
        key = node.create_key("mara", "api")
        body = tarball("acorn", "1.0.0", {"src/a.erl": b"-module(a).\n" * 100_000})
        published = node.request("POST", "/api/publish", key=key, body=body)
        assert published.status == 201, published.body
        assert node.request("GET", "/tarballs/acorn-1.0.0.tar").body == body
        assert "BAD" not in node.command("doctor")
        assert "Traceback" not in node.log_text()
    finally:
        assert node.stop() == 0
